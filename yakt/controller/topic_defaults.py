"""What the active controller knows of the defaults that topics inherit from brokers.

A broker takes its own stored default, else the cluster's, else the one in its file. The files are known only as far as
`broker_properties` repeats them. Kafka's default never stands for an unknown value.
"""

from collections.abc import Mapping

from yakt.image.effective_configs import known_defaults
from yakt.image.state import State
from yakt.metadata.broker_configs import why_unusable
from yakt.metadata.broker_keys import BROKER_SYNONYMS
from yakt.metadata.retention import PROPERTIES_OF
from yakt.metadata.rows import BROKER_CONFIG
from yakt.metadata.settings import ControllerSettings

ANY_BROKER = ""
"""Stands for the brokers without a stored default of their own."""
UNREADABLE = "unreadable"
"""Stands for a placeholder, or for a value that brokers cannot use. Running brokers may still have an earlier one."""
_RETENTION_DEFAULTS = frozenset(names[0] for names in PROPERTIES_OF.values())


class TopicDefaults:
    """Lives as long as one leadership."""

    def __init__(self, settings: ControllerSettings) -> None:
        self.in_files = known_defaults(settings)
        self._has_searched = False
        self._candidates: set[str] = set()
        """Every broker that has a stored retention of its own, and some that no longer have one. Few clusters have any,
        so this saves a lookup for each broker in every write.
        """

    def inherited(self, state: State, broker: str, key: str) -> str | None:
        """The value of a topic config for the topics without their own, at one broker. None if it is unknown."""
        name = BROKER_SYNONYMS.get(key)
        if name is not None:
            text = state.config(BROKER_CONFIG, broker, name)
            if text is None and broker:
                text = state.config(BROKER_CONFIG, ANY_BROKER, name)
            if text is not None:
                return UNREADABLE if why_unusable(name, text) else text
        return self.in_files.get(key)

    def brokers_with_own_retention(self, state: State) -> list[str]:
        """The registered brokers that may have a stored retention or cleanup policy of their own."""
        if not self._has_searched:
            self._has_searched = True
            for broker in [name for kind, name in state.configs.all_keys() if kind == BROKER_CONFIG]:
                self.note(broker, state.configs_set(BROKER_CONFIG, broker))
        if not self._candidates:
            return []
        return [broker for broker in map(str, state.broker_ids()) if broker in self._candidates]

    def note(self, broker: str, configs: Mapping[str, str | None]) -> None:
        """Every command that changes a broker's configs must call this with them."""
        if broker and not _RETENTION_DEFAULTS.isdisjoint(configs):
            self._candidates.add(broker)
