# Lets .ci/run all continue after a failure or an interruption. A step that has passed is recorded in git's directory, and does not
# run again on the same commit. Skipped steps do. Nothing is recorded or reused while the working tree differs from the commit.

# run_key prints what a result depends on: the commit, and the variables that tune the steps, such as FUZZ_TIME. It fails if the
# working tree has changes.
run_key() {
	local name
	[ -z "$(git status --porcelain)" ] || return 1
	git rev-parse HEAD
	go version
	for name in GOFLAGS FULL_SWEEPS "${!KSERVER_@}" $(grep -ohP '\$\{\K[A-Z0-9_]+(?=:-)' .ci/steps.sh .ci/arm64.sh | sort -u); do
		echo "$name=${!name:-}"
	done
}

# open_record sets $record to the directory of the results, and discards those of another commit.
open_record() {
	local key
	key=$(run_key) || { echo "the working tree has changes, so this run cannot be resumed"; return; }
	record=$(git rev-parse --absolute-git-dir)/ci-all
	if [ "$key" = "$(cat "$record/key" 2>/dev/null)" ]; then
		echo "resuming the run of this commit; to start again, remove $record"
	else
		rm -rf "$record"
		mkdir "$record"
		echo "$key" >"$record/key"
	fi
}

# record_pass NAME records that a step has passed. Once the tree has changed, the run records nothing more.
record_pass() {
	[ -n "$record" ] || return 0
	[ "$(run_key)" = "$(cat "$record/key")" ] || : >"$work/changed"
	[ -e "$work/changed" ] || : >"$record/$1.passed"
}

passed_before() { [ -n "$record" ] && [ -e "$record/$1.passed" ]; }
