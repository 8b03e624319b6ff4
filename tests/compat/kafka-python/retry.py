"""Admin calls that survive the death of a broker."""

import copy
import itertools
import re
import sys
import time

from kafka import KafkaAdminClient, errors


class Admin:
    """Has the calls of KafkaAdminClient, and repeats them after transient errors.

    The error `done` says that an earlier try worked. The deadline of the program ends the tries.
    """

    def __init__(self, **options):
        self.options = options
        self.client = KafkaAdminClient(**options)

    def close(self):
        self.client.close()

    def __getattr__(self, name):
        def call(*arguments, done=None, **options):
            for tries in itertools.count():
                try:
                    # The client changes some arguments.
                    answer = getattr(self.client, name)(*copy.deepcopy(arguments), **options)
                    # Some calls return their errors: as classes, as names or in texts.
                    for word in re.findall(r"\w+Error", str(answer)):
                        kind = getattr(errors, word, errors.NoError)
                        if kind is done or is_transient(kind, name):
                            raise kind(answer)
                    return answer
                except errors.KafkaError as error:
                    if tries and type(error) is done:
                        return None
                    if not is_transient(type(error), name):
                        raise
                    print(f"{name} again after {error!r}", file=sys.stderr)
                # A client remembers a dead controller or coordinator.
                self.client.close()
                time.sleep(0.5)
                self.client = KafkaAdminClient(**self.options)

        return call


def is_transient(kind, call):
    if kind is errors.UnknownTopicOrPartitionError:
        # A broker may not know a new topic yet, but the controller does.
        return call != "delete_topics"
    return kind.retriable or kind is errors.UnknownBrokerIdError
