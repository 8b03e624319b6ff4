"""Admin calls that survive the death of a broker."""

import asyncio
import itertools
import re
import sys

from aiokafka.admin import AIOKafkaAdminClient
from aiokafka.errors import KafkaError, UnknownTopicOrPartitionError, for_code


class Admin:
    """Has the calls of AIOKafkaAdminClient, and repeats them after transient errors.

    The error `done` says that an earlier try worked. The deadline of the program ends the tries.
    """

    def __init__(self, **options):
        self.options = options
        self.client = AIOKafkaAdminClient(**options)

    async def close(self):
        await self.client.close()

    def __getattr__(self, name):
        async def call(*arguments, done=None, **options):
            for tries in itertools.count():
                try:
                    await self.client.start()
                    answer = await getattr(self.client, name)(*arguments, **options)
                    # Many calls return the response with its error codes, at different depths.
                    for code in re.findall(r"error_code=(\d+)", repr(answer)):
                        kind = for_code(int(code))
                        if kind is done or is_transient(kind, name):
                            raise kind(answer)
                    return answer
                except (KafkaError, TimeoutError) as error:
                    if tries and type(error) is done:
                        return None
                    if not is_transient(type(error), name):
                        raise
                    print(f"{name} again after {error!r}", file=sys.stderr)
                # A client remembers a dead controller.
                await self.client.close()
                await asyncio.sleep(0.5)
                self.client = AIOKafkaAdminClient(**self.options)

        return call


def is_transient(kind, call):
    if kind is UnknownTopicOrPartitionError:
        # A broker may not know a new topic yet, but the controller does.
        return call not in ("delete_topics", "create_partitions")
    return kind is TimeoutError or kind.retriable
