#!/usr/bin/env bash
# Runs the interop suite on kserver, or on Apache Kafka.
#
#   interop/run.sh                          all parts, as .ci/run all runs them
#   interop/run.sh --part clients           real clients and the protocol tests, on one node on io_uring
#   interop/run.sh --part rest              Kafka's tools and brokers, epoll, and the dedicated cluster
#   interop/run.sh --part upgrade           a cluster of the last release is upgraded node by node
#   interop/run.sh --part tiered            tiered storage on MinIO, which must be in PATH
#   interop/run.sh --part migration         a running Kafka 4.4 cluster becomes kserver
#   interop/run.sh --part migration-rest    the same for other releases and layouts, and with wrong steps
#   interop/run.sh --part link              a cluster link mirrors Kafka 4.4, and real clients move to the mirrors
#   interop/run.sh --part link-rest         links from Kafka 3.9, from 2.8 on ZooKeeper and from kserver, and Flink jobs that move
#   interop/run.sh --part teams             people sign in through Keycloak, in Chromium and with the commands
#   interop/run.sh --part replay            kbench records and replays applications; it needs an idle machine
#   interop/run.sh --backends io_uring,epoll all but those and tiered storage, on these back-ends
#   interop/run.sh --nodes 3                groups, transactions and logins by real clients on a cluster of three
#   interop/run.sh --nodes dedicated        the same on three controllers and three brokers, with TLS, SCRAM and ACLs
#   interop/run.sh --server apache          Apache Kafka 4.4, the oracle
#   interop/run.sh --run 'Fetch|Group'      a selection of tests, as go test -run takes it
#
# It installs what it needs (install.sh), builds kserver unless KSERVER_BINARY names one, starts the brokers on free
# ports with fresh directories through the tests themselves, prints a table, and exits with 0 only when every test
# passed. If a run is interrupted, its brokers die with the test process.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# The tests of groups, transactions and logins by real clients.
clients='^Test(CommitAndResume|Connect|DedicatedCluster|Group(ChangesProtocol|OfTwoLibraries|Rebalance)|JavaClient|KafkaGo$|NodeGroup|PythonGroup|Sarama|SecuredClients|ShareGroups|StaticMembers|Streams$|SubscribeByPattern|Transactions|VerifiableClients)'
# The tests that do not depend on the I/O back-end: administration, files, and clusters with brokers of Kafka.
once='^Test(Adopt|AmongKafka|CommandsOnKafka|CompactedSegments|GroupOffsetsAreCompacted|KafkaBroker|KafkaLogCompaction|SecretsChange|SelfOperation|StreamsStaticMember|StreamsThroughCrashes|Tool|Upgrade)'
# The test that compares rates, and so needs an idle machine.
replay='^TestRecordAndReplay$'
# The migrations from Kafka, which run alone, and the one of them that the step migration runs.
migrations='^TestMigration'
first_migration='^TestMigration$/^4.4-dynamic$'
# The tests of cluster links, which also run alone, and those of them that the step link leaves to link-rest.
links='^TestLink|^TestUpgradeOfALink'
other_links='^TestLink$/^(3.9|2.8|kserver)$|^TestLinkRolling$/^3.9$|^TestLinkFlink$'
round_trip='^TestLinkRoundTrip$'
# The test that needs a browser.
teams='^TestTeams$'
# The upgrade that every change must pass.
upgrade='^TestUpgrade$'
# The tests that need MinIO.
tiered='^TestTiered'
history='^TestTieredHistory$'
backends=io_uring,epoll
nodes=
server=kserver
select=
parts=
[ $# -gt 0 ] || parts='clients rest upgrade tiered migration migration-rest link link-rest teams replay'
# Timeouts for one run: that of go test, and a longer one that the shell enforces.
limit_seconds=900

while [ $# -gt 0 ]; do
	case $1 in
	--part) parts=$2; shift 2 ;;
	--backends) backends=$2; shift 2 ;;
	--nodes) nodes=$2; shift 2 ;;
	--server) server=$2; shift 2 ;;
	--run) select=$2; shift 2 ;;
	*) sed -n '2,19p' "$0"; exit 2 ;;
	esac
done

work=$(mktemp -d "${TMPDIR:-/tmp}/kserver-interop-XXXXXX")
trap 'exit 130' INT TERM

echo "installing what is not there yet" >&2
if ! "$here/install.sh" >"$work/install.log" 2>&1; then
	tail -n 30 "$work/install.log" >&2
	exit 2
fi

