"""Decides which settings a restore with `--newer` takes from the newer metadata, so that it deletes no records. Pure.

Each setting goes back to the backup, unless `retention.losses` finds that brokers could then delete something that they
keep now. The levels are decided in the order in which they are inherited: the cluster's defaults, each broker's
defaults, and then each topic on every broker. No level loses anything, so the next one can always fall back to its
newer setting, even if that is "not set".

A mix of two valid states can be invalid, such as a newer retention below a restored local retention. A broker with such
defaults ignores all of its dynamic configs, including the retention. So the settings that Kafka validates together are
kept too, as far as that is needed.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import NamedTuple, TypeAlias

import attrs

from yakt.errors import RefusedError
from yakt.image.image import MetadataImage
from yakt.metadata import broker_configs, config_keys
from yakt.metadata.broker_keys import BROKER_SYNONYMS
from yakt.metadata.broker_properties import defaults_of
from yakt.metadata.retention import (
    PROPERTIES_OF,
    TIERED,
    TOPIC_KEYS,
    TOPIC_POLICY,
    Loss,
    losses,
    losses_of_defaults,
)
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG, ConfigKey

Configs: TypeAlias = Mapping[str, str]

_CLUSTER = ""
_COPY_DISABLED = "remote.log.copy.disable"
_VALIDATED_WITH = {
    "retention.ms": ("local.retention.ms", "remote.copy.lag.ms"),
    "retention.bytes": ("local.retention.bytes", "remote.copy.lag.bytes"),
    "min.compaction.lag.ms": ("max.compaction.lag.ms",),
}
"""By limit, the topic configs that Kafka validates against it."""
_OF_TIERING = (
    *_VALIDATED_WITH["retention.ms"],
    *_VALIDATED_WITH["retention.bytes"],
    _COPY_DISABLED,
    "remote.log.delete.on.disable",
)
_TOPIC_SETTINGS = frozenset({*TOPIC_KEYS, *config_keys.RELATED_KEYS, *_OF_TIERING})
_STORED_AS = {key: PROPERTIES_OF[key][0] for key in TOPIC_KEYS if key in PROPERTIES_OF}
"""The name of each stored default. Brokers ignore the coarser properties, such as log.retention.hours, in the log."""


@attrs.frozen
class BrokerFiles:
    """What a node's configuration says about the brokers' files. By default, nothing is known."""

    properties: Configs = attrs.field(factory=dict)
    has_tiered_storage: bool = False


class Kept(NamedTuple):
    """A config that does not go back to its value in the backup. A value of None means that the config is not set."""

    key: str
    value: str | None
    in_backup: str | None
    reason: Loss | str | None
    """What the backup's value would lose, or the setting that this one has to fit. None if brokers cannot use it."""


def kept_settings(backup: MetadataImage, newer: MetadataImage, files: BrokerFiles) -> dict[ConfigKey, list[Kept]]:
    """The configs that must not go back to the backup, by resource. The defaults come first, and then the topics."""
    defaults = _Defaults(backup, newer, files.properties)
    defaults.decide()
    kept = {(BROKER_CONFIG, name): list(one.kept.values()) for name, one in defaults.levels.items() if one.kept}

    topics = _Topics(
        views=defaults.views(),
        defaults=defaults_of(files.properties, defaults.levels[_CLUSTER].merged),
        newer_defaults=defaults_of(files.properties, defaults.levels[_CLUSTER].newer),
        has_tiered_storage=files.has_tiered_storage or _has_tiered_topic(newer),
    )
    # Most topics share a few combinations of settings, so each combination is decided once.
    decided: dict[object, list[Kept]] = {}
    for name in sorted({*backup.topics.all_keys(), *newer.topics.all_keys()}):
        topic = newer.topics.get(name)
        is_new = topic is not None and backup.topic_by_id(topic.id) is None
        old = _settings_of(newer if is_new else backup, name)
        new = None if topic is None else _settings_of(newer, name)
        if (old, new) not in decided:
            decided[old, new] = topics.decide(dict(old), None if new is None else dict(new))
        if decided[old, new]:
            kept[TOPIC_CONFIG, name] = decided[old, new]
    return kept


def _settings_of(image: MetadataImage, topic: str) -> tuple[tuple[str, str], ...]:
    row = image.configs.get((TOPIC_CONFIG, topic)) or ()
    return tuple((config.key, config.value) for config in row if config.key in _TOPIC_SETTINGS)


