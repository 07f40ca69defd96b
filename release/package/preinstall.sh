#!/bin/sh
# Creates the service's user, which owns files of the package.
set -e
if ! getent group kserver >/dev/null; then
	groupadd --system kserver
fi
if ! getent passwd kserver >/dev/null; then
	useradd --system --gid kserver --home-dir /var/lib/kserver --no-create-home --shell /usr/sbin/nologin --comment kserver kserver
fi
