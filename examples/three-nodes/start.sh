#!/usr/bin/env bash
# Starts a cluster of three nodes on this machine. Ctrl-C stops it, and the next start keeps its data. KSERVER names
# the binary; by default, it is built from this checkout.
set -euo pipefail
cd "$(dirname "$0")"
if [ -z "${KSERVER:-}" ]; then
	KSERVER=$(cd ../.. && pwd)/kserver
	go build -C ../.. -o "$KSERVER" ./cmd/kserver
fi

nodes=() # process ids of nodes 1, 2 and 3
stop() {
	trap '' INT TERM
	kill "${nodes[@]}" 2>/dev/null || true
	wait
}
trap stop EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

mkdir -p data
for i in 1 2 3; do
	: >"data/node-$i.out" # the loop below must not read the output of an earlier run
	"$KSERVER" --config "server-$i.properties" >"data/node-$i.out" 2>"data/node-$i.log" &
	nodes[i]=$!
done
for i in 1 2 3; do
	pid=${nodes[i]}
	until grep -q ^advertised "data/node-$i.out"; do
		kill -0 "$pid" 2>/dev/null || { echo "node $i does not start:" >&2; tail -n 5 "data/node-$i.log" >&2; exit 1; }
		sleep 0.02
	done
	echo "node $i serves $(sed -n 's/^advertised *//p' "data/node-$i.out") as process $pid, log: $PWD/data/node-$i.log"
done
echo "Ctrl-C stops them"

while [ ${#nodes[@]} -gt 0 ]; do
	wait -n "${nodes[@]}" 2>/dev/null || true
	for i in "${!nodes[@]}"; do
		kill -0 "${nodes[i]}" 2>/dev/null && continue
		unset "nodes[i]"
		echo "node $i has ended; to start it again: cd $PWD && $KSERVER --config server-$i.properties"
	done
done
