"""aiokafka: see program_test.go for what the verbs do."""
import asyncio
from os import environ

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.abc import AbstractTokenProvider
from aiokafka.admin import AIOKafkaAdminClient, NewPartitions, NewTopic, RecordsToDelete
from aiokafka.admin.config_resource import ConfigResource, ConfigResourceType
from aiokafka.errors import KafkaError
from aiokafka.helpers import create_ssl_context

from records import pairs, dispatch, same, show, turns, wanted


async def produce(broker, codec, topic, records):
    """Writes records with idempotence and returns their offsets."""
    producer = AIOKafkaProducer(**connect(broker), compression_type=None if codec == "none" else codec,
                                enable_idempotence=True, linger_ms=20)
    await producer.start()
    sent = [
        await producer.send(topic, partition=0, key=r["key"], value=r["value"], headers=r["headers"], timestamp_ms=r["timestamp"])
        for r in records
    ]
    offsets = [(await asyncio.wait_for(future, 100)).offset for future in sent]
    await producer.stop()
    return offsets


async def write(broker, *topics):
    records = wanted()
    for codec, topic in pairs(topics):
        same("offsets", await produce(broker, codec, topic, records), list(range(len(records))))
    print("ok", len(records) * len(topics))


async def read(broker, count, *topics):
    total = int(count) * len(topics)
    consumer = AIOKafkaConsumer(**connect(broker), enable_auto_commit=False, fetch_max_wait_ms=100,
                                isolation_level=environ.get("INTEROP_ISOLATION", "read_uncommitted"))
    await consumer.start()
    partitions = [TopicPartition(t, 0) for t in topics]
    consumer.assign(partitions)
    await consumer.seek_to_beginning(*partitions)
    for _ in range(total):
        m = await asyncio.wait_for(consumer.getone(), 100)
        show(m.topic, m.offset, m.timestamp, m.key, m.value, m.headers)
    await consumer.stop()
    print("ok", total)


async def group(broker, topic, name):
    total = 0
    for codec in ("none", "gzip", "snappy", "lz4", "zstd"):
        records = [
            {"key": str(total + i).encode(), "value": f"{codec} {'x' * 200}{total + i}".encode(), "headers": [], "timestamp": None}
            for i in range(50)
        ]
        same("offsets", await produce(broker, codec, topic, records), list(range(total, total + 50)))
        total += 50
    consumer = AIOKafkaConsumer(topic, **connect(broker), group_id=name, auto_offset_reset="earliest", enable_auto_commit=False)
    await consumer.start()
    for seen in range(total):
        message = await asyncio.wait_for(consumer.getone(), 100)
        same("record", (message.offset, message.key), (seen, str(seen).encode()))
    await consumer.commit()
    await consumer.stop()
    print("ok", total)


async def copy(broker, count, source, target, name):
    consumer = AIOKafkaConsumer(source, **connect(broker), group_id=name, auto_offset_reset="earliest", enable_auto_commit=False,
                                isolation_level="read_committed")
    producer = AIOKafkaProducer(**connect(broker), transactional_id=name)
    await consumer.start()
    await producer.start()
    for done in range(0, int(count), 20):
        taken = [await asyncio.wait_for(consumer.getone(), 100) for _ in range(min(20, int(count) - done))]
        for messages, offsets, commit in turns(taken):
            await producer.begin_transaction()
            for m in messages:
                await producer.send(target, m.value)
            await producer.flush()
            await producer.send_offsets_to_transaction({TopicPartition(*at): offset for at, offset in offsets.items()}, name)
            await (producer.commit_transaction() if commit else producer.abort_transaction())
    await producer.stop()
    await consumer.stop()
    print("ok", count)


class Tokens(AbstractTokenProvider):
    async def token(self):
        return environ["INTEROP_TOKEN"]


def security(way):
    """The settings of a way to connect, with what the environment holds."""
    if way == "SSL":
        context = create_ssl_context(cafile=environ["INTEROP_CA"], certfile=environ["INTEROP_CERTIFICATE"])
        return {"security_protocol": "SSL", "ssl_context": context}
    login = {"sasl_plain_username": environ["INTEROP_USER"], "sasl_plain_password": environ["INTEROP_PASSWORD"]}
    if way == "OAUTHBEARER":
        login = {"sasl_oauth_token_provider": Tokens()}
    return login | {"security_protocol": "SASL_SSL", "sasl_mechanism": way, "ssl_context": create_ssl_context(cafile=environ["INTEROP_CA"])}


def connect(broker, way=environ.get("INTEROP_WAY")):
    return {"bootstrap_servers": broker} | (security(way) if way else {})


async def secured(topic, other, *ways):
    for way, broker in pairs(ways):
        settings = connect(broker, way)
        producer = AIOKafkaProducer(**settings)
        consumer = AIOKafkaConsumer(topic, group_id=topic, auto_offset_reset="earliest", enable_auto_commit=False, **settings)
        await producer.start()
        await producer.send_and_wait(topic, way.encode())
        await consumer.start()
        message = await asyncio.wait_for(consumer.getone(), 100)
        await consumer.commit()
        try:
            await producer.send_and_wait(other, way.encode())
        except KafkaError as refusal:
            print(way, message.value.decode(), repr(refusal), sep="\t")
        await consumer.stop()
        await producer.stop()
    print("ok", len(ways))


async def admin(broker, topic, name):
    client, partition = AIOKafkaAdminClient(**connect(broker)), TopicPartition(topic, 0)
    await client.start()
    same("brokers", len((await client.describe_cluster())["brokers"]), 1)
    same("topic listed", topic in await client.list_topics(), True)
    same("partitions, asked for all topics", [len(t["partitions"]) for t in await client.describe_topics() if t["topic"] == topic], [2])
    same("partitions, asked for one topic", [len(t["partitions"]) for t in await client.describe_topics([topic])], [2])

    own = topic + "-own"
    created = await client.create_topics([NewTopic(own, 1, 1, topic_configs={"retention.ms": "7654321"})])
    same("errors of the creation", [e[1] for e in created.topic_errors], [0])

    async def config(want):
        described = await client.describe_configs([ConfigResource(ConfigResourceType.TOPIC, own)])
        return {c[0]: c[1] for c in described[0].resources[0][4]}.get("retention.ms") == want

    async def partitions(want):
        return len((await client.describe_topics([own]))[0]["partitions"]) == want

    async def gone():  # asking for the topic alone would create it again
        return own not in await client.list_topics()

    await eventually("the topic has its config", lambda: config("7654321"))
    await client.alter_configs([ConfigResource(ConfigResourceType.TOPIC, own, {"retention.ms": "1234567"})])
    await eventually("the config is changed", lambda: config("1234567"))
    await client.create_partitions({own: NewPartitions(3)})
    await eventually("there are three partitions", lambda: partitions(3))
    await client.delete_topics([own])
    await eventually("the topic is gone", gone)

    same("low watermark", await client.delete_records({partition: RecordsToDelete(5)}), {partition: 5})
    same("group listed", name in [g[0] for g in await client.list_consumer_groups()], True)
    same("state", (await client.describe_consumer_groups([name]))[0].groups[0][2], "Empty")
    same("committed", (await client.list_consumer_group_offsets(name))[partition].offset, 12)
    await client.close()
    print("ok", 30)


async def eventually(what, true):
    """Waits for a change, as until does."""
    async with asyncio.timeout(100):
        while not await true():
            await asyncio.sleep(0.02)


asyncio.run(dispatch(write=write, read=read, group=group, copy=copy, admin=admin, secured=secured))
