#!/bin/sh
# Stops the service when the package is removed: deb passes "remove", and rpm passes 0. An upgrade passes other
# arguments.
set -e
case "${1:-}" in
remove | 0)
	if [ -d /run/systemd/system ]; then
		systemctl disable --now kserver.service || true
	fi
	;;
esac
