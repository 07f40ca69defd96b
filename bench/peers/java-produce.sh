#!/usr/bin/env bash
# Sends JSON log events with Kafka's kafka-producer-perf-test, and writes the rate and the broker's CPU time in the format
# of kbench's results. The suite runs it for the command java-produce of a scenario.
#
#   java-produce.sh KBENCH ADDRESS BROKER_PID RECORDS [key=value...] --json FILE
#
# The settings are those of the producer. The broker creates the topic, with one partition.
set -euo pipefail
kbench=$1 address=$2 pid=$3 records=$4 settings=("${@:5:$#-6}") result=${!#}
work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; rm -rf "$work"' EXIT

# broker_ticks prints the broker's user and system time, in units of 10 ms.
broker_ticks() { sed 's/.*) //' "/proc/$pid/stat" | awk '{ print $12 + $13 }'; }

"$kbench" events >"$work/events"
before=$(broker_ticks)
"$(dirname "$0")/kafka.sh" tool ProducerPerformance --bootstrap-server "$address" --topic java-produce --num-records "$records" \
	--throughput -1 --payload-file "$work/events" --command-property "${settings[@]}" >"$work/output" &
wait $! # in the background, so that the trap can stop the producer
ticks=$(($(broker_ticks) - before))

# The last line begins with "N records sent, RATE records/sec". It counts only acknowledged records.
read -r sent _ _ rate _ < <(tail -n 1 "$work/output")
[ "$sent" = "$records" ] || { tail "$work/output"; exit 1; }
awk -v records="$records" -v rate="${rate/,/.}" -v ticks="$ticks" '{ bytes += length } END {
	size = bytes / NR
	printf "{\"produce\": {\"bytes_per_second\": %f}, \"broker\": {\"cpu_seconds_per_gb\": %f}}\n",
		rate * size, ticks / 100 / (records * size / 1e9)
}' "$work/events" >"$result"
