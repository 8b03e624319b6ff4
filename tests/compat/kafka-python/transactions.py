"""Transactions."""

from kafka import TopicPartition
from kafka.errors import KafkaConnectionError, ProducerFencedError
from kafka.structs import OffsetAndMetadata

from run import case, expect_error, take


def keep_requests(client):
    """kafka-python 3.0.13 drops a transactional request if it cannot connect to the coordinator.

    Its sender queues the request again only if `await_ready` returns False, but that raises.
    """
    await_ready = client.await_ready

    def is_ready(node, **options):
        try:
            return await_ready(node, **options)
        except KafkaConnectionError as error:
            print(f"keeping a request after {error}")
            return False

    client.await_ready = is_ready


def transactional(run):
    producer = run.producer(transactional_id=run.prefix)
    if 1 < run.replicas:
        keep_requests(producer._sender._client)
    producer.init_transactions()
    return producer


def begin_with(producer, topic, value):
    producer.begin_transaction()
    producer.send(topic, value).get(timeout=60)


def read_committed(run, topic, count):
    consumer = run.consumer(isolation_level="read_committed", auto_offset_reset="earliest")
    consumer.assign([TopicPartition(topic, 0)])
    return [message.value for message in take(consumer, count)]


@case
def transaction_abort(run):
    topic = run.topic("abort", 1)
    producer = transactional(run)
    begin_with(producer, topic, b"first")
    producer.commit_transaction()
    begin_with(producer, topic, b"second")
    producer.abort_transaction()
    begin_with(producer, topic, b"third")
    producer.commit_transaction()
    assert read_committed(run, topic, 2) == [b"first", b"third"]


@case
def transaction_offsets(run):
    topic = run.topic("offsets", 1)
    partition = TopicPartition(topic, 0)
    producer = transactional(run)
    for offset, end in [(1, producer.commit_transaction), (2, producer.abort_transaction)]:
        begin_with(producer, topic, b"copy")
        offsets = {partition: OffsetAndMetadata(offset, "", -1)}
        producer.send_offsets_to_transaction(offsets, run.prefix)
        end()
    # A new producer waits until the markers are written.
    transactional(run)
    consumer = run.consumer(group_id=run.prefix, enable_auto_commit=False)
    assert consumer.committed(partition) == 1


@case
def transaction_fencing(run):
    topic = run.topic("fencing", 1)
    zombie = transactional(run)
    begin_with(zombie, topic, b"zombie")
    successor = transactional(run)
    begin_with(successor, topic, b"successor")
    with expect_error(ProducerFencedError):
        zombie.commit_transaction()
    successor.commit_transaction()
    assert read_committed(run, topic, 1) == [b"successor"]