def _has_tiered_topic(image: MetadataImage) -> bool:
    return any(_is_tiered(image.config(TOPIC_CONFIG, name, TIERED)) for name in image.topics.all_keys())


def _is_tiered(value: str | None) -> bool:
    return value is not None and value.strip().lower() == "true"


@attrs.frozen
class _Mix:
    """The configs of one resource: those of the backup, except for the kept ones."""

    backup: Configs
    newer: Configs
    kept: Mapping[str, Kept] = attrs.field(factory=dict)

    @property
    def merged(self) -> dict[str, str]:
        values = {**self.backup, **{key: one.value for key, one in self.kept.items()}}
        return {key: value for key, value in values.items() if value is not None}

    def keeping(self, keys: Iterable[str], reason: Loss | str | None) -> "_Mix":
        """This mix, with the newer values of these keys."""
        differing = (key for key in keys if self.backup.get(key) != self.newer.get(key))
        more = {
            key: Kept(key, self.newer.get(key), self.backup.get(key), reason)
            for key in differing
            if key not in self.kept
        }
        return attrs.evolve(self, kept={**self.kept, **more})

    def setting(self, key: str, value: str, reason: str) -> "_Mix":
        """This mix, with a value that neither state may have."""
        return attrs.evolve(self, kept={**self.kept, key: Kept(key, value, self.backup.get(key), reason)})


class _View(NamedTuple):
    """The values that a topic inherits on one broker: now, and after the restore."""

    before: Configs
    after: Configs


class _Defaults:
    """The stored defaults of the cluster, and of each broker that has some."""

    def __init__(self, backup: MetadataImage, newer: MetadataImage, properties: Configs) -> None:
        self._properties = properties
        resources = {*backup.configs.all_keys(), *newer.configs.all_keys()}
        names = sorted({_CLUSTER, *(name for kind, name in resources if kind == BROKER_CONFIG)})
        self.levels = {
            name: _Mix(
                (newer if is_new_broker(backup, newer, name) else backup).configs_set(BROKER_CONFIG, name),
                newer.configs_set(BROKER_CONFIG, name),
            )
            for name in names
        }

    def decide(self) -> None:
        """Keep what has to be kept."""
        for name in self.levels:  # The cluster comes first.
            for loss in losses_of_defaults(*self._view(name)):
                self.levels[name] = self.levels[name].keeping([_STORED_AS[loss.key]], loss)
            self.levels[name] = self.levels[name].keeping(_unusable_keys(self.levels[name].backup), None)

        for limit, others in _VALIDATED_WITH.items():
            self._fit(BROKER_SYNONYMS[limit], [BROKER_SYNONYMS[key] for key in others])

    def views(self) -> list[_View]:
        """The distinct views. That of the cluster stands for every broker without defaults of its own."""
        views: list[_View] = []
        for name in self.levels:
            if (view := self._view(name)) not in views:
                views.append(view)
        return views

    def _view(self, name: str) -> _View:
        cluster = self.levels[_CLUSTER]
        own = self.levels[name]
        return _View(self._inherited({**cluster.newer, **own.newer}), self._inherited(cluster.merged | own.merged))

    def _inherited(self, stored: Configs) -> Configs:
        in_files = defaults_of(self._properties, {})
        known = {key: in_files[key] for key in _STORED_AS if key in in_files}
        known |= {key: stored[name] for key, name in _STORED_AS.items() if name in stored}
        return known | {TIERED: "false"}

    def _fit(self, limit: str, others: list[str]) -> None:
        """Keep the settings that are validated against a limit. A broker mixes two levels, so all levels keep them."""
        # A kept limit may be the unknown one of the brokers' files. Only the newer settings are known to fit that.
        is_kept = any(limit in level.kept for level in self.levels.values())
        if is_kept or not self._are_valid([limit, *others]):
            self.levels = {name: level.keeping(others, limit) for name, level in self.levels.items()}
        if not self._are_valid([limit, *others]):
            self.levels = {name: level.keeping([limit], others[0]) for name, level in self.levels.items()}

    def _are_valid(self, keys: Collection[str]) -> bool:
        in_files = {BROKER_SYNONYMS.get(key, key): value for key, value in defaults_of(self._properties, {}).items()}
        for level in self.levels.values():
            configs = _only(keys, in_files | self.levels[_CLUSTER].merged | level.merged)
            if any(broker_configs.conflicts(configs)) or not _is_valid_topic(defaults_of({}, configs)):
                return False
        return True


