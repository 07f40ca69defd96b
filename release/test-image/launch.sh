#!/bin/bash
# Starts the broker in place of the start scripts of Apache's and Confluent's images.
set -ae
[ ! -e /tmp/kafka-storage.env ] || source /tmp/kafka-storage.env # see tools.sh

# Each Kafka module of Testcontainers waits for a part of this line.
kserver health --wait "$@" &>/dev/null &&
	echo "ready: [KafkaServer id=${KAFKA_NODE_ID:-${KAFKA_BROKER_ID:-1}}] started;" \
		"Transitioning from RECOVERY to RUNNING; Kafka Server started" &
exec kserver "$@"
