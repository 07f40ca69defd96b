#!/usr/bin/env bash
# Looks at the console in Chromium. KSERVER_BINARY names the program; arguments name tests, else all run.
# With --types, it only checks the types of the JavaScript, which needs no browser. With --install, it only installs what is needed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
(
	flock 9 # another step of CI may install at the same time
	cmp -s package-lock.json node_modules/installed ||
		{ npm ci --no-audit --no-fund --ignore-scripts; cp package-lock.json node_modules/installed; }
) 9<package.json
npx tsc --project .
npx tsc --project tsconfig.static.json
[ "${1:-}" != --types ] || exit 0
if ! command -v chromium >/dev/null; then
	[ "$(id -u)" = 0 ] || { echo "install chromium first" >&2; exit 1; }
	apt-get update -q
	DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends chromium
fi
[ "${1:-}" != --install ] || exit 0
node --test --test-concurrency=1 "$@"
