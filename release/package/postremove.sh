#!/bin/sh
# Keep the user, because it owns the data in /var/lib/kserver.
set -e
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
fi
