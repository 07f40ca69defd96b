"""kafka-python: see program_test.go for what the verbs do."""
import sys
from os import environ

from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, OffsetAndMetadata, TopicPartition
from kafka.admin import ConfigResource, OffsetSpec
from kafka.errors import KafkaError
from kafka.net.sasl.oauth import AbstractTokenProvider

from records import pairs, dispatch, same, show, turns, until, wanted


def produce(broker, codec, topic, records):
    """Writes records and returns their offsets."""
    producer = KafkaProducer(**connect(broker), compression_type=None if codec == "none" else codec, acks="all", linger_ms=20)
    sent = [
        producer.send(topic, partition=0, key=r["key"], value=r["value"], headers=r["headers"], timestamp_ms=r["timestamp"])
        for r in records
    ]
    offsets = [future.get(100).offset for future in sent]
    producer.close()
    return offsets


def write(broker, *topics):
    records = wanted()
    for codec, topic in pairs(topics):
        same("offsets", produce(broker, codec, topic, records), list(range(len(records))))
    print("ok", len(records) * len(topics))


def take(consumer, count):
    """The next count records; the consumer's own timeout ends the wait."""
    for message in consumer:
        yield message
        count -= 1
        if count == 0:
            return
    sys.exit(f"{count} records are missing")


def read(broker, count, *topics):
    total = int(count) * len(topics)
    consumer = KafkaConsumer(**connect(broker), consumer_timeout_ms=100_000, fetch_max_wait_ms=100, enable_auto_commit=False,
                             isolation_level=environ.get("INTEROP_ISOLATION", "read_uncommitted"))
    partitions = [TopicPartition(t, 0) for t in topics]
    consumer.assign(partitions)
    consumer.seek_to_beginning(*partitions)
    for m in take(consumer, total):
        show(m.topic, m.offset, m.timestamp, m.key, m.value, m.headers)
    consumer.close()
    print("ok", total)


def group(broker, topic, name):
    total = 0
    for codec in ("none", "gzip", "snappy", "lz4", "zstd"):
        records = [
            {"key": str(total + i).encode(), "value": f"{codec} {'x' * 200}{total + i}".encode(), "headers": [], "timestamp": None}
            for i in range(50)
        ]
        same("offsets", produce(broker, codec, topic, records), list(range(total, total + 50)))
        total += 50
    consumer = KafkaConsumer(topic, **connect(broker), group_id=name, auto_offset_reset="earliest",
                             enable_auto_commit=False, consumer_timeout_ms=100_000)
    for seen, message in enumerate(take(consumer, total)):
        same("record", (message.offset, message.key), (seen, str(seen).encode()))
    consumer.commit()
    consumer.close()
    print("ok", total)


def copy(broker, count, source, target, name):
    consumer = KafkaConsumer(source, **connect(broker), group_id=name, auto_offset_reset="earliest", enable_auto_commit=False,
                             isolation_level="read_committed", consumer_timeout_ms=100_000)
    producer = KafkaProducer(**connect(broker), transactional_id=name)
    producer.init_transactions()
    for messages, offsets, commit in turns(take(consumer, int(count))):
        producer.begin_transaction()
        for m in messages:
            producer.send(target, m.value)
        producer.flush(100)
        offsets = {TopicPartition(*at): OffsetAndMetadata(offset, "", -1) for at, offset in offsets.items()}
        producer.send_offsets_to_transaction(offsets, consumer.group_metadata())
        producer.commit_transaction() if commit else producer.abort_transaction()
    producer.close()
    consumer.close()
    print("ok", count)


class Tokens(AbstractTokenProvider):
    def token(self):
        return environ["INTEROP_TOKEN"]


def security(way):
    """The settings of a way to connect, with what the environment holds."""
    authority = {"ssl_cafile": environ["INTEROP_CA"]}
    if way == "SSL":
        return authority | {"security_protocol": "SSL", "ssl_certfile": environ["INTEROP_CERTIFICATE"]}
    login = {"sasl_plain_username": environ["INTEROP_USER"], "sasl_plain_password": environ["INTEROP_PASSWORD"]}
    if way == "OAUTHBEARER":
        login = {"sasl_oauth_token_provider": Tokens()}
    return authority | login | {"security_protocol": "SASL_SSL", "sasl_mechanism": way}


def connect(broker, way=environ.get("INTEROP_WAY")):
    return {"bootstrap_servers": broker} | (security(way) if way else {})


def secured(topic, other, *ways):
    for way, broker in pairs(ways):
        settings = connect(broker, way)
        producer = KafkaProducer(**settings)
        producer.send(topic, way.encode()).get(100)
        consumer = KafkaConsumer(topic, group_id=topic, auto_offset_reset="earliest", enable_auto_commit=False,
                                 consumer_timeout_ms=100_000, **settings)
        for message in take(consumer, 1):
            consumer.commit()
            try:
                producer.send(other, way.encode()).get(100)
            except KafkaError as refusal:
                print(way, message.value.decode(), repr(refusal), sep="\t")
        consumer.close()
        producer.close()
    print("ok", len(ways))


def admin(broker, topic, name):
    client, partition = KafkaAdminClient(**connect(broker)), TopicPartition(topic, 0)
    same("brokers", len(client.describe_cluster()["brokers"]), 1)
    same("topic listed", topic in client.list_topics(), True)
    same("partitions, asked for all topics", [len(t["partitions"]) for t in client.describe_topics() if t["name"] == topic], [2])
    same("partitions, asked for one topic", [len(t["partitions"]) for t in client.describe_topics([topic])], [2])

    own = topic + "-own"
    client.create_topics({own: {"num_partitions": 1, "replication_factor": 1, "configs": {"retention.ms": "7654321"}}}, wait_for_metadata=True)

    def config():
        return client.describe_configs([ConfigResource("TOPIC", own)])["topic"][own]["retention.ms"]["value"]

    same("config", config(), "7654321")
    client.alter_configs([ConfigResource("TOPIC", own, {"retention.ms": "1234567"})])
    until("the config is changed", lambda: config() == "1234567")
    client.create_partitions({own: 3})
    until("there are three partitions", lambda: len(client.describe_topics([own])[0]["partitions"]) == 3)
    client.elect_leaders(0, {own: [0]}, raise_errors=False)  # it has its preferred leader
    same("reassignments", client.list_partition_reassignments({own: [0]}), {})
    client.delete_topics([own])
    until("the topic is gone", lambda: own not in client.list_topics())

    same("end", client.list_partition_offsets({partition: OffsetSpec.LATEST})[partition].offset, 30)
    same("low watermark", client.delete_records({partition: 5})[partition]["low_watermark"], 5)
    same("log directories", len(client.describe_log_dirs([topic])), 1)

    same("group listed", name in [g["group_id"] for g in client.list_groups()], True)
    same("state", client.describe_groups([name])[name]["group_state"], "Empty")
    same("committed", client.list_group_offsets([name])[name][partition].offset, 12)
    client.alter_group_offsets(name, {partition: OffsetAndMetadata(20, "", -1)})
    same("committed then", client.list_group_offsets([name])[name][partition].offset, 20)
    client.delete_groups([name])
    same("group listed after its deletion", name in [g["group_id"] for g in client.list_groups()], False)
    client.close()
    print("ok", 30)


dispatch(write=write, read=read, group=group, copy=copy, admin=admin, secured=secured)
