"""Confluent's serializers: answers one job a line, as ../registry/clients_test.go describes."""
import base64
import json
import sys

from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

HEADER = "__value_schema_id"


def order_class(job):
    pool = descriptor_pool.DescriptorPool()
    for file in descriptor_pb2.FileDescriptorSet.FromString(base64.b64decode(job["descriptors"])).file:
        pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))


def write(client, job):
    conf = {"schema.id.serializer": header_schema_id_serializer} if job["inHeader"] else {}
    context = SerializationContext(job["topic"], MessageField.VALUE, {})
    if job["type"] == "PROTOBUF":
        order = order_class(job)
        value = ProtobufSerializer(order, client, conf)(json_format.ParseDict(job["order"], order()), context)
    else:
        ref = job["reference"]
        client.register_schema(ref["subject"], Schema(ref["schema"], job["type"]))
        schema = Schema(job["schema"], job["type"], [SchemaReference(ref["name"], ref["subject"], 1)])
        avro = job["type"] == "AVRO"
        serializer = AvroSerializer(client, schema, conf=conf) if avro else JSONSerializer(schema, client, conf=conf)
        value = serializer(job["order"], context)
    return {"value": base64.b64encode(value).decode(), "header": base64.b64encode(context.headers.get(HEADER, b"")).decode()}


def read(client, job):
    context = SerializationContext(job["topic"], MessageField.VALUE, {HEADER: base64.b64decode(job["header"])} if job["header"] else {})
    value = base64.b64decode(job["value"])
    if job["type"] == "PROTOBUF":
        return {"order": json_format.MessageToDict(ProtobufDeserializer(order_class(job), {}, client)(value, context))}
    if job["type"] == "AVRO":
        return {"order": AvroDeserializer(client)(value, context)}
    return {"order": JSONDeserializer(None, schema_registry_client=client)(value, context)}


for line in sys.stdin:
    job = json.loads(line)
    login = {"basic.auth.user.info": job["login"]} if job["login"] else {}
    try:
        result = (read if job["value"] else write)(SchemaRegistryClient({"url": job["url"], **login}), job)
    except Exception as e:
        result = {"error": f"{type(e).__name__}: {e}"}
    print(json.dumps(result), flush=True)
