#!/usr/bin/env bash
# Installs and runs the clients that are not written in Go. ../clients.go describes their input and output.
#
#   run.sh setup                                                     needs Maven Central and PyPI the first time
#   run.sh Java|librdkafka TOPIC PARTITIONS key=value...             the consumer reads the first PARTITIONS partitions
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
cache=${XDG_CACHE_HOME:-$HOME/.cache}/kbench-incidents

case $1 in
setup)
	jars=$(../../peers/kafka.sh classpath)
	[ "$cache/Client.class" -nt Client.java ] || javac -proc:none -cp "$jars" -d "$cache" Client.java
	wanted=$(sed -n 's/^confluent-kafka.*==/confluent-kafka==/p' ../../../interop/python/requirements.txt)
	if [ ! -e "$cache/venv/$wanted" ]; then
		python3 -m venv --clear "$cache/venv"
		"$cache/venv/bin/pip" install -q --disable-pip-version-check "$wanted"
		touch "$cache/venv/$wanted"
	fi
	;;
Java)
	# Without a logging backend, the JVM starts sooner.
	jars=$(../../peers/kafka.sh classpath | tr : '\n' | grep -E '/(kafka-clients|slf4j-api|snappy-java)-[^/]*$' | paste -sd :)
	exec java -Xmx192m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData -cp "$cache:$jars" Client "${@:2}"
	;;
librdkafka) exec "$cache/venv/bin/python" client.py "${@:2}" ;;
*) echo "run.sh: unknown client $1" >&2; exit 2 ;;
esac
