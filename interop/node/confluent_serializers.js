// Confluent's serializers: answers one job a line, as ../registry/clients_test.go describes.
const { createInterface } = require('node:readline')
const sr = require('@confluentinc/schemaregistry')
const { createFileRegistry, createMutableRegistry, fromBinary, fromJson } = require('@bufbuild/protobuf')
const { FileDescriptorSetSchema } = require('@bufbuild/protobuf/wkt')

const header = '__value_schema_id'
const { VALUE } = sr.SerdeType

async function write(client, job) {
  const conf = job.inHeader ? { schemaIdSerializer: sr.HeaderSchemaIdSerializer } : {}
  const headers = {}
  let value
  if (job.type === 'PROTOBUF') {
    const order = createFileRegistry(fromBinary(FileDescriptorSetSchema, Buffer.from(job.descriptors, 'base64'))).getMessage('shop.Order')
    const serializer = new sr.ProtobufSerializer(client, VALUE, { ...conf, autoRegisterSchemas: true, registry: createMutableRegistry(order) })
    value = await serializer.serialize(job.topic, fromJson(order, job.order), headers)
  } else {
    // These serializers cannot derive a schema with references from a value.
    const { name, subject, schema } = job.reference
    await client.register(subject, { schema, schemaType: job.type })
    const references = [{ name, subject, version: 1 }]
    const useSchemaId = await client.register(`${job.topic}-value`, { schema: job.schema, schemaType: job.type, references })
    const Serializer = job.type === 'AVRO' ? sr.AvroSerializer : sr.JsonSerializer
    value = await new Serializer(client, VALUE, { ...conf, useSchemaId, validate: true }).serialize(job.topic, job.order, headers)
  }
  return { value: value.toString('base64'), header: headers[header]?.toString('base64') }
}

async function read(client, job) {
  const Deserializer = { AVRO: sr.AvroDeserializer, JSON: sr.JsonDeserializer, PROTOBUF: sr.ProtobufDeserializer }[job.type]
  const headers = job.header ? { [header]: Buffer.from(job.header, 'base64') } : {}
  return { order: await new Deserializer(client, VALUE, { validate: true }).deserialize(job.topic, Buffer.from(job.value, 'base64'), headers) }
}

async function main() {
  for await (const line of createInterface({ input: process.stdin })) {
    const job = JSON.parse(line)
    const basicAuthCredentials = job.login ? { credentialsSource: 'USER_INFO', userInfo: job.login } : undefined
    const client = new sr.SchemaRegistryClient({ baseURLs: [job.url], basicAuthCredentials })
    const result = await (job.value ? read : write)(client, job).catch((e) => ({ error: `${e}` }))
    console.log(JSON.stringify(result))
  }
}

main()
