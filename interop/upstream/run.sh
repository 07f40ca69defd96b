#!/usr/bin/env bash
# Runs Apache Kafka's own integration tests on kserver processes, and compares the results with expected.tsv. See README.md.
#
#   interop/upstream/run.sh                               every class of classes.txt
#   interop/upstream/run.sh Class[#method]...             some classes; the method is a regular expression
#   interop/upstream/run.sh --rewrite [Class[#method]...] also writes the results to expected.tsv
#
#   KSERVER_BINARY   the program to test; by default it is built
#   ORACLE=1         test Kafka's own brokers
#   LANES            how many classes run at once (4)
#   LAYOUT           the controllers, where a test has both layouts: isolated (the default), combined or both
#   OUT              a new directory that keeps the results and logs; by default they are kept only after a failure
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
PATH=$PATH:/usr/sbin:/sbin # where ip may be
layout=${LAYOUT:-isolated}
repetitions=2

die() {
	echo "upstream: $*" >&2
	exit 2
}

check_commands() {
	local pair version missing=()
	for pair in go:Go javac:'JDK 17 (openjdk-17-jdk-headless)' mvn:'Maven (maven)' {unshare,setsid}:util-linux mount:mount ip:iproute2; do
		command -v "${pair%%:*}" >/dev/null || missing+=("${pair%%:*}, from ${pair#*:}")
	done
	[ ${#missing[@]} = 0 ] || die "install first:$(printf '\n  %s' "${missing[@]}")"
	version=$(javac -version 2>&1 | sed -n 's/^javac \([0-9]*\).*/\1/p')
	[ "${version:-0}" -ge 17 ] || die "JDK 17 is needed, but javac has version $version"
}

# isolated DIRECTORY COMMAND... runs a command in new namespaces: it has only loopback, its working directory is in memory, and no
# process outlives it.
isolated() {
	local as_root=()
	[ "$(id -u)" = 0 ] || as_root=(--map-root-user)
	unshare "${as_root[@]}" --net --mount --pid --fork --kill-child --mount-proc \
		sh -c 'ip link set lo up && mount -t tmpfs -o size=4g tmpfs "$0" && cd "$0" && "$@"' "$@"
}

# select_jobs [Class[#method]...] prints the lines of classes.txt that the arguments name. A class that is not listed needs its full
# name, and gets the lock jaas, since it may need it.
select_jobs() {
	local selection class
	[ $# -gt 0 ] || grep -v '^#' "$here/classes.txt"
	for selection; do
		class=${selection%%#*}
		class=$class methods=${selection#"$class"} awk '
			BEGIN { class = ENVIRON["class"]; methods = ENVIRON["methods"] }
			!/^#/ && substr("." $1, length($1) - length(class) + 1) == "." class { $1 = $1 methods; print; found = 1 }
			END { if (!found) print class methods, "jaas" }' "$here/classes.txt"
	done
}

build() {
	if [ $oracle = false ] && [ -z "$kserver" ]; then
		kserver=$build/kserver
		(cd "$here/../.." && go build -o "$kserver" ./cmd/kserver)
	fi
	(cd "$here" && go build -o "$build/verdict" ./verdict)
	mvn -q -B -f "$here/pom.xml" dependency:build-classpath -Dmdep.outputFile="$build/jars" </dev/null >"$build/maven.log" 2>&1 ||
		die "Maven could not get the jars:"$'\n'"$(tail -n 20 "$build/maven.log")"
	jars=$(cat "$build/jars")
	javac -J-XX:TieredStopAtLevel=1 -nowarn -proc:none -d "$build/adapter" -cp "$jars" "$here"/src/upstream/*.java
	java -XX:TieredStopAtLevel=1 -cp "$build/adapter:$jars" upstream.Patch "$build/patched"
}

# run_jobs DIRECTORY LANES runs the file "jobs" of a directory, and leaves raw.tsv and the logs there.
run_jobs() {
	local options=(
		-ea -Xmx2g -Xmn300m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:ReservedCodeCacheSize=200m -XX:-UsePerfData
		-Djava.io.tmpdir="$build/tmp" -Dlog4j2.configurationFile="$here/resources/log4j2.properties"
		-Dkeystore.pkcs12.{keyPbe,certPbe,mac}IterationCount=16 # key stores that are quick to write and read
		# For the tests' KDC.
		--add-opens=java.security.jgss/sun.security.krb5=ALL-UNNAMED -Dnet.sf.ehcache.skipUpdateCheck=true
		-Dschema.resource.location="$(tr : '\n' <<<"$jars" | grep api-ldap-schema-data)"
		-Dupstream.{out="$1",lanes="$2",kserver="$kserver",oracle=$oracle,layout="${layout/both/.}"}
	)
	if ! isolated "$build/tmp" java "${options[@]}" -cp "$build/patched:$build/adapter:$here/resources:$jars" upstream.Runner \
		>"$1/stdout" 2>&1 </dev/null; then
		tail -n 20 "$1/stdout" >&2
		die "the JVM ended early; see $1"
	fi
}

flags=(-repeatable "$here/repeatable.tsv") oracle=false rewrite=false
if [ "${1:-}" = --rewrite ]; then
	flags+=(-rewrite)
	rewrite=true
	shift
fi
for selection; do
	[[ $selection != -* ]] || die "usage:"$'\n'"$(sed -n '4,12s/^#//p' "${BASH_SOURCE[0]}")"
done
[[ $layout =~ ^(isolated|combined|both)$ ]] || die "LAYOUT must be isolated, combined or both"
[[ ${LANES:-4} =~ ^[1-9][0-9]*$ ]] || die "LANES must be a positive number"
[ "${ORACLE:-0}" = 0 ] || oracle=true
if [ $oracle = false ] && [ "$layout" = isolated ]; then
	flags+=(-expected "$here/expected.tsv")
elif [ $rewrite = true ]; then
	die "expected.tsv describes kserver with isolated controllers: --rewrite excludes ORACLE and LAYOUT"
fi
[ $oracle = true ] || flags+=(-known "$here/known.tsv")
[ $# -gt 0 ] || flags+=(-whole)

check_commands
kserver=${KSERVER_BINARY:+$(realpath -m "$KSERVER_BINARY")}
[ -z "$kserver" ] || [ -x "$kserver" ] || die "KSERVER_BINARY=$KSERVER_BINARY is not a program"
unset KSERVER_BINARY

build=$(realpath "$(mktemp -d "${TMPDIR:-/tmp}/kserver-upstream-build-XXXXXX")")
trap 'rm -rf "$build"' EXIT
trap 'exit 130' INT TERM
mkdir "$build/tmp"
if ! reason=$(isolated "$build/tmp" true 2>&1); then
	echo "skipped: this machine cannot make namespaces: ${reason%%$'\n'*}"
	exit 0
fi
[ -z "${OUT:-}" ] || mkdir "$OUT" || die "OUT must name a new directory"

echo "building" >&2
build
out=$(realpath "${OUT:-$(mktemp -d "${TMPDIR:-/tmp}/kserver-upstream-XXXXXX")}")
runs=("$out/run")
mkdir "$out/run"
select_jobs "$@" >"$out/run/jobs"
echo "running; results and logs are in $out" >&2
run_jobs "$out/run" "${LANES:-4}"

# Some tests depend on timing. If repeatable.tsv lists them and they deviate, they run again, alone.
for repetition in $(seq $repetitions); do
	jobs=$("$build/verdict" "${flags[@]}" -repeat "${runs[@]}")
	[ -n "$jobs" ] || break
	echo "repeating alone, $repetition of $repetitions:"$'\n'"$jobs" >&2
	runs+=("$out/repetition-$repetition")
	mkdir "${runs[-1]}"
	echo "$jobs" >"${runs[-1]}/jobs"
	run_jobs "${runs[-1]}" 1
done

"$build/verdict" "${flags[@]}" "${runs[@]}"
[ -n "${OUT:-}" ] || rm -rf "$out"
