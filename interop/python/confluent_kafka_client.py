"""confluent-kafka (librdkafka): see program_test.go for what the verbs do."""
import sys
import time
from os import environ

from confluent_kafka import (OFFSET_BEGINNING, AcknowledgeType, Consumer, ConsumerGroupTopicPartitions, ElectionType, IsolationLevel,
                             KafkaException, Producer, ShareConsumer, TopicCollection, TopicPartition)
from confluent_kafka.admin import (AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewPartitions, NewTopic, OffsetSpec,
                                   ResourceType)

from records import pairs, dispatch, same, show, turns, until, wanted


def produce(broker, codec, topic, records):
    """Writes records with idempotence and checks that they got the offsets 0 and on."""
    producer = Producer(connect(broker) | {"compression.type": codec, "enable.idempotence": True, "linger.ms": 20})
    offsets, errors = [], []

    def delivered(error, message):
        errors.append(error) if error else offsets.append(message.offset())

    for r in records:
        producer.produce(topic, partition=0, on_delivery=delivered, **r)
    if producer.flush(100) or errors:
        sys.exit(f"records were not delivered: {errors}")
    return offsets


def write(broker, *topics):
    records = wanted()
    for codec, topic in pairs(topics):
        same("offsets", produce(broker, codec, topic, records), list(range(len(records))))
    print("ok", len(records) * len(topics))


def poll(consumer, count):
    deadline = time.time() + 100
    while count:
        if time.time() > deadline:
            sys.exit(f"{count} records are missing")
        message = consumer.poll(0.2)
        if message is not None and not message.error():
            count -= 1
            yield message


def read(broker, count, *topics):
    consumer = Consumer(connect(broker) | {"group.id": "unused", "enable.auto.commit": False, "fetch.wait.max.ms": 100})
    consumer.assign([TopicPartition(t, 0, OFFSET_BEGINNING) for t in topics])
    for m in poll(consumer, int(count) * len(topics)):
        show(m.topic(), m.offset(), m.timestamp()[1], m.key(), m.value(), m.headers())
    consumer.close()
    print("ok", int(count) * len(topics))


def group(broker, topic, name):
    total = 0
    for codec in ("none", "gzip", "snappy", "lz4", "zstd"):
        records = [{"key": str(total + i), "value": f"{codec} {'x' * 200}{total + i}"} for i in range(50)]
        same("offsets", produce(broker, codec, topic, records), list(range(total, total + 50)))
        total += 50
    consumer = Consumer(connect(broker) | {"group.id": name, "auto.offset.reset": "earliest", "enable.auto.commit": False})
    consumer.subscribe([topic])
    for seen, message in enumerate(poll(consumer, total)):
        same("record", (message.offset(), message.key()), (seen, str(seen).encode()))
    consumer.commit(asynchronous=False)
    consumer.close()
    print("ok", total)


def copy(broker, count, source, target, name):
    consumer = Consumer(connect(broker) | {"group.id": name, "auto.offset.reset": "earliest", "enable.auto.commit": False,
                         "isolation.level": "read_committed"})
    consumer.subscribe([source])
    producer = Producer(connect(broker) | {"transactional.id": name})
    producer.init_transactions(100)
    for messages, offsets, commit in turns(poll(consumer, int(count))):
        producer.begin_transaction()
        for m in messages:
            producer.produce(target, m.value())
        same("records left", producer.flush(100), 0)
        offsets = [TopicPartition(topic, partition, offset) for (topic, partition), offset in offsets.items()]
        producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), 100)
        producer.commit_transaction(100) if commit else producer.abort_transaction(100)
    consumer.close()
    print("ok", count)


def share(broker, count, topic, name):
    """Acknowledges each record by its offset and how often it came."""
    left, deadline = int(count), time.time() + 100
    with ShareConsumer(connect(broker) | {"group.id": name, "share.acknowledgement.mode": "explicit"}) as consumer:
        consumer.subscribe([topic])
        while left:
            if time.time() > deadline:
                sys.exit(f"{left} records are missing")
            for m in consumer.poll(0.2):
                if m.error():
                    sys.exit(str(m.error()))
                if m.offset() % 3 == 0 and m.delivery_count() == 1:
                    consumer.acknowledge(m, AcknowledgeType.RELEASE)
                    continue
                same(f"deliveries of {m.offset()}", m.delivery_count(), 2 if m.offset() % 3 == 0 else 1)
                consumer.acknowledge(m, AcknowledgeType.REJECT if m.offset() % 3 == 1 else AcknowledgeType.ACCEPT)
                left -= 1
            same("errors", [e for e in consumer.commit_sync().values() if e], [])
    print("ok", count)


