"""Starts the test image with Testcontainers for Python, in both of its modes."""

import subprocess

from testcontainers.community.kafka import KafkaContainer


def check(container: KafkaContainer) -> None:
    with container:
        subprocess.run(["./round-trip.sh", container.get_bootstrap_server()], check=True)


check(KafkaContainer("kserver-test:1.2.3"))
check(KafkaContainer("kserver-test:7.6.0").with_kraft())
