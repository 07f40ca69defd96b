#!/usr/bin/env bash
# Installs the deb of release/build.sh on this machine as a user would, produces and consumes records with its service's
# command line, and removes it again:
#
#   release/check.sh dist/kserver_1.2.3_amd64.deb
#
# It needs root and dpkg, and changes nothing where kserver is installed already.
set -euo pipefail
deb=$(realpath "$1")
if [ "$(id -u)" != 0 ] || ! command -v dpkg >/dev/null; then
	echo "skipped: only root can install a package, with dpkg"
	exit 0
fi
for place in /etc/kserver /var/lib/kserver /var/log/kserver /usr/bin/kserver; do
	[ ! -e "$place" ] || { echo "skipped: $place is there, kserver is installed on this machine"; exit 0; }
done
if getent passwd kserver >/dev/null; then
	echo "skipped: this machine has a user kserver"
	exit 0
fi

cd / # nothing may depend on the checkout
service=
clean() {
	[ -z "$service" ] || kill "$service" 2>/dev/null || true
	dpkg --purge kserver || true
	rm -rf /var/lib/kserver /var/log/kserver # the package does not remove these
	userdel kserver || true
	rm -rf "$work"
}
work=$(mktemp -d)
trap clean EXIT
dpkg --install "$deb"

unit=/usr/lib/systemd/system/kserver.service
if command -v systemd-analyze >/dev/null; then
	systemd-analyze verify "$unit"
fi
[ "$(stat -c '%U:%G %a' /var/lib/kserver)" = "kserver:kserver 750" ]
[ "$(stat -c '%U:%G %a' /etc/kserver/server.properties)" = "root:kserver 640" ]
# Minimal systems tell dpkg not to unpack documentation, so this looks into the package.
contents=$(dpkg --contents "$deb")
for file in README.md docs/run.md docs/cluster/start.md monitoring/alerts.yaml monitoring/jmx_names.yaml monitoring/grafana.json; do
	grep -q " ./usr/share/doc/kserver/$file\$" <<<"$contents" || { echo "the package lacks $file"; exit 1; }
done

# The service's own command and user, on free ports. They stay bound without listening until this script ends, so that the kernel
# gives them to no other socket.
coproc ports (python3 -c '
import socket, sys
sockets = [socket.socket(), socket.socket()]
for s in sockets:
    s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    s.bind(("127.0.0.1", 0))
print(*(s.getsockname()[1] for s in sockets), flush=True)
sys.stdin.read()')
read -r port metrics <&"${ports[0]}"
export KSERVER_LISTENERS=PLAINTEXT://127.0.0.1:$port KSERVER_METRICS_LISTENERS=http://127.0.0.1:$metrics KSERVER_BOOTSTRAP=127.0.0.1:$port
export KSERVER_AUDIT_LOG=/var/log/kserver/audit.json
read -ra command < <(sed -n 's/^ExecStart=//p' "$unit")
setpriv --reuid kserver --regid kserver --init-groups "${command[@]}" >"$work/out" 2>"$work/log" &
service=$!
until kserver health --config /etc/kserver/server.properties >/dev/null 2>&1; do
	kill -0 "$service" || { cat "$work/log"; exit 1; }
	sleep 0.1
done
cat "$work/out"
grep -q '^data  *.*/var/lib/kserver (new, empty)$' "$work/out"
kserver topic create numbers
seq 3 | kserver produce numbers
[ "$(kserver consume numbers --exit-at-end | xargs)" = "1 2 3" ]
kill "$service"
wait "$service" || { echo "exit code $?"; cat "$work/log"; exit 1; }
service=
grep -q numbers "$KSERVER_AUDIT_LOG"

# Removing the package keeps the data and the settings.
dpkg --remove kserver
[ ! -e /usr/bin/kserver ] && [ -e /etc/kserver/server.properties ] && [ -d /var/lib/kserver/numbers-0 ]
dpkg --purge kserver
[ ! -e /etc/kserver ] && [ -d /var/lib/kserver/numbers-0 ]
echo "installed, used and removed $(basename "$deb")"
