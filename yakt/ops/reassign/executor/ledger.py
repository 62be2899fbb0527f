"""Decides how throttles are set and removed, and what the plan file has to say about them.

Kafka throttles a replica only if two things are set: a rate on the broker, and an entry `partition:broker` in a list on
the topic. Both may be in use by somebody else, so the ledger records the earlier rates, and exactly those list entries
that were not there before. The invariant is that **the plan file covers everything of ours that may be set**:

1. `decide` returns the changes of a round, and extends the records.
2. If `must_record` is true, the caller writes `throttles()` durably. Only then does it send the changes.
3. `confirm` takes Kafka's answers, and drops the records of what has been removed.

A record that is read from the file may describe a change that was never made, or one that a lagging broker does not
show yet. So a removal is always sent, even if the throttle is not visible. Removing what is absent does no harm.

Writing the file once per move would take quadratic time. For a large plan, `reserve` therefore records the list entries
of all moves at once. The price is paid only after a crash: if somebody else has added the very same list entry since
the run began, it is mistaken for ours.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import chain, islice

from yakt.kafka.error_codes import ErrorCode
from yakt.metadata.config_keys import split_list
from yakt.metadata.rows import BROKER_CONFIG
from yakt.ops.brokers.admin import Config, ConfigChange, Failure, Operation, PartitionName, Resource
from yakt.ops.brokers.model import LIST_KEYS, RATE_KEYS
from yakt.ops.reassign.model import Entry, Replicas, name_of, new_brokers
from yakt.ops.reassign.plan_format import ListRecord, RateRecord, Throttles

PARTITIONS_MAX = 200
"""The maximum number of partitions of one topic in one change, because a value in a request may have at most 32,767
bytes.
"""

Configs = Mapping[Resource, Mapping[str, Config] | Failure]
Changes = dict[Resource, list[ConfigChange]]
_Lists = tuple[set[str], set[str]]
"""The entries of a topic's leader list and follower list."""


