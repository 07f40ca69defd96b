"""Reads Avro values with Confluent's deserializer, as ../registry/logical_test.go describes.

Each line of the input is a value in hexadecimal, which is a record with the field v. Each line of the output is that field as
text, in which dates and times are numbers of microseconds.
"""
import sys
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal

from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from confluent_kafka.serialization import MessageField, SerializationContext

EPOCH = datetime(1970, 1, 1)


def text(v):
    if isinstance(v, datetime):
        return text(v - EPOCH.replace(tzinfo=v.tzinfo and timezone.utc))
    if isinstance(v, date):
        return text(datetime.combine(v, time()))
    if isinstance(v, time):
        return text(datetime.combine(EPOCH, v))
    if isinstance(v, timedelta):
        return f"{v // timedelta(microseconds=1)}us"
    if isinstance(v, Decimal):
        return format(v, "f")
    if isinstance(v, bytes):
        return v.hex()
    return str(v)


url, topic = sys.argv[1:]
deserialize = AvroDeserializer(SchemaRegistryClient({"url": url}))
for line in sys.stdin:
    try:
        print(text(deserialize(bytes.fromhex(line), SerializationContext(topic, MessageField.VALUE))["v"]))
    except Exception as e:
        print(f"{type(e).__name__}: {e!r}")
