"""Transactions."""

from aiokafka import TopicPartition
from aiokafka.errors import ProducerFenced
from aiokafka.structs import OffsetAndMetadata

from run import case, expect_error, take


async def transactional(run):
    return await run.producer(transactional_id=run.prefix)


async def begin_with(producer, topic, value):
    await producer.begin_transaction()
    await producer.send_and_wait(topic, value)


async def read_committed(run, topic, count):
    consumer = await run.consumer(isolation_level="read_committed", auto_offset_reset="earliest")
    consumer.assign([TopicPartition(topic, 0)])
    return [message.value for message in await take(consumer, count)]


@case
async def transaction_abort(run):
    topic = await run.topic("abort", 1)
    producer = await transactional(run)
    await begin_with(producer, topic, b"first")
    await producer.commit_transaction()
    await begin_with(producer, topic, b"second")
    await producer.abort_transaction()
    await begin_with(producer, topic, b"third")
    await producer.commit_transaction()
    assert await read_committed(run, topic, 2) == [b"first", b"third"]


@case
async def transaction_offsets(run):
    topic = await run.topic("offsets", 1)
    partition = TopicPartition(topic, 0)
    producer = await transactional(run)
    for offset, end in [(1, producer.commit_transaction), (2, producer.abort_transaction)]:
        await begin_with(producer, topic, b"copy")
        offsets = {partition: OffsetAndMetadata(offset, "")}
        await producer.send_offsets_to_transaction(offsets, run.prefix)
        await end()
    # A new producer waits until the markers are written.
    await transactional(run)
    consumer = await run.consumer(group_id=run.prefix, enable_auto_commit=False)
    assert await consumer.committed(partition) == 1


@case
async def transaction_fencing(run):
    topic = await run.topic("fencing", 1)
    zombie = await transactional(run)
    await begin_with(zombie, topic, b"zombie")
    successor = await transactional(run)
    await begin_with(successor, topic, b"successor")
    with expect_error(ProducerFenced):
        await zombie.commit_transaction()
    await successor.commit_transaction()
    assert await read_committed(run, topic, 1) == [b"successor"]