class Ledger:
    """Our throttles. Set `rate` to None to have all of them removed."""

    def __init__(self, recorded: Throttles, rate: int | None) -> None:
        self.rate = rate
        self._rates = {record.broker: record for record in recorded.rates}
        self._lists: dict[str, dict[int, ListRecord]] = {}
        """The list entries that may be set, by topic and partition."""
        for record in recorded.lists:
            self._lists.setdefault(record.topic, {})[record.partition] = record
        self._reserved: dict[PartitionName, ListRecord] = {}
        """List entries that are in the file, but were never sent."""
        self._removed: dict[PartitionName, ListRecord] = {}
        """List entries that this run has removed. A lagging broker may still show them."""
        self._rated: set[int] = set()
        """The brokers whose rates this run has set. An operator may change them; they are set again only if erased."""
        self._restored: set[int] = set()
        """The brokers whose earlier rates Kafka has accepted, but which did not show them yet."""
        self._listed: set[PartitionName] = set()
        """The partitions whose list entries this run has set, or has found to be there."""
        self._adding: dict[str, list[PartitionName]] = {}
        self._removing: dict[str, list[int]] = {}
        self._invisible: set[Resource] = set()
        """The resources of this round on which none of our throttles was visible."""
        self.failures: dict[Resource, Failure] = {}
        """The last failure of each resource for which a change is still due."""
        self.replaced: set[int] = set()
        """The brokers on which somebody else had replaced our rate when it was to be removed."""
        self.must_record = False

    def throttles(self) -> Throttles:
        """What the plan file has to record now."""
        lists = chain(*(records.values() for records in self._lists.values()), self._reserved.values())
        return Throttles(tuple(self._rates.values()), tuple(lists))

    def is_throttled(self, entry: Entry, leader: int) -> bool:
        """Whether a move can start without copying faster than the rate."""
        new = new_brokers(entry)
        return self.rate is None or not new or (name_of(entry) in self._listed and self._rated >= {leader, *new})

    def reserve(self, entries: Iterable[Entry], configs: Configs) -> None:
        """Record the list entries that these moves will need, given the configs of their topics."""
        lists = {one.name: lists_of(found) for one, found in configs.items() if not isinstance(found, Failure)}
        for entry in entries:
            if entry.topic in lists and entry.partition not in self._lists.get(entry.topic, ()):
                record = _missing(entry, lists[entry.topic], self._removed.get(name_of(entry)))
                if record.leader or record.follower:
                    self._reserved[name_of(entry)] = record
        self.must_record = True

    def drop_unneeded(self) -> None:
        """At the end of a run, drop the records of what was never sent, and of what Kafka has agreed to restore."""
        self._reserved = {}
        self._rates = {broker: record for broker, record in self._rates.items() if broker not in self._restored}

    def cleaned_topics(self) -> set[Resource]:
        """The topics from which this run has removed list entries."""
        return {Resource.topic(topic) for topic, _ in self._removed}

    def in_use(self, moves: Collection[Entry], live: Collection[int]) -> set[Resource]:
        """The brokers and topics whose throttles these moves rely on, as far as this run has set them."""
        wanted = self._wanted(moves)
        brokers = {one for entry in wanted.values() for one in (*entry.replicas, *(entry.was or ()))}
        topics = {topic for topic, _ in wanted.keys() & self._listed}
        return {*map(Resource.broker, brokers.intersection(self._rated, live)), *map(Resource.topic, topics)}

    def notice_erased(self, moves: Collection[Entry], configs: Configs) -> None:
        """Schedule throttles that are missing from these configs to be set again. kafka-reassign-partitions.sh removes
        all throttles, not only its own.

        A lagging broker may only seem to lack one. Setting it a second time does no harm.
        """
        lists = {}
        for resource, found in configs.items():
            if isinstance(found, Failure):
                continue
            if resource.kind != BROKER_CONFIG:
                lists[resource.name] = lists_of(found)
            elif not all(key in found and found[key].is_own for key in RATE_KEYS):
                self._rated.discard(int(resource.name))
        for name, entry in self._wanted(moves).items():
            if entry.topic in lists and ((gone := _missing(entry, lists[entry.topic], None)).leader or gone.follower):
                self._listed.discard(name)

    def due(self, moves: Collection[Entry], live: Collection[int]) -> list[Resource]:
        """The brokers and topics that need a change, if exactly these moves are to be throttled."""
        wanted = self._wanted(moves)
        if self.rate is None:
            brokers = [broker for broker in self._rates if broker in live]
        else:
            brokers = [broker for broker in live if broker not in self._rated and (wanted or self._rated)]
        topics = {topic for topic, partition in wanted.keys() - self._listed}
        topics.update(topic for topic in self._lists if self._unwanted(topic, wanted))
        return [*map(Resource.broker, brokers), *map(Resource.topic, sorted(topics))]

    def decide(self, moves: Collection[Entry], configs: Configs) -> Changes:
        """The changes to send, given the configs of resources that are `due`."""
        wanted = self._wanted(moves)
        unlisted = defaultdict(list)
        for name, entry in wanted.items():
            if name not in self._listed:
                unlisted[entry.topic].append(entry)
        self._adding, self._removing, self._invisible = {}, {}, set()
        changes: Changes = {}
        for resource, found in configs.items():
            self.failures.pop(resource, None)
            if isinstance(found, Failure):
                numbers = self._unwanted(resource.name, wanted)
                if numbers and found.code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                    # Only the controller knows for certain that the topic is gone, so the removal is sent anyway.
                    changes[resource] = self._remove(resource.name, numbers, None)
                else:
                    self.failures[resource] = found
            elif resource.kind == BROKER_CONFIG:
                changes[resource] = self._decide_rates(int(resource.name), found)
            elif entries := unlisted[resource.name][:PARTITIONS_MAX]:
                # A request may change a key only once, so removals from this topic have to wait for the next one.
                changes[resource] = self._add(resource.name, entries, lists_of(found))
            else:
                changes[resource] = self._remove(resource.name, self._unwanted(resource.name, wanted), lists_of(found))
        return {resource: own for resource, own in changes.items() if own}

    def confirm(self, changes: Changes, failures: Mapping[Resource, Failure]) -> None:
        """Take Kafka's answers to the changes of `decide`."""
        for resource in changes:
            failure = failures.get(resource)
            if failure is not None and not self._is_nothing_to_remove(resource, failure):
                self.failures[resource] = failure
            elif resource.kind == BROKER_CONFIG:
                (self._restored if self.rate is None else self._rated).add(int(resource.name))
            elif resource.name in self._adding:
                self._listed.update(self._adding[resource.name])
            else:
                self._drop(resource.name, self._removing[resource.name])

    def _is_nothing_to_remove(self, resource: Resource, failure: Failure) -> bool:
        """Whether a removal has failed because the topic is gone, or because we were never allowed to set anything."""
        if failure.code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            return resource.name in self._removing
        return failure.name.endswith("AUTHORIZATION_FAILED") and resource in self._invisible

    # --- the rates of brokers

    def _decide_rates(self, broker: int, found: Mapping[str, Config]) -> list[ConfigChange]:
        values = [found[key].value if key in found and found[key].is_own else None for key in RATE_KEYS]
        record = self._rates.get(broker) or RateRecord(broker, (), None, None)
        earlier = record.leader_was, record.follower_was
        ours = set(map(str, record.ours))
        if self.rate is not None:
            # A value that is not ours was there first, or was set while no executor ran. It is the one to restore.
            leader, follower = (was if value in ours else value for value, was in zip(values, earlier, strict=True))
            new = RateRecord(broker, tuple(dict.fromkeys((*record.ours, self.rate))), leader, follower)
            self.must_record |= new != record
            self._rates[broker] = new
            return [ConfigChange(key, Operation.SET, str(self.rate)) for key in RATE_KEYS]
        changes = [
            ConfigChange(key, Operation.DELETE) if was is None else ConfigChange(key, Operation.SET, was)
            for key, value, was in zip(RATE_KEYS, values, earlier, strict=True)
            if value in ours or value == was
        ]
        if all(value not in ours or value == was for value, was in zip(values, earlier, strict=True)):
            self._invisible.add(Resource.broker(broker))
            # The record is kept until the broker shows the old rates. Otherwise the next run could read our rate from a
            # lagging broker, and mistake it for the one to restore.
            if broker in self._restored or not changes:
                if any(value not in (was, None) for value, was in zip(values, earlier, strict=True)):
                    self.replaced.add(broker)
                del self._rates[broker]
                return []
        return changes

    # --- the lists of topics

    def _wanted(self, moves: Collection[Entry]) -> dict[PartitionName, Entry]:
        return {} if self.rate is None else {name_of(entry): entry for entry in moves if new_brokers(entry)}

    def _unwanted(self, topic: str, wanted: Collection[PartitionName]) -> list[int]:
        numbers = (number for number in self._lists.get(topic, ()) if (topic, number) not in wanted)
        return list(islice(numbers, PARTITIONS_MAX))

    def _add(self, topic: str, entries: Sequence[Entry], lists: _Lists) -> list[ConfigChange]:
        records = []
        for entry in entries:
            old = self._lists.get(topic, {}).get(entry.partition)
            record = _missing(entry, lists, old or self._removed.get(name_of(entry)))
            in_file = old or self._reserved.pop(name_of(entry), None) or ListRecord(topic, entry.partition, (), ())
            self.must_record |= record != in_file
            if record.leader or record.follower:
                self._lists.setdefault(topic, {})[entry.partition] = record
                records.append(record)
        changes = [
            ConfigChange(key, Operation.APPEND, ",".join(ours))
            for key, present, ours in zip(LIST_KEYS, lists, list_items(records), strict=True)
            if ours and "*" not in present
        ]
        self._adding[topic] = [name_of(entry) for entry in entries]
        if not changes:
            self._listed.update(self._adding[topic])
        return changes

    def _remove(self, topic: str, numbers: list[int], lists: _Lists | None) -> list[ConfigChange]:
        records = self._lists.get(topic, {})
        items = list_items([records[number] for number in numbers])
        self._removing[topic] = numbers
        self._listed.difference_update((topic, number) for number in numbers)
        if lists and all(present.isdisjoint(ours) for present, ours in zip(lists, items, strict=True)):
            self._invisible.add(Resource.topic(topic))
        # SUBTRACT would leave an empty value behind, so a list that has only our last entries is deleted instead.
        changes = [
            ConfigChange(key, Operation.DELETE)
            if len(numbers) == len(records) and present is not None and present <= set(ours)
            else ConfigChange(key, Operation.SUBTRACT, ",".join(ours))
            for key, present, ours in zip(LIST_KEYS, lists or (None, None), items, strict=True)
            if ours
        ]
        if not changes:
            self._drop(topic, numbers)
        return changes

    def _drop(self, topic: str, numbers: Iterable[int]) -> None:
        for number in numbers:
            self._removed[topic, number] = self._lists[topic].pop(number)
            self._listed.discard((topic, number))
        if not self._lists.get(topic):
            self._lists.pop(topic, None)


