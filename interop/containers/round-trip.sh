#!/usr/bin/env bash
# round-trip.sh ADDRESS [FLAG...] produces a record from outside the container, and consumes it in a group.
set -euo pipefail
flags=(-b "${1#*://}" --timeout 1m "${@:2}")
"$KSERVER_BINARY" topic create greetings "${flags[@]}"
"$KSERVER_BINARY" produce greetings -v hello "${flags[@]}"
timeout 60 "$KSERVER_BINARY" consume greetings --group readers --count 1 "${flags[@]}" | grep -x hello