def is_new_broker(backup: MetadataImage, newer: MetadataImage, name: str) -> bool:
    """Whether the resource `broker/NAME` is a broker that the backup lacks. Such a broker keeps all its configs."""
    return name.isdecimal() and backup.brokers.get(int(name)) is None and newer.brokers.get(int(name)) is not None


def _unusable_keys(configs: Configs) -> Iterator[str]:
    """The stored broker configs with a value that can make a broker of any release fall back to its file."""
    for key, value in configs.items():
        is_unusable = all(broker_configs.why_unusable(key, value, in_3_9=is_old) for is_old in (False, True))
        if is_unusable and not broker_configs.has_placeholder(value, configs):
            yield key


@attrs.frozen
class _Topics:
    """Decides about topics, once the defaults are decided."""

    views: list[_View]
    defaults: Configs
    """The restored defaults against which the controllers validate a topic."""
    newer_defaults: Configs
    has_tiered_storage: bool
    """Whether the brokers are known to have it. A broker without it does not start if one of its topics is tiered."""

    def decide(self, backup: Configs, newer: Configs | None) -> list[Kept]:
        """The kept settings of one topic. `newer` is None if the topic was deleted, so that it has no records."""
        mix = _Mix(backup, newer or {})
        if newer is not None:
            # The cleanup policy comes first, because it decides which limits have an effect.
            if backup.get(TOPIC_POLICY) != newer.get(TOPIC_POLICY):
                mix = self._without_losses(mix, [TOPIC_POLICY])
            mix = self._without_losses(mix, TOPIC_KEYS)

        if TIERED in mix.kept or not self._is_valid(mix, _TOPIC_SETTINGS):
            mix = self._made_to_fit(mix)
        return [one for one in mix.kept.values() if one.value != one.in_backup]

    def _made_to_fit(self, mix: _Mix) -> _Mix:
        if not self._is_valid(mix, [TIERED, TOPIC_POLICY]):
            obstacle = TOPIC_POLICY if self.has_tiered_storage else "remote.log.storage.system.enable"
            mix = mix.keeping([TIERED], obstacle)
        if TIERED in mix.kept:  # Without its local retention, a tiered topic would fill the brokers' disks.
            mix = mix.keeping(_OF_TIERING, TIERED)

        for limit, others in _VALIDATED_WITH.items():
            keys = [TIERED, _COPY_DISABLED, limit, *others]
            # A topic that seems invalid even now probably relies on a default in the brokers' files.
            if _is_valid_topic(_only(keys, {**self.newer_defaults, **mix.newer}), self.has_tiered_storage):
                mix = next((one for one in _repairs(mix, limit) if self._is_valid(one, keys)), mix)
        return mix

    def _without_losses(self, mix: _Mix, keys: Collection[str]) -> _Mix:
        merged = mix.merged
        found = [loss for view in self.views for loss in losses({**view.before, **mix.newer}, {**view.after, **merged})]
        # The first loss of a key is the one that is reported.
        for loss in sorted(found, key=lambda loss: not loss.is_certain):
            if loss.key in keys:
                mix = mix.keeping([loss.key], loss)
        return mix

    def _is_valid(self, mix: _Mix, keys: Collection[str]) -> bool:
        return _is_valid_topic(_only(keys, {**self.defaults, **mix.merged}), self.has_tiered_storage)


def _repairs(mix: _Mix, limit: str) -> Iterator[_Mix]:
    """The ways to make the settings around a limit fit it. Those that change less come first."""
    others = _VALIDATED_WITH[limit]
    yield mix
    mix = mix.keeping(others, limit)
    yield mix

    # Kafka's defaults of these settings fit every limit, and lose nothing. For example, a topic that no longer copies
    # to remote storage needs a local retention that equals its restored retention. The local retention is given up
    # last, because it keeps the brokers' disks from filling.
    for keys in (*([key] for key in reversed(others)), others):
        repaired = mix
        for key in keys:
            repaired = repaired.setting(key, config_keys.TOPIC_KEYS[key].default, limit)
        yield repaired


def _is_valid_topic(configs: Configs, has_tiered_storage: bool = False) -> bool:
    try:
        config_keys.check_rules("topic", {}, configs, has_tiered_storage=has_tiered_storage)
    except (RefusedError, ValueError):  # Other controllers may have stored a limit that is not a number.
        return False
    return True


def _only(keys: Collection[str], configs: Configs) -> dict[str, str]:
    return {key: configs[key] for key in keys if key in configs}