def empty_lists(configs: Configs) -> Changes:
    """Delete lists that are set but empty. SUBTRACT leaves one if a broker still showed entries that were gone."""
    changes = {
        resource: [ConfigChange(key, Operation.DELETE) for key in LIST_KEYS if found.get(key) == Config("", True)]
        for resource, found in configs.items()
        if not isinstance(found, Failure)
    }
    return {resource: own for resource, own in changes.items() if own}


def lists_of(found: Mapping[str, Config]) -> _Lists:
    """The throttled replicas in a topic's configs, each as `partition:broker` or `*`."""
    leader, follower = (set(split_list(found[key].value or "")) - {""} if key in found else set() for key in LIST_KEYS)
    return leader, follower


def _missing(entry: Entry, lists: _Lists, ours: ListRecord | None) -> ListRecord:
    """The list entries that a move needs and nobody else has set. Any of the old replicas may lead while it runs."""
    leader, follower = (
        () if "*" in present else tuple(broker for broker in brokers if f"{entry.partition}:{broker}" not in present)
        for brokers, present in zip((entry.was or (), new_brokers(entry)), lists, strict=True)
    )
    if ours is not None:
        leader, follower = _union(ours.leader, leader), _union(ours.follower, follower)
    return ListRecord(entry.topic, entry.partition, leader, follower)


def list_items(records: Sequence[ListRecord]) -> tuple[list[str], list[str]]:
    """The entries of the leader list and of the follower list that these records stand for."""
    return (
        [f"{record.partition}:{broker}" for record in records for broker in record.leader],
        [f"{record.partition}:{broker}" for record in records for broker in record.follower],
    )


def _union(first: Replicas, second: Replicas) -> Replicas:
    return tuple(dict.fromkeys(first + second))
