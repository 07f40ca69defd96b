// KafkaJS: see ../program_test.go for what the verbs do. Of its own it has gzip; the other codecs are
// plugged in as its manual tells, from snappyjs, from the LZ4 that @platformatic/kafka uses, and from Node.
const { Kafka, CompressionTypes, CompressionCodecs, ConfigResourceTypes, logLevel } = require('kafkajs')
const { env } = require('node:process')
const zlib = require('node:zlib')
const snappy = require('snappyjs')
const { lz4Compress, lz4Decompress } = require('@platformatic/wasm-utils')
const { wanted, show, pairs, turns, tls, same, until, within, dispatch } = require('./records')

const types = { none: CompressionTypes.None, gzip: CompressionTypes.GZIP, snappy: CompressionTypes.Snappy, lz4: CompressionTypes.LZ4, zstd: CompressionTypes.ZSTD }

const xerial = Buffer.from([0x82, 0x53, 0x4e, 0x41, 0x50, 0x50, 0x59, 0])

// Snappy comes as one block, or framed as the Java client does it: a header of 16 bytes, then blocks
// that each follow their length.
function unsnap(data) {
  if (!data.subarray(0, 8).equals(xerial)) return Buffer.from(snappy.uncompress(data))
  const blocks = []
  for (let at = 16; at < data.length; ) {
    const end = at + 4 + data.readUInt32BE(at)
    blocks.push(Buffer.from(snappy.uncompress(data.subarray(at + 4, end))))
    at = end
  }
  return Buffer.concat(blocks)
}

CompressionCodecs[CompressionTypes.Snappy] = () => ({
  compress: async (encoder) => Buffer.from(snappy.compress(encoder.buffer)),
  decompress: async (data) => unsnap(data),
})
CompressionCodecs[CompressionTypes.LZ4] = () => ({
  compress: async (encoder) => Buffer.from(lz4Compress(encoder.buffer)),
  decompress: async (data) => Buffer.from(lz4Decompress(data)),
})
CompressionCodecs[CompressionTypes.ZSTD] = () => ({
  compress: async (encoder) => zlib.zstdCompressSync(encoder.buffer),
  decompress: async (data) => zlib.zstdDecompressSync(data),
})

const connect = (broker, way = env.INTEROP_WAY) =>
  new Kafka({ clientId: 'interop-node', brokers: broker.split(','), logLevel: logLevel.NOTHING, ...security(way) })

async function write(broker, ...topics) {
  const messages = wanted().map((r) => {
    const headers = {}
    for (const [name, value] of r.headers) headers[name] = name in headers ? [].concat(headers[name], value) : value
    return { ...r, partition: 0, headers }
  })
  const producer = connect(broker).producer({ idempotent: true, maxInFlightRequests: 1 })
  await producer.connect()
  for (const [codec, topic] of pairs(topics)) {
    const [sent] = await producer.send({ topic, compression: types[codec], acks: -1, messages })
    same('base offset', sent.baseOffset, 0)
  }
  await producer.disconnect()
  return topics.length * messages.length
}

const maxWaitTimeInMs = 250

// Joins a group and takes count records of topics from their beginning.
async function take(broker, groupId, topics, count, each, way) {
  const consumer = connect(broker, way).consumer({ groupId, sessionTimeout: 30000, maxWaitTimeInMs })
  await consumer.connect()
  await consumer.subscribe({ topics, fromBeginning: true })
  let seen = 0
  await within(
    new Promise((resolve, reject) => {
      const eachMessage = async ({ topic, partition, message }) => {
        try {
          if (seen < count) await each(topic, message, seen, partition)
        } catch (err) {
          reject(err)
        }
        if (++seen === count) resolve()
      }
      consumer.run({ autoCommit: false, eachMessage }).catch(reject)
    }),
  )
  return consumer
}

async function read(broker, count, ...topics) {
  const total = count * topics.length
  const consumer = await take(broker, `read-${process.pid}-${Date.now()}`, topics, total, (topic, m) => {
    const headers = Object.entries(m.headers ?? {}).flatMap(([name, value]) => [].concat(value).map((v) => [name, v]))
    show(topic, m.offset, m.timestamp, m.key, m.value, headers)
  })
  await consumer.disconnect()
  return total
}

async function idle(broker, count, topic) {
  const consumer = await take(broker, `idle-${topic}`, [topic], Number(count), () => {})
  let fetches = 0
  const begin = performance.now()
  await within(new Promise((resolve) => consumer.on(consumer.events.FETCH_START, () => ++fetches === 10 && resolve())))
  const allowed = 3 + Math.ceil((performance.now() - begin) / maxWaitTimeInMs) // a slow machine only allows more
  await consumer.disconnect()
  return Math.max(0, 10 - allowed)
}

