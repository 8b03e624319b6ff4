'use strict'

const assert = require('node:assert')
const { retry } = require('./retry')
const { expectError } = require('./run')

// Returns a function that begins a transaction with one record, and gives it to `finish`.
// kafkajs cannot repeat a failed commit. So a new producer aborts and repeats that transaction.
function transactional(run, topic) {
  const options = { transactionalId: run.prefix, idempotent: true, maxInFlightRequests: 1 }
  let healthy
  return (value, finish) =>
    retry(async () => {
      const producer = healthy ?? (await run.producer(options))
      healthy = undefined
      const transaction = await producer.transaction()
      await transaction.send({ topic, messages: [{ value }] })
      await finish?.(transaction)
      healthy = producer
      return transaction
    })
}

// Consumers of kafkajs use read_committed by default.
async function expectReadCommitted(run, topic, values) {
  const found = (await run.readAll(topic, values.length)).map(({ value }) => `${value}`)
  assert.deepStrictEqual(found, values)
}

async function abort(run) {
  const topic = await run.topic('abort', 1)
  const transact = transactional(run, topic)
  await transact('first', transaction => transaction.commit())
  await transact('second', transaction => transaction.abort())
  await transact('third', transaction => transaction.commit())
  await expectReadCommitted(run, topic, ['first', 'third'])
}

async function offsets(run) {
  const topic = await run.topic('offsets', 1)
  const transact = transactional(run, topic)
  for (const [end, offset] of Object.entries({ commit: '1', abort: '2' })) {
    const topics = [{ topic, partitions: [{ partition: 0, offset }] }]
    await transact('copy', async transaction => {
      await retry(() => transaction.sendOffsets({ consumerGroupId: run.prefix, topics }))
      await transaction[end]()
    })
  }
  // The next transaction waits until the markers are written.
  await transact('last', transaction => transaction.commit())
  const admin = await run.admin()
  const [{ partitions }] = await admin.fetchOffsets({ groupId: run.prefix, topics: [topic] })
  assert.strictEqual(partitions[0].offset, '1')
}

async function fencing(run) {
  const topic = await run.topic('fencing', 1)
  const zombie = await transactional(run, topic)('zombie')
  const successor = await transactional(run, topic)('successor')
  await expectError(zombie.commit(), 'INVALID_PRODUCER_EPOCH')
  await successor.commit()
  await expectReadCommitted(run, topic, ['successor'])
}

module.exports = {
  'transaction-abort': abort,
  'transaction-offsets': offsets,
  'transaction-fencing': fencing,
}
