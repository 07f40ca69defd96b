#!/bin/sh
# The service is not started, because a cluster node must be configured first. An upgrade does not restart it, because
# the nodes of a cluster must restart one at a time.
set -e
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
fi
