// Repeats calls that kafkajs gives up when a broker dies.

'use strict'

const { setTimeout: sleep } = require('node:timers/promises')

// This covers the time that a cluster needs to replace a dead broker.
const PATIENCE_MS = 45_000

const TRANSIENT = [
  'KafkaJSConnectionError',
  'KafkaJSConnectionClosedError',
  'KafkaJSRequestTimeoutError',
  'KafkaJSBrokerNotFound',
  'KafkaJSGroupCoordinatorNotFound',
  'REQUEST_TIMED_OUT',
  'NOT_CONTROLLER',
  'NOT_LEADER_FOR_PARTITION',
  'LEADER_NOT_AVAILABLE',
  'NOT_COORDINATOR_FOR_GROUP',
  'GROUP_COORDINATOR_NOT_AVAILABLE',
  'GROUP_LOAD_IN_PROGRESS',
]

// The name of the innermost error. A call for several things has several errors.
function kindOf(error) {
  const inner = error.cause ?? error.errors?.[0] ?? (error.groups ?? error.partitions)?.[0]?.error
  return inner ? kindOf(inner) : (error.type ?? error.name)
}

// A repeated call may find its own work done: then the error `done` means success.
async function retry(call, done) {
  let end
  for (;;) {
    try {
      return await call()
    } catch (error) {
      if (end && kindOf(error) === done) return
      end ??= Date.now() + PATIENCE_MS
      if (!TRANSIENT.includes(kindOf(error)) || Date.now() > end) throw error
      console.error(`trying again after: ${error.message}`)
    }
    await sleep(250)
  }
}

// Wraps each method of an administrator in `retry`.
function retrying(admin) {
  const wrap = name => [name, (...args) => retry(() => admin[name](...args))]
  return Object.fromEntries(Object.keys(admin).map(wrap))
}

module.exports = { PATIENCE_MS, retry, retrying }
