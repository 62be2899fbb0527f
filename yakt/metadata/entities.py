"""Names of the things that commands are about: a topic, a broker, a partition, a client."""

import msgspec

CLIENT_KINDS = ("user", "client-id", "ip")
"""Kinds of clients that quotas apply to. A user has credentials, ACLs and delegation tokens as well."""


class Entity(msgspec.Struct, frozen=True, gc=False):
    """`kind` is topic, broker, group, client-metrics or one of CLIENT_KINDS. The broker "" is the cluster's default."""

    kind: str
    name: str


CLUSTER = Entity("cluster", "")
"""The subject of the history that has all changes."""


class TopicPartition(msgspec.Struct, frozen=True, gc=False):
    """One partition, by the name of its topic."""

    topic: str
    partition: int

    def __str__(self) -> str:
        return f"{self.topic}:{self.partition}"