echo "building" >&2
(cd "$here" && CGO_ENABLED=1 go test -c -o "$work/interop.test" .)
case $server in
kserver)
	if [ -z "${KSERVER_BINARY:-}" ]; then
		(cd "$here/.." && go build -o "$work/kserver" ./cmd/kserver)
		KSERVER_BINARY=$work/kserver
	fi
	export KSERVER_BINARY
	;;
apache) backends=apache; export INTEROP_SERVER=apache ;;
*) echo "no such server: $server" >&2; exit 2 ;;
esac
unset KSERVER_ENDPOINT BROKERS
export INTEROP_REQUIRE_ALL=1

table=() failed=0 passed=0 skipped=0 broken=0
# run NAME BACKEND NODES [FLAG...] runs tests on a fresh broker, or on a cluster when there are NODES.
run() {
	local name=$1 log=$work/$1.log begin=$SECONDS status=0 p f s
	export INTEROP_WORK=$work/$name KSERVER_IO_BACKEND=$2 INTEROP_NODES=$3
	shift 3
	echo "running on $name, output in $log" >&2
	(cd "$here" && timeout -k 10 $((limit_seconds + 30)) "$work/interop.test" -test.v -test.parallel 4 \
		-test.timeout "${limit_seconds}s" "$@") >"$log" 2>&1 || status=$?
	p=$(grep -c '^ *--- PASS' "$log" || true) f=$(grep -c '^ *--- FAIL' "$log" || true) s=$(grep -c '^ *--- SKIP' "$log" || true)
	passed=$((passed + p)) failed=$((failed + f)) skipped=$((skipped + s))
	if [ $status -ne 0 ]; then
		broken=1
		grep -E -B 12 '^ *--- FAIL|^panic|^interop:' "$log" | grep -E '^ *--- FAIL|^panic|^interop:|_test\.go:[0-9]+:' | head -n 80 >&2 || true
	fi
	awk '/^=== / { test = $3 } /^ +[a-z0-9_]+\.go:[0-9]+: / { $1 = $1; said[test] = $0 }
		$2 == "SKIP:" { print "SKIP\tinterop " $3 ": " said[$3] }' "$log" >&2
	grep -o 'Kafka [^ ]*: the longest pause .*' "$log" >&2 || true
	table+=("$(printf '%-14s %7d %7d %7d %8ds %7d' "$name" "$p" "$f" "$s" $((SECONDS - begin)) $status)")
}

for part in $parts; do
	case $part in
	clients) run io_uring io_uring '' -test.skip "$once|$replay|$teams|$tiered|$migrations|$links" ;;
	rest)
		limit_seconds=1800 run kafka io_uring '' -test.run "$once" -test.skip "$upgrade|$links"
		run epoll epoll '' -test.skip "$clients|$once|$replay|$teams|$tiered|$migrations|$links"
		run dedicated epoll dedicated -test.run "$clients"
		;;
	upgrade) run upgrade io_uring '' -test.run "$upgrade" ;;
	tiered)
		run history io_uring '' -test.run "$history"
		run tiered io_uring '' -test.run "$tiered" -test.skip "$history"
		;;
	migration) run migration io_uring '' -test.run "$first_migration" ;;
	migration-rest) limit_seconds=1800 run migration-rest io_uring '' -test.run "$migrations" -test.skip "$first_migration" ;;
	link)
		run link io_uring '' -test.run "$links" -test.skip "$other_links|$round_trip|Benchmark"
		run round-trip io_uring '' -test.run "$round_trip"
		;;
	link-rest) run link-rest epoll '' -test.run "$other_links" ;;
	teams) run teams io_uring '' -test.run "$teams" ;;
	replay) run replay io_uring '' -test.run "$replay" ;;
	*) echo "no such part: $part" >&2; exit 2 ;;
	esac
done
if [ -z "$parts" ]; then
	[ -n "$select" ] || select=${nodes:+$clients}
	skip=
	[ -n "$select" ] || skip="$replay|$teams|$tiered|$migrations|$links"
	for backend in ${backends//,/ }; do run "$backend" "$backend" "$nodes" -test.run "$select" -test.skip "$skip"; done
fi

printf '\n%-14s %7s %7s %7s %9s %7s\n' on passed failed skipped time exit
printf '%s\n' "${table[@]}"
echo "interop: $passed passed, $failed failed, $skipped skipped"
if [ $broken -eq 0 ]; then
	rm -rf "$work"
	exit 0
fi
echo "logs and brokers' directories are kept in $work" >&2
exit 1
