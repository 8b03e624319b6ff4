"""Producers of librdkafka and aiokafka with their default settings. main.go has the arguments."""

import asyncio
import json
import os
import sys
import time
from collections.abc import Iterator

VALUE_BYTES = 1000

CLIENT, BROKERS, TOPIC = sys.argv[1:4]
RECORDS, PER_SECOND, AGE_MS = map(int, sys.argv[4:7])


def schedule(began: float) -> Iterator[tuple[bytes, float]]:
    """The key of each record, and the time until it is due."""
    for index in range(RECORDS):
        yield str(index).encode(), max(0, began + index / PER_SECOND - time.monotonic())


def timestamp_ms() -> int:
    return int(time.time() * 1000) - AGE_MS


def librdkafka() -> tuple[float, int]:
    from confluent_kafka import Producer

    producer = Producer({"bootstrap.servers": BROKERS})
    producer.list_topics(TOPIC, 30)
    errors: list[object] = []
    began = time.monotonic()
    for key, wait in schedule(began):
        time.sleep(wait)
        producer.produce(
            TOPIC,
            os.urandom(VALUE_BYTES),
            key,
            timestamp=timestamp_ms(),
            on_delivery=lambda error, _: errors.append(error),
        )
        producer.poll(0)
    producer.flush()
    return time.monotonic() - began, RECORDS - errors.count(None)


async def aiokafka() -> tuple[float, int]:
    from aiokafka import AIOKafkaProducer

    # By default it waits only for the leader, so the relay would never delay it.
    async with AIOKafkaProducer(bootstrap_servers=BROKERS, acks="all") as producer:
        await producer.partitions_for(TOPIC)
        answers = []
        began = time.monotonic()
        for key, wait in schedule(began):
            await asyncio.sleep(wait)
            value = os.urandom(VALUE_BYTES)
            answers.append(await producer.send(TOPIC, value, key, timestamp_ms=timestamp_ms()))
        results = await asyncio.gather(*answers, return_exceptions=True)
        return time.monotonic() - began, sum(isinstance(it, Exception) for it in results)


seconds, failed = librdkafka() if CLIENT == "librdkafka" else asyncio.run(aiokafka())
print(json.dumps({"seconds": seconds, "failed": failed}))
