#!/usr/bin/env bash
# Tests the images kserver:1.2.3 and kserver-test:1.2.3 on the Docker engine of ".ci/run containers".
#
#   KSERVER_BINARY=PROGRAM run.sh DIRECTORY [PART...]      DIRECTORY is that of install.sh
set -euo pipefail
cd "$(dirname "$0")"
dir=$1
export TESTCONTAINERS_RYUK_DISABLED=true TESTCONTAINERS_CHECKS_DISABLE=true # they would pull images
export TESTCONTAINERS_HOST_OVERRIDE=localhost TESTCONTAINERS_CONNECTION_MODE=docker_host

part_java() { java -Dapi.version="$(docker version --format '{{.Server.APIVersion}}')" -cp "$dir/jars/*" Modules.java; }

part_go() { "$dir/go/module"; }

part_python() { "$dir/venv/bin/python" module.py; }

part_node() {
	openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -addext subjectAltName=DNS:localhost \
		-keyout "$dir/broker.key" -out "$dir/broker.pem" 2>/dev/null
	openssl pkcs12 -export -in "$dir/broker.pem" -inkey "$dir/broker.key" -passout pass:secret -out "$dir/broker.pfx"
	NODE_PATH=$dir/node_modules "$dir/node_modules/node-runtime/bin/node" module.js "$dir"
}

# The compose file of the manual, with kbench as the application.
part_compose() {
	mkdir -p "$dir/manual"
	sed -n '/^## Compose/,/^```$/p' ../../docs/develop.md | sed '1,/^```yaml/d; $d' >"$dir/manual/compose.yaml"
	printf 'FROM kserver-test:1.2.3\nCMD kbench e2e -b kafka:19092 -t orders -r 100 -d 1s --warm-up 0s\n' >"$dir/manual/Dockerfile"
	export COMPOSE_FILE=$dir/manual/compose.yaml DOCKER_BUILDKIT=0
	docker-compose run --rm -T app
	./round-trip.sh localhost:9092
	docker-compose down --volumes
}

# Each health check passes with a broker, and does not pass without one.
part_health() {
	local check broker idle
	broker=$(docker run --detach --user 1000 kserver-test:1.2.3)
	idle=$(docker run --detach kserver-test:1.2.3 sleep 600)
	docker exec "$broker" sh -c 'echo bootstrap.servers=localhost:1 >/tmp/other.properties'
	docker exec "$idle" touch /opt/kafka/testcontainers_start.sh # as Testcontainers for Rust does
	while read -r check; do
		echo "$check"
		docker exec "$broker" /bin/sh -c "$check" >/dev/null
		if docker exec "$idle" timeout 1 /bin/sh -c "$check" &>/dev/null; then echo "it passes without a broker" && exit 1; fi
	done <<-'END'
	kafka-topics --bootstrap-server localhost:9092 --list
	kafka-topics --bootstrap-server localhost:9092 --describe
	kafka-topics.sh --create --if-not-exists --topic a --partitions 2 --replication-factor 1 --config retention.ms=9
	test "$(/opt/bitnami/kafka/bin/kafka-topics.sh --list --bootstrap-server=localhost:9092)" = a
	kafka-topics --bootstrap-server localhost:9092 --topic a --describe
	kafka-topics --bootstrap-server localhost:9092 --topic a --delete
	kafka-topics --create --topic r1 && kafka-topics --create --topic r2 && kafka-topics --create --topic or1
	test "$(kafka-topics --list --topic 'r\d, x' | xargs)" = 'r1 r2' && kafka-topics --describe --topic 'o.*' | grep or1
	kafka-topics --list --topic '[\w.]+' | grep or1 && ! kafka-topics --list --topic 'r1.+?' && ! kafka-topics --list --topic a --topic b
	kafka-topics --delete --if-exists --topic 'r.*' && test "$(kafka-topics --list)" = or1
	kafka-topics --describe --if-exists --topic 'r.*' && ! kafka-topics --delete --topic 'r.*' && ! kafka-topics --delete
	kafka-topics --list && ! kafka-topics --delete --if-exists --topic '*' && ! kafka-topics --list --topic '(?i)OR1'
	kafka-topics --bootstrap-server localhost:9092 --command-config /tmp/other.properties --delete --topic or1
	./opt/kafka/bin/kafka-broker-api-versions.sh --bootstrap-server localhost:9092
	/bin/kafka-cluster cluster-id --bootstrap-server localhost:9092 | grep 'Cluster ID: .'
	kafka-metadata-quorum.sh --bootstrap-server localhost:9092 describe --status
	cub kafka-ready -b localhost:9092 1 20 && ! cub kafka-ready -b localhost:9092 2 0
	nc -z localhost 9092
	nc -vz -w 2 "$(hostname)" 9092
	timeout 5s nc localhost 9092 -z
	echo >/dev/tcp/localhost/9092
	netstat -ltn | grep 9092
	kserver health && ! kafka-topics --describe --unavailable-partitions
	END
	docker exec --detach "$idle" sh -c 'echo clientPort=2181 >zookeeper.properties && zookeeper-server-start zookeeper.properties'
	docker exec "$idle" timeout 30 sh -c 'until nc -z localhost 2181; do sleep 0.1; done' # as Testcontainers 11 for Node does
	docker stop "$broker"
	[ "$(docker wait "$broker")" = 0 ]
	docker rm --force --volumes "$broker" "$idle"
}

for tag in 7.6.0 8.0.0; do docker tag kserver-test:1.2.3 kserver-test:$tag; done # the modules choose their mode by the tag
[ $# -gt 1 ] || set -- "$dir" health compose java go python node
for part in "${@:2}"; do
	echo "--- $part"
	"part_$part"
done
