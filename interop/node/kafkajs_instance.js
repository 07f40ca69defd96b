// KafkaJS with its default settings, as an instance of an application: see programInstance in ../link_instances_test.go.
const { Kafka, logLevel } = require('kafkajs')
const readline = require('node:readline')

const [brokers, topic, groupId] = process.argv.slice(2)
const kafka = new Kafka({ brokers: brokers.split(','), logLevel: logLevel.NOTHING })

/** @type {(name: string, partition: number, offset?: number, value?: string) => void} */
const report = (name, partition, offset = -1, value = '') => console.log(JSON.stringify({ name, partition, offset, value }))

/** @param {unknown} error */
function fail(error) {
  console.error(error)
  process.exit(1)
}

// KafkaJS keeps the order only of sends that are awaited. Each has all lines that arrived during the last.
async function produce() {
  const producer = kafka.producer()
  await producer.connect()
  /** @type {{partition: number, value: string}[]} */
  const waiting = []
  async function sendWaiting() {
    const messages = waiting.splice(0)
    if (messages.length === 0) return
    for (const { partition, baseOffset } of await producer.send({ topic, messages })) {
      messages.filter((m) => m.partition === partition).forEach((m, i) => report('acked', partition, Number(baseOffset) + i, m.value))
    }
  }
  let sending = Promise.resolve()
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [partition, value] = line.split(' ')
    waiting.push({ partition: Number(partition), value })
    sending = sending.then(sendWaiting).catch(fail)
  }
  await sending
  await producer.disconnect()
}

async function main() {
  const consumer = kafka.consumer({ groupId })
  /** @type {number[]} */
  let owned = []
  const revoke = () => owned.splice(0).forEach((partition) => report('revoked', partition))
  consumer.on(consumer.events.CRASH, (event) => fail(event.payload.error))
  consumer.on(consumer.events.REBALANCING, revoke)
  consumer.on(consumer.events.GROUP_JOIN, (event) => {
    revoke()
    owned = [...(event.payload.memberAssignment[topic] ?? [])]
    owned.forEach((partition) => report('assigned', partition))
  })
  await consumer.subscribe({ topics: [topic] })
  const eachMessage = async ({ partition, message }) => report('delivered', partition, Number(message.offset))
  await Promise.all([consumer.run({ eachMessage }), produce()])
  await consumer.disconnect()
  revoke()
}

main().catch(fail)
