"""The table of configs, which can also tell the topics that have a value that breaks the rule of its key.

Monitors ask for those topics every few seconds, and there may be a million others. So each row is checked once, and
again only after a change. Until somebody asks, the table does no such work.
"""

from collections.abc import Iterable, Iterator

from yakt.image.row_records import hash_config
from yakt.image.tables import Change, Journal, Table
from yakt.metadata.config_keys import TOPIC_KEYS
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG, ConfigKey, ConfigsRow


class ConfigTable(Table[ConfigKey, ConfigsRow]):
    """The configs of each resource."""

    __slots__ = ("_unchecked", "broker_names", "invalid_topics")

    def __init__(self, journal: Journal) -> None:
        super().__init__("config", journal, hash_of=hash_config, watched=True)
        self._unchecked: set[ConfigKey] | None = None
        self.invalid_topics: dict[str, set[str]] = {}
        """By the name of a config, the topics in which `check_piece` has found an invalid value."""
        self.broker_names: set[str] = set()
        """The names of the broker resources with configs, registered or not. Complete once `check_piece` is done."""

    def apply(self, changes: Iterable[Change]) -> None:
        super().apply(changes if self._unchecked is None else self._noted(changes, self._unchecked))

    def unreported_items(self) -> dict[ConfigKey, ConfigsRow] | None:
        return super().unreported_items() if self._unchecked is None else None

    def _noted(self, changes: Iterable[Change], unchecked: set[ConfigKey]) -> Iterator[Change]:
        for change in changes:
            resource_type, name = change.key
            if resource_type == TOPIC_CONFIG:
                for topics in self.invalid_topics.values():
                    topics.discard(name)
                if change.row is None:
                    unchecked.discard(change.key)
                else:
                    unchecked.add(change.key)
            elif resource_type == BROKER_CONFIG:
                if change.row is None:
                    self.broker_names.discard(name)
                    unchecked.discard(change.key)
                else:
                    self.broker_names.add(name)
            yield change

    def check_piece(self, rows_max: int = 200) -> bool:
        """Check some of the new and changed rows. Returns whether others are left."""
        if self._unchecked is None:
            self._unchecked = set(self.items)

        for _ in range(min(rows_max, len(self._unchecked))):
            resource = self._unchecked.pop()
            resource_type, name = resource
            if resource_type == BROKER_CONFIG:
                self.broker_names.add(name)
            if resource_type != TOPIC_CONFIG:
                continue
            for config in self.items.get(resource, ()):
                if config.key in TOPIC_KEYS and TOPIC_KEYS[config.key].check(config.value):
                    self.invalid_topics.setdefault(config.key, set()).add(name)
        return bool(self._unchecked)
