"""kafka-python with its default settings, as an instance of an application: see programInstance in link_instances_test.go."""
import json
import os
import sys
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor

from kafka import ConsumerRebalanceListener, KafkaConsumer, KafkaProducer, TopicPartition


def report(name: str, partition: int, offset: int = -1, value: str = "") -> None:
    """Prints an event with one write, because several threads do so."""
    os.write(1, json.dumps({"name": name, "partition": partition, "offset": offset, "value": value}).encode() + b"\n")


def fail(error: BaseException) -> None:
    print(repr(error), file=sys.stderr, flush=True)
    os._exit(1)


class Listener(ConsumerRebalanceListener):
    def on_partitions_assigned(self, assigned: Iterable[TopicPartition]) -> None:
        for p in assigned:
            report("assigned", p.partition)

    def on_partitions_revoked(self, revoked: Iterable[TopicPartition]) -> None:
        for p in revoked:
            report("revoked", p.partition)


def produce(brokers: list[str], topic: str) -> None:
    producer = KafkaProducer(bootstrap_servers=brokers)
    for line in sys.stdin:
        partition, value = line.split()
        sent = producer.send(topic, value.encode(), partition=int(partition))
        sent.add_callback(lambda at, value=value: report("acked", at.partition, at.offset, value))
        sent.add_errback(fail)
    producer.close(timeout=5)  # records are left only if the test has crashed, and its brokers with it


def main(brokers: list[str], topic: str, group: str) -> None:
    producing = ThreadPoolExecutor().submit(produce, brokers, topic)
    consumer = KafkaConsumer(bootstrap_servers=brokers, group_id=group)
    consumer.subscribe([topic], listener=Listener())
    while not producing.done():
        for records in consumer.poll(timeout_ms=200).values():
            for r in records:
                report("delivered", r.partition, r.offset)
    consumer.close()
    producing.result()


try:
    main(sys.argv[1].split(","), sys.argv[2], sys.argv[3])
except Exception as error:  # a normal exit would wait for the producer's thread
    fail(error)
