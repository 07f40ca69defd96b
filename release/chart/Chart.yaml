apiVersion: v2
name: kserver
description: Kafka broker in one static binary
type: application
# release/build.sh sets both versions.
version: 0.10.0
appVersion: 0.10.0
kubeVersion: ">=1.27.0-0"
