# Lets .ci/run all continue after a failure or an interruption. A step that has passed is recorded in git's directory, and does not
# run again on the same commit. Skipped steps do. Nothing is recorded or reused while the working tree differs from the commit.
# Each failure is recorded too, so that a later pass cannot hide it.

record=$(git rev-parse --absolute-git-dir)/ci-all
resumable= # set while this run uses the record

# run_key prints what a result depends on: the commit, and the variables that tune the steps, such as FUZZ_TIME. It fails if the
# working tree has changes.
run_key() {
	local name
	[ -z "$(git status --porcelain)" ] || return 1
	git rev-parse HEAD
	go version
	for name in GOFLAGS CGO_ENABLED FULL_SWEEPS "${!KSERVER_@}" "${!INTEROP_@}" \
		$(grep -ohP '\$\{\K[A-Z0-9_]+(?=:-)' .ci/steps.sh .ci/arm64.sh | sort -u); do
		echo "$name=${!name:-}"
	done
}

# open_record makes this run use the record, and discards the results of another commit.
open_record() {
	local key
	key=$(run_key) || { echo "the working tree has changes, so this run cannot be resumed"; return; }
	resumable=1
	if [ "$key" = "$(cat "$record/key" 2>/dev/null)" ]; then
		echo "resuming the run of this commit; to start again, remove $record"
		[ ! -e "$record/failures" ] || cp "$record/failures" "$work/earlier-failures"
	else
		rm -rf "$record"
		mkdir "$record"
		echo "$key" >"$record/key"
	fi
}

# close_record makes the next run start from the beginning.
close_record() { [ -z "$resumable" ] || rm -rf "$record"; }

# unchanged reports whether the tree has matched the record whenever a step of this run began or ended.
unchanged() {
	[ -n "$resumable" ] || return 1
	[ "$(run_key)" = "$(cat "$record/key")" ] || : >"$work/changed"
	[ ! -e "$work/changed" ]
}

# passed_before NAME reports whether a step need not run again. Two always run: the lanes need the file of binary,
# and clean checks what they leave.
passed_before() { unchanged && [[ $1 != binary && $1 != clean ]] && [ -e "$record/$1.passed" ]; }

# record_result NAME RESULT records a pass, or a failure with its first failed tests. A failure revokes the pass, also in a run of single
# steps.
record_result() {
	if unchanged && [ "$2" = passed ]; then
		: >"$record/$1.passed"
	elif [ "$2" = FAILED ]; then
		rm -f "$record/$1.passed"
		[ -e "$record/key" ] && [ "$(run_key)" = "$(cat "$record/key")" ] || return 0
		echo "$1 $(date -u +%FT%TZ)" $(grep -oP -m 5 -- '--- FAIL: \K\S+' "$work/$1.log") >>"$record/failures"
	fi
}
