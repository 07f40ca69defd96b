#!/usr/bin/env bash
# Runs three nodes on the loopback address as one cluster, in the foreground, until it gets SIGTERM.
#
#   three.sh PROGRAM DIR PORT [key=value...]    PROGRAM is kserver, or kafka.sh of this directory
#
# Nodes 1, 2 and 3 serve clients on PORT, PORT + 2 and PORT + 4; each controller uses the next port. Both programs get
# the same settings. A topic has three replicas, of which two must have a record before acks=all is answered.
#
# With ROUND_TRIP, such as 2ms, the nodes replicate through the program RELAY (built from relay/), on the next six ports.
set -euo pipefail
[ $# -ge 3 ] || { sed -n '4s/^# *//p' "${BASH_SOURCE[0]}" >&2; exit 2; }
program=$1 dir=$2 port=$3
voters=1@127.0.0.1:$((port + 1)),2@127.0.0.1:$((port + 3)),3@127.0.0.1:$((port + 5))

for id in 1 2 3; do
	clients=127.0.0.1:$((port + 2 * id - 2)) controllers=127.0.0.1:$((port + 2 * id - 1))
	listeners=PLAINTEXT://$clients,CONTROLLER://$controllers advertised=PLAINTEXT://$clients
	settings=(
		"process.roles=broker,controller"
		"node.id=$id"
		"controller.quorum.voters=$voters"
		"controller.listener.names=CONTROLLER"
		"default.replication.factor=3"
		"min.insync.replicas=2"
		"offsets.topic.replication.factor=3"
		"group.initial.rebalance.delay.ms=0"
		"log.segment.delete.delay.ms=100"
		"${@:4}"
	)
	if [ -n "${ROUND_TRIP:-}" ]; then
		replicas=127.0.0.1:$((port + 2 * id + 4)) relay=127.0.0.1:$((port + 2 * id + 5))
		"$RELAY" "$ROUND_TRIP" "$relay" "$replicas" &
		listeners+=,REPLICAS://$replicas advertised+=,REPLICAS://$relay
		settings+=(
			"inter.broker.listener.name=REPLICAS"
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,REPLICAS:PLAINTEXT"
		)
	fi
	settings+=("listeners=$listeners" "advertised.listeners=$advertised")
	case $program in
	*.sh) # every node of a cluster is formatted with the same id
		CLUSTER_ID=AAAAAAAAAAAAAAAAAAAAAQ "$program" run "$dir/$id" "${clients#*:}" "${settings[@]}" &
		;;
	*)
		mkdir -p "$dir/$id"
		printf '%s\n' "${settings[@]}" "log.dirs=$dir/$id/data" >"$dir/$id/server.properties"
		"$program" --config "$dir/$id/server.properties" &
		;;
	esac
done
trap 'kill $(jobs -p) 2>/dev/null || true' TERM INT
wait || true # ends at the signal
wait