def security(way):
    """The settings of a way to connect, with what the environment holds."""
    authority = {"ssl.ca.location": environ["INTEROP_CA"]}
    if way == "SSL":
        certificate = environ["INTEROP_CERTIFICATE"]
        return authority | {"security.protocol": "SSL", "ssl.certificate.location": certificate, "ssl.key.location": certificate}
    login = {"sasl.username": environ["INTEROP_USER"], "sasl.password": environ["INTEROP_PASSWORD"]}
    if way == "OAUTHBEARER":
        login = {"oauth_cb": lambda _: (environ["INTEROP_TOKEN"], time.time() + 3600)}
    return authority | login | {"security.protocol": "SASL_SSL", "sasl.mechanism": way}


def connect(broker, way=environ.get("INTEROP_WAY")):
    return {"bootstrap.servers": broker} | (security(way) if way else {})


def secured(topic, other, *ways):
    for way, broker in pairs(ways):
        settings = connect(broker, way)
        producer, errors = Producer(settings), []
        consumer = Consumer(settings | {"group.id": topic, "auto.offset.reset": "earliest", "enable.auto.commit": False})

        def write(to):
            try:
                producer.produce(to, way, on_delivery=lambda error, _: errors.append(error))
            except KafkaException as refusal:  # it has heard of the topic already
                return refusal
            same("records left", producer.flush(100), 0)
            return errors.pop()

        same("error", write(topic), None)
        consumer.subscribe([topic])
        for message in poll(consumer, 1):
            consumer.commit(message, asynchronous=False)
            print(way, message.value().decode(), write(other), sep="\t")
        consumer.close()
    print("ok", len(ways))


def each(futures):
    """Waits for the answers about single topics, groups or resources and returns them by name."""
    return {key: future.result(100) for key, future in futures.items()}


def admin(broker, topic, name):
    client, partition = AdminClient(connect(broker)), TopicPartition(topic, 0)
    same("brokers", len(client.describe_cluster().result(100).nodes), 1)
    same("partitions, asked for all topics", len(client.list_topics(timeout=100).topics[topic].partitions), 2)
    same("partitions, asked for one topic", len(client.list_topics(topic, timeout=100).topics[topic].partitions), 2)
    same("partitions described", len(each(client.describe_topics(TopicCollection([topic])))[topic].partitions), 2)

    own = topic + "-own"
    config = ConfigResource(ResourceType.TOPIC, own)
    each(client.create_topics([NewTopic(own, 1, 1, config={"retention.ms": "7654321"})]))
    until("the topic is listed", lambda: own in client.list_topics(timeout=100).topics)
    same("config", each(client.describe_configs([config]))[config]["retention.ms"].value, "7654321")
    entry = ConfigEntry("retention.ms", "1234567", incremental_operation=AlterConfigOpType.SET)
    each(client.incremental_alter_configs([ConfigResource(ResourceType.TOPIC, own, incremental_configs=[entry])]))
    until("the config is changed", lambda: each(client.describe_configs([config]))[config]["retention.ms"].value == "1234567")
    each(client.create_partitions([NewPartitions(own, 3)]))
    until("there are three partitions", lambda: len(client.list_topics(own, timeout=100).topics[own].partitions) == 3)
    client.elect_leaders(ElectionType.PREFERRED, [TopicPartition(own, 0)]).result(100)
    each(client.delete_topics([own]))
    until("the topic is gone", lambda: own not in client.list_topics(timeout=100).topics)

    same("end", each(client.list_offsets({partition: OffsetSpec.latest()}, isolation_level=IsolationLevel.READ_UNCOMMITTED))[partition].offset, 30)
    same("low watermark", each(client.delete_records([TopicPartition(topic, 0, 5)]))[partition].low_watermark, 5)

    same("group listed", name in [g.group_id for g in client.list_consumer_groups().result(100).valid], True)
    same("group listed, the old way", name in [g.id for g in client.list_groups(timeout=100)], True)
    same("state", each(client.describe_consumer_groups([name]))[name].state.name, "EMPTY")
    committed = ConsumerGroupTopicPartitions(name)
    same("committed", each(client.list_consumer_group_offsets([committed]))[name].topic_partitions[0].offset, 12)
    each(client.alter_consumer_group_offsets([ConsumerGroupTopicPartitions(name, [TopicPartition(topic, 0, 20)])]))
    same("committed then", each(client.list_consumer_group_offsets([committed]))[name].topic_partitions[0].offset, 20)
    each(client.delete_consumer_groups([name]))
    same("group listed after its deletion", name in [g.group_id for g in client.list_consumer_groups().result(100).valid], False)
    print("ok", 30)


dispatch(write=write, read=read, group=group, copy=copy, share=share, admin=admin, secured=secured)
