'use strict'

const assert = require('node:assert')
const { expectError } = require('./run')

function transactional(run) {
  return run.producer({ transactionalId: run.prefix, idempotent: true, maxInFlightRequests: 1 })
}

async function beginWith(producer, topic, value) {
  const transaction = await producer.transaction()
  await transaction.send({ topic, messages: [{ value }] })
  return transaction
}

// Consumers of kafkajs use read_committed by default.
async function expectReadCommitted(run, topic, values) {
  const found = (await run.readAll(topic, values.length)).map(({ value }) => `${value}`)
  assert.deepStrictEqual(found, values)
}

async function abort(run) {
  const topic = await run.topic('abort', 1)
  const producer = await transactional(run)
  await (await beginWith(producer, topic, 'first')).commit()
  await (await beginWith(producer, topic, 'second')).abort()
  await (await beginWith(producer, topic, 'third')).commit()
  await expectReadCommitted(run, topic, ['first', 'third'])
}

async function offsets(run) {
  const topic = await run.topic('offsets', 1)
  const producer = await transactional(run)
  for (const [end, offset] of Object.entries({ commit: '1', abort: '2' })) {
    const transaction = await beginWith(producer, topic, 'copy')
    const topics = [{ topic, partitions: [{ partition: 0, offset }] }]
    await transaction.sendOffsets({ consumerGroupId: run.prefix, topics })
    await transaction[end]()
  }
  // The next transaction waits until the markers are written.
  await (await beginWith(producer, topic, 'last')).commit()
  const admin = await run.admin()
  const [{ partitions }] = await admin.fetchOffsets({ groupId: run.prefix, topics: [topic] })
  assert.strictEqual(partitions[0].offset, '1')
}

async function fencing(run) {
  const topic = await run.topic('fencing', 1)
  const zombie = await beginWith(await transactional(run), topic, 'zombie')
  const successor = await beginWith(await transactional(run), topic, 'successor')
  await expectError(zombie.commit(), 'INVALID_PRODUCER_EPOCH')
  await successor.commit()
  await expectReadCommitted(run, topic, ['successor'])
}

module.exports = {
  'transaction-abort': abort,
  'transaction-offsets': offsets,
  'transaction-fencing': fencing,
}
