"""Selects the records and changes that belong to the history of one thing."""

from yakt.image.lookups import config_resource
from yakt.image.tables import Change
from yakt.metadata.entities import CLIENT_KINDS, Entity, TopicPartition
from yakt.metadata.rows import DEFAULT_ENTITY, TOPIC_CONFIG
from yakt.queries.selection import Key, Selection


class HistoryFilter:
    """The history of a topic, partition, broker, client or config.

    Of the attributes `topic`, `partition`, `broker` and `client` (the kind and name of an entity that quotas apply to),
    those that the history is not about are None. With `offsets`, only changes at those offsets belong to it.
    """

    def __init__(self, subject: Entity | TopicPartition, offsets: range | None = None) -> None:
        self._offsets = offsets
        self.topic: str | None = None
        self.partition: int | None = None
        self.broker: int | None = None
        self.client: tuple[str, str] | None = None
        self._config = None
        if isinstance(subject, TopicPartition):
            self.topic, self.partition = subject.topic, subject.partition
        elif subject.kind in CLIENT_KINDS:
            self.client = subject.kind, subject.name or DEFAULT_ENTITY
        else:
            self._config = config_resource(subject)
            if subject.kind == "topic":
                self.topic = subject.name
            elif subject.kind == "broker" and subject.name:
                self.broker = int(subject.name)

    def selection(self) -> Selection:
        """A new selection of the records that must be replayed."""
        keys: list[Key] = [self._config if self.topic is None else (TOPIC_CONFIG, self.topic), self.client]
        if self.client is not None and self.client[0] == "user":
            keys += [("scram", self.client[1]), ("principal", f"User:{self.client[1]}")]
        return Selection(keys, self.partition)

    def _is_principal(self, principal: str) -> bool:
        return self.client is not None and self.client[0] == "user" and principal == f"User:{self.client[1]}"

    def shows(self, change: Change) -> bool:
        """Whether the history has a line for this change. That of a partition also shows the end of its topic."""
        if self._offsets is not None and change.offset not in self._offsets:
            return False
        row = change.old if change.row is None else change.row
        match change.kind:
            case "broker":
                return not change.implied and self.broker is not None and change.key == self.broker
            case "topic":
                return not change.implied and self.partition is None and change.key == self.topic
            case "partition":
                if row.topic != self.topic:
                    return False
                return not change.implied if self.partition is None else row.partition == self.partition
            case "config":
                return not change.implied and change.key == self._config
            case "quota":
                return self.client in change.key[0]
            case "scram":
                return self.client == ("user", change.key[0])
            case "acl":
                return self._is_principal(row.record.principal)
            case "token":
                return self._is_principal(row.record.owner)
        return False