async function group(broker, topic, name) {
  let total = 0
  const producer = connect(broker).producer({ idempotent: true, maxInFlightRequests: 1 })
  await producer.connect()
  for (const compression of Object.values(types)) {
    const messages = []
    for (let i = 0; i < 50; i++, total++) messages.push({ key: String(total), value: 'x'.repeat(200) + total, partition: 0 })
    const [sent] = await producer.send({ topic, compression, acks: -1, messages })
    same('base offset', sent.baseOffset, total - 50)
  }
  await producer.disconnect()
  const consumer = await take(broker, name, [topic], total, (_, m, seen) => same('record', [m.offset, m.key], [seen, seen]))
  await consumer.commitOffsets([{ topic, partition: 0, offset: String(total) }])
  await consumer.disconnect()
  return total
}

async function copy(broker, count, source, target, group) {
  const producer = connect(broker).producer({ transactionalId: group, idempotent: true, maxInFlightRequests: 1 })
  await producer.connect()
  const add = turns(count, async (messages, offsets, commit) => {
    const transaction = await producer.transaction()
    await transaction.send({ topic: target, messages: messages.map((m) => ({ value: m.value })) })
    const partitions = offsets.map(([partition, offset]) => ({ partition, offset: String(offset) }))
    await transaction.sendOffsets({ consumerGroupId: group, topics: [{ topic: source, partitions }] })
    await (commit ? transaction.commit() : transaction.abort())
  })
  const consumer = await take(broker, group, [source], Number(count), (topic, message, seen, partition) => add(partition, message))
  await consumer.disconnect()
  await producer.disconnect()
  return count
}

// The settings of a way to connect, with what the environment holds.
function security(way) {
  if (!way) return {}
  if (way === 'SSL') return { ssl: tls(way) }
  const login = { username: env.INTEROP_USER, password: env.INTEROP_PASSWORD }
  if (way === 'OAUTHBEARER') login.oauthBearerProvider = async () => ({ value: env.INTEROP_TOKEN })
  return { ssl: tls(way), sasl: { mechanism: way.toLowerCase(), ...login } }
}

async function secured(topic, other, ...ways) {
  for (const [way, broker] of pairs(ways)) {
    const producer = connect(broker, way).producer()
    await producer.connect()
    await producer.send({ topic, messages: [{ value: way }] })
    let read
    const consumer = await take(broker, topic, [topic], 1, (_, message) => (read = message), way)
    await consumer.commitOffsets([{ topic, partition: 0, offset: String(BigInt(read.offset) + 1n) }])
    await consumer.disconnect()
    const refusal = await producer.send({ topic: other, messages: [{ value: way }] }).catch((err) => err)
    console.log([way, read.value, refusal.message].join('\t'))
    await producer.disconnect()
  }
  return ways.length
}

async function admin(broker, topic, groupId) {
  const client = connect(broker).admin()
  await client.connect()
  const partitions = async (...names) => {
    const { topics } = await client.fetchTopicMetadata({ topics: names })
    return topics.find((t) => t.name === (names[0] ?? topic)).partitions.length
  }
  same('brokers', (await client.describeCluster()).brokers.length, 1)
  same('topic listed', (await client.listTopics()).includes(topic), true)
  same('partitions, asked for all topics', await partitions(), 2)
  same('partitions, asked for one topic', await partitions(topic), 2)

  const own = topic + '-own'
  const resource = { type: ConfigResourceTypes.TOPIC, name: own }
  const config = async () => (await client.describeConfigs({ resources: [{ ...resource, configNames: ['retention.ms'] }] })).resources[0].configEntries[0].configValue
  same('created', await client.createTopics({ topics: [{ topic: own, numPartitions: 1, configEntries: [{ name: 'retention.ms', value: '7654321' }] }] }), true)
  same('created again', await client.createTopics({ topics: [{ topic: own }] }), false)
  same('config', await config(), 7654321)
  await client.alterConfigs({ resources: [{ ...resource, configEntries: [{ name: 'retention.ms', value: '1234567' }] }] })
  await until('the config is changed', async () => (await config()) === '1234567')
  await client.createPartitions({ topicPartitions: [{ topic: own, count: 3 }] })
  await until('there are three partitions', async () => (await partitions(own)) === 3)
  same('reassignments', (await client.listPartitionReassignments({ topics: [{ topic: own, partitions: [0] }] })).topics.length, 0)
  await client.deleteTopics({ topics: [own] })
  await until('the topic is gone', async () => !(await client.listTopics()).includes(own))

  const ends = async () => (await client.fetchTopicOffsets(topic)).find((p) => p.partition === 0)
  same('end', (await ends()).high, 30)
  await client.deleteTopicRecords({ topic, partitions: [{ partition: 0, offset: '5' }] })
  same('beginning', (await ends()).low, 5)

  const listed = async () => (await client.listGroups()).groups.some((g) => g.groupId === groupId)
  const committed = async () => (await client.fetchOffsets({ groupId, topics: [topic] }))[0].partitions.find((p) => p.partition === 0).offset
  same('group listed', await listed(), true)
  same('state', (await client.describeGroups([groupId])).groups[0].state, 'Empty')
  same('committed', await committed(), 12)
  await client.setOffsets({ groupId, topic, partitions: [{ partition: 0, offset: '20' }] })
  same('committed then', await committed(), 20)
  await client.deleteGroups([groupId])
  same('group listed after its deletion', await listed(), false)
  await client.disconnect()
  return 30
}

dispatch({ write, read, idle, group, copy, admin, secured })
