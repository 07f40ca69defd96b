#!/usr/bin/env bash
# Tests which steps .ci/run chooses, and how it resumes. It runs in a small repository, with steps that only note their names.
set -euo pipefail
scripts=$(realpath "$(dirname "$0")")
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
unset CI_BASE

commit() { git add -A && git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -q --allow-empty -m change; }

change() { mkdir -p "$(dirname "$1")" && echo "${2:-}" >>"$1"; }

# expect CODE STEPS [ARGUMENT...] runs .ci/run, and checks its exit code. In STEPS, NAME must have run, and !NAME must not.
expect() {
	local code=0 name wrong=()
	: >"$tmp/ran"
	.ci/run "${@:3}" >"$tmp/output" 2>&1 || code=$?
	for name in $2; do
		if grep -qx "${name#!}" "$tmp/ran"; then [[ $name != !* ]]; else [[ $name = !* ]]; fi || wrong+=("$name")
	done
	[ $code != "$1" ] || [ ${#wrong[@]} -gt 0 ] || return 0
	cat "$tmp/output"
	echo "line ${BASH_LINENO[0]}: exit code $code, want $1; not as expected: ${wrong[*]}"
	exit 1
}

git init -q -b main "$tmp/repository"
cd "$tmp/repository"
cp -r "$scripts" .ci
for name in $(.ci/run list); do
	echo "step_$name() { echo $name >>'$tmp/ran'; [ ! -e '$tmp/$name.sh' ] || source '$tmp/$name.sh'; }"
done >>.ci/steps.sh
change go.mod 'module kserver'
change engine/log.go 'package engine'
change cluster/sim/sim.go 'package sim; import _ "kserver/engine"'
change schema/schema.go 'package schema'
change schema/schema_test.go 'package schema; const page = "../docs/schema.md"'
commit

always='test e2e interop differential upgrade failover'
everything="$always migration link tiered registry javascript sweeps simulation planted race helm !fuzz"
basic="$always race race-core simulation planted javascript !sweeps !migration !link !tiered !helm !fuzz"
expect 0 "$basic"
CI_BASE=nothing expect 2 '!test'
change README.md
expect 0 "$basic" # main has no upstream
CI_BASE=HEAD expect 0 "$always !migration !link !tiered !registry !javascript !sweeps !simulation"
git checkout -q -b topic
expect 0 "$basic" # only an untracked file differs
change schema/schema.go
expect 0 'registry sweeps race !simulation !planted !tiered'
change engine/log.go
commit
expect 0 'simulation planted race-core !tiered !migration !javascript'
change engine/log.go '// uploaded'
expect 0 'tiered !migration'
commit
sed -i /uploaded/d engine/log.go
CI_BASE=HEAD expect 0 'tiered'
commit
change cluster/replica/first_copy.go 'package replica'
CI_BASE=HEAD expect 0 'link tiered race-core'
commit
change cluster/link/link.go 'package link'
CI_BASE=HEAD expect 0 'link race-core'
echo 'echo "$edited" >>'"'$tmp/ran'" >"$tmp/race.sh"
change netio/loop.go 'package netio'
CI_BASE=HEAD expect 0 'kserver/netio !kserver/engine'
rm "$tmp/race.sh"
change go.sum
expect 0 "$everything"
commit

echo 'false; true' >"$tmp/kill.sh"
echo 'false' >"$tmp/lint.sh"
echo 'echo "skipped: no node"' >"$tmp/pods.sh"
expect 1 'test fuzz kill lint pods simulation-new replay' all
mv "$tmp/kill.sh" "$tmp/race.sh"
expect 1 'race' race
expect 1 '!test !fuzz binary race kill lint pods clean' all
change README.md
expect 1 'test' all
commit
echo 'echo >>README.md' >"$tmp/kill.sh"
expect 1 'format test' all
rm "$tmp/kill.sh"
git checkout -q README.md
expect 1 '!format kill test' all # they passed on another tree
rm "$tmp"/*.sh
echo 'echo "--- FAIL: TestFlaky (1.00s)"; false' >"$tmp/kill.sh"
FUZZ_TIME=7h expect 1 'format fuzz kill' all
FUZZ_TIME=7h expect 1 'kill' kill
rm "$tmp/kill.sh"
FUZZ_TIME=7h expect 0 '!fuzz kill' all
attempts=$(grep -c '^failed in an earlier attempt: kill .* TestFlaky$' "$tmp/output" || true)
[[ $attempts = 2 && $(tail -n 1 "$tmp/output") = *'; FAILED EARLIER: kill kill' ]] ||
	{ cat "$tmp/output"; echo "the summary does not name both failed attempts"; exit 1; }
[ ! -e .git/ci-all ] || { echo "a complete run has left its record"; exit 1; }
echo "the choice of steps and resuming work"
