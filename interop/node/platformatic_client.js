// @platformatic/kafka: see ../program_test.go for what the verbs do.
const { env } = require('node:process')
const { Admin, ConfigResourceTypes, Consumer, IncrementalAlterConfigOperationTypes, Producer } = require('@platformatic/kafka')
const { wanted, show, pairs, turns, tls, same, until, within, dispatch } = require('./records')

const connect = (broker, way = env.INTEROP_WAY) => ({
  clientId: 'interop-platformatic',
  bootstrapBrokers: broker.split(','),
  autocreateTopics: false,
  ...security(way),
})

async function write(broker, ...topics) {
  const records = wanted()
  const producer = new Producer({ ...connect(broker), idempotent: true, acks: -1 })
  for (const [codec, topic] of pairs(topics)) {
    const messages = records.map((r) => ({
      topic,
      partition: 0,
      timestamp: BigInt(r.timestamp),
      key: r.key ?? undefined,
      value: r.value ?? undefined,
      headers: new Map(r.headers.map(([name, value]) => [Buffer.from(name), value])), // buffers are keys by identity, so names may repeat
    }))
    const sent = await producer.send({ messages, compression: codec })
    same('offset', sent.offsets[0].offset, 0)
  }
  await producer.close()
  return topics.length * records.length
}

// Joins a group and takes count records of topics from their beginning.
async function take(broker, groupId, topics, count, each, way) {
  const consumer = new Consumer({ ...connect(broker, way), groupId, sessionTimeout: 30000, heartbeatInterval: 500, maxWaitTime: 250 })
  const stream = await consumer.consume({ topics, mode: 'committed', fallbackMode: 'earliest', autocommit: false })
  let seen = 0
  await within(
    (async () => {
      for await (const message of stream) {
        await each(message, seen)
        if (++seen === count) return
      }
      throw new Error(`the stream ended after ${seen} records`)
    })(),
  )
  await consumer.close(true)
}

async function read(broker, count, ...topics) {
  const total = count * topics.length
  await take(broker, `read-${process.pid}-${Date.now()}`, topics, total, (m) =>
    show(m.topic, m.offset, m.timestamp, m.key, m.value, m.headerEntries),
  )
  return total
}

async function group(broker, topic, name) {
  let total = 0
  const producer = new Producer({ ...connect(broker), idempotent: true, acks: -1 })
  for (const compression of ['none', 'gzip', 'snappy', 'lz4', 'zstd']) {
    const messages = []
    for (let i = 0; i < 50; i++, total++) messages.push({ topic, partition: 0, key: Buffer.from(String(total)), value: Buffer.from('x'.repeat(200) + total) })
    const sent = await producer.send({ messages, compression })
    same('offset', sent.offsets[0].offset, total - 50)
  }
  await producer.close()
  await take(broker, name, [topic], total, async (m, seen) => {
    same('record', [m.offset, m.key], [seen, seen])
    if (seen + 1 === total) await m.commit()
  })
  return total
}

// Its offsets are always those behind a message.
async function copy(broker, count, source, target, group) {
  const producer = new Producer({ ...connect(broker), idempotent: true, acks: -1, transactionalId: group })
  const add = turns(count, async (messages, offsets, commit) => {
    const transaction = await producer.beginTransaction()
    await transaction.send({ messages: messages.map((m) => ({ topic: target, value: m.value })) })
    await transaction.addConsumer(messages[0].metadata.consumer)
    for (const [, , message] of offsets) await transaction.addOffset(message)
    await (commit ? transaction.commit() : transaction.abort())
  })
  await take(broker, group, [source], Number(count), (message) => add(message.partition, message))
  await producer.close()
  return count
}

// The settings of a way to connect, with what the environment holds.
function security(way) {
  if (!way) return {}
  if (way === 'SSL') return { tls: tls(way) }
  const login = way === 'OAUTHBEARER' ? { token: env.INTEROP_TOKEN } : { username: env.INTEROP_USER, password: env.INTEROP_PASSWORD }
  return { tls: tls(way), sasl: { mechanism: way, ...login } }
}

async function secured(topic, other, ...ways) {
  for (const [way, broker] of pairs(ways)) {
    const producer = new Producer(connect(broker, way))
    const send = (topic) => producer.send({ messages: [{ topic, value: Buffer.from(way) }] })
    await send(topic)
    let read
    const each = async (message) => {
      read = message.value
      await message.commit()
    }
    await take(broker, topic, [topic], 1, each, way)
    const refusal = await send(other).catch((err) => err)
    console.log([way, read, reasons(refusal)].join('\t'))
    await producer.close()
  }
  return ways.length
}

// All that an error says: its reasons lie within it.
const reasons = (err) => [err.message, ...(err.errors ?? []).map(reasons), ...(err.cause ? [reasons(err.cause)] : [])].join(': ')

async function admin(broker, topic, groupId) {
  const client = new Admin(connect(broker))
  const partitions = async (name) => (await client.metadata({ topics: [name], forceUpdate: true })).topics.get(name).partitionsCount
  same('topic listed', (await client.listTopics()).includes(topic), true)
  same('partitions, asked for one topic', await partitions(topic), 2)

  const own = topic + '-own'
  const resource = { resourceType: ConfigResourceTypes.TOPIC, resourceName: own }
  const config = async () =>
    (await client.describeConfigs({ resources: [{ ...resource, configurationKeys: ['retention.ms'] }] }))[0].configs[0].value
  await client.createTopics({ topics: [own], partitions: 1, replicas: 1, configs: [{ name: 'retention.ms', value: '7654321' }] })
  await until('the topic is listed', async () => (await client.listTopics()).includes(own))
  same('config', await config(), 7654321)
  const change = { name: 'retention.ms', configOperation: IncrementalAlterConfigOperationTypes.SET, value: '1234567' }
  await client.incrementalAlterConfigs({ resources: [{ ...resource, configs: [change] }] })
  await until('the config is changed', async () => (await config()) === '1234567')
  await client.createPartitions({ topics: [{ name: own, count: 3, assignments: null }] })
  await until('there are three partitions', async () => (await partitions(own)) === 3)
  await client.deleteTopics({ topics: [own] })
  await until('the topic is gone', async () => !(await client.listTopics()).includes(own))

  const [end] = await client.listOffsets({ topics: [{ name: topic, partitions: [{ partitionIndex: 0, timestamp: -1n }] }] })
  same('end', end.partitions[0].offset, 30)
  const [deleted] = await client.deleteRecords({ topics: [{ name: topic, partitions: [{ partition: 0, offset: 5n }] }] })
  same('low watermark', deleted.partitions[0].lowWatermark, 5)
  same('brokers with log directories', (await client.describeLogDirs({ topics: [{ name: topic, partitions: [0] }] })).length, 1)

  const committed = async () => (await client.listConsumerGroupOffsets({ groups: [groupId] }))[0].topics[0].partitions[0].committedOffset
  same('group listed', (await client.listGroups()).has(groupId), true)
  same('state', (await client.describeGroups({ groups: [groupId] })).get(groupId).state, 'Empty')
  same('committed', await committed(), 12)
  await client.alterConsumerGroupOffsets({ groupId, topics: [{ name: topic, partitionOffsets: [{ partition: 0, offset: 20n }] }] })
  same('committed then', await committed(), 20)
  await client.deleteGroups({ groups: [groupId] })
  same('group listed after its deletion', (await client.listGroups()).has(groupId), false)
  await client.close()
  return 30
}

dispatch({ write, read, group, copy, admin, secured })
