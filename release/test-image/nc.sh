#!/bin/bash
# Adds "nc -z HOST PORT", a common health check, to BusyBox's nc. Flags may follow the address.
all=("$@") address=() scan='' verbose='' seconds=10
while (($#)); do
	OPTIND=1
	while getopts :zvw: flag; do
		case $flag in
		z) scan=1 ;;
		v) verbose=1 ;;
		w) seconds=$OPTARG ;;
		*) exec busybox nc "${all[@]}" ;;
		esac
	done
	address+=("${@:OPTIND:1}")
	shift "$OPTIND" || break
done
[ "$scan" ] || exec busybox nc -w "$seconds" "${address[@]}"
busybox nc -w "$seconds" "${address[@]}" -e true || exit
[ ! "$verbose" ] || echo "Connection to ${address[*]} succeeded" >&2
