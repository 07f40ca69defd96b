#!/usr/bin/env bash
# Installs the third-party clients that the suite tests, each at a fixed version or at Debian's version. It installs
# only what is missing, below this directory:
#
#   .venv/      Python clients (requirements.txt), from PyPI
#   node/       JavaScript clients and a Node new enough for them (package.json), from npm
#   .debian/    kcat, rsyslog and syslog-ng with their Kafka modules, unpacked from Debian's packages. They are not
#               installed: Debian allows one system logger, and the tests start these with files of their own.
#
# The Go clients come with the modules of the suite, Kafka's own with Maven when a test first needs them. Run as root
# this installs what the suite itself needs (C compiler, Java, Maven, Python, npm); otherwise it lists what is missing.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

# retry COMMAND... retries a command that depends on the network.
retry() {
	local attempt
	for attempt in 1 2 3 4; do
		if "$@"; then return 0; fi
		[ "$attempt" = 4 ] || { echo "failed, trying again in $((attempt * 5)) s: $*" >&2; sleep $((attempt * 5)); }
	done
	echo "interop/install.sh: failed four times: $*" >&2
	return 1
}

# Package lists are fetched once, and only when something is to be installed.
updated=
apt_update() {
	if [ -z "$updated" ] && [ "$(id -u)" = 0 ]; then retry apt-get update -q; fi
	updated=1
}

system_packages() {
	local missing=()
	command -v cc >/dev/null || missing+=(gcc libc6-dev)
	command -v javac >/dev/null || missing+=(default-jdk-headless)
	command -v mvn >/dev/null || missing+=(maven)
	command -v npm >/dev/null || missing+=(npm)
	python3 -c 'import ensurepip, venv' 2>/dev/null || missing+=(python3 python3-venv)
	[ ${#missing[@]} -gt 0 ] || return 0
	if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
		echo "interop/install.sh: install first: ${missing[*]}" >&2
		return 1
	fi
	apt_update
	retry env DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends "${missing[@]}"
}

# Without a Kerberos server the test of GSSAPI is skipped, and says so.
kerberos() {
	[ "$(id -u)" = 0 ] && command -v apt-get >/dev/null && ! command -v krb5kdc >/dev/null || return 0
	apt_update
	env DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends krb5-kdc krb5-admin-server krb5-user libsasl2-modules-gssapi-mit ||
		echo "interop/install.sh: no Kerberos server" >&2
}

# A copy of both files marks a complete installation for later runs.
python_clients() {
	! cat python/{requirements,constraints}.txt | cmp -s - .venv/installed || return 0
	python3 -m venv --clear .venv
	retry .venv/bin/pip install -q --disable-pip-version-check -r python/requirements.txt -c python/constraints.txt
	cat python/{requirements,constraints}.txt >.venv/installed
}

# To update the lock file: npm install --package-lock-only --omit-lockfile-registry-resolved
node_clients() {
	! cat node/package{,-lock}.json | cmp -s - node/node_modules/installed || return 0
	(cd node && retry npm ci --no-audit --no-fund --ignore-scripts --loglevel=error)
	cat node/package{,-lock}.json >node/node_modules/installed
}

# unpack PACKAGE... fetches Debian packages with the libraries that are missing here and unpacks them into .debian.
unpack() {
	local archives=.debian/archives-$1 deb
	mkdir -p "$archives/partial"
	retry apt-get install -q -y --download-only --reinstall --no-install-recommends \
		-o Debug::NoLocking=1 -o Dir::Cache::archives="$PWD/$archives" "$@"
	for deb in "$archives"/*.deb; do dpkg -x "$deb" .debian; done
	rm -r "$archives"
}

debian_clients() {
	local want='kcat rsyslog syslog-ng'
	[ "$(cat .debian/installed 2>/dev/null)" != "$want" ] || return 0
	command -v apt-get >/dev/null || { echo "interop/install.sh: no apt-get, so no $want" >&2; return 1; }
	rm -rf .debian
	apt_update
	unpack kcat
	unpack rsyslog rsyslog-kafka
	unpack syslog-ng-core syslog-ng-mod-rdkafka
	echo "$want" >.debian/installed
}

go_modules() {
	retry go mod download
	(cd .. && retry go mod download)
}

system_packages
kerberos
go_modules
python_clients
node_clients
debian_clients
