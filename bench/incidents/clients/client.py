"""Two producers and a consumer of librdkafka. ../clients.go describes the input and output."""
import os
import sys
from functools import partial
from threading import Thread
from typing import Any

from confluent_kafka import OFFSET_END, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition


def report(role: str, error: KafkaError | None, message: Message) -> None:
    if error is None:
        os.write(1, role.encode() + b" " + (message.key() or b"") + b"\n")  # one write, because three threads report
    else:
        print(role, error, file=sys.stderr)


def consume(settings: dict[str, Any], topic: str, partitions: int) -> None:
    consumer = Consumer(settings | {"group.id": "incidents"})  # required, although the consumer joins no group
    consumer.assign([TopicPartition(topic, p, OFFSET_END) for p in range(partitions)])
    while True:
        if (message := consumer.poll(1)) is not None:
            report("consumer", message.error(), message)


def deliver(producer: Producer) -> None:
    while True:
        producer.poll(1)


def main() -> None:
    topic, partitions, *pairs = sys.argv[1:]
    settings: dict[str, Any] = dict(pair.split("=", 1) for pair in pairs)
    Thread(target=consume, args=(settings, topic, int(partitions)), daemon=True).start()
    producers = {f"acks={acks}": Producer(settings | {"acks": acks}) for acks in ("1", "all")}
    for producer in producers.values():
        Thread(target=deliver, args=(producer,), daemon=True).start()
    for line in sys.stdin:
        role, partition, key, value = line.split()
        try:
            producers[role].produce(topic, key=key, value=value, partition=int(partition), on_delivery=partial(report, role))
        except (BufferError, KafkaException) as error:
            print(role, error, file=sys.stderr)


if __name__ == "__main__":
    main()
