"""Explains why a running move makes no progress, and estimates the throttle that it needs.

A throttle has two parts: a rate on a broker, and lists of replicas on topics. A broker counts all traffic of all listed
replicas against its rate, but holds back only replicas that are out of sync (KIP-73). So a leader first spends its rate
on the in-sync followers of every listed partition, and the new replicas get what is left. That includes partitions that
an earlier reassignment has left in the lists, which had no effect as long as no rate was set.
"""

from collections.abc import Collection, Iterable, Iterator

from yakt.ops.brokers.admin import Failure
from yakt.ops.brokers.model import LIST_KEYS
from yakt.ops.reassign.executor.disks import Disks
from yakt.ops.reassign.executor.ledger import Configs, list_items, lists_of
from yakt.ops.reassign.executor.meter import Meter
from yakt.ops.reassign.executor.other_traffic import OtherTraffic
from yakt.ops.reassign.executor.states import Observation, copying_brokers, obstacle_to_copying
from yakt.ops.reassign.model import Entry, name_of, new_brokers
from yakt.ops.reassign.plan_format import ListRecord

NAMES_MAX = 20
_LISTS = " and ".join(LIST_KEYS)


class Stalls:
    """The diagnosis for one run, whose throttle is `rate` bytes per second, or None."""

    def __init__(self, meter: Meter, disks: Disks, rate: int | None) -> None:
        self._meter, self._disks, self._rate = meter, disks, rate
        self.others = OtherTraffic()
        self._listed: dict[str, set[str]] = {}
        """The topics that others have throttled, by the broker id that their lists name, or by `*`."""

    def note_lists(self, configs: Configs, ours: Iterable[ListRecord]) -> list[str]:
        """Take in the throttle lists of all topics. Returns a warning if some are not from this plan."""
        records: dict[str, list[ListRecord]] = {}
        for record in ours:
            records.setdefault(record.topic, []).append(record)
        for topic, found in configs.items():
            if not isinstance(found, Failure):
                leader, follower = map(set.difference, lists_of(found), list_items(records.get(topic.name, ())))
                if leader or follower:
                    self.others.lists[topic.name] = leader, follower
                for item in leader | follower:
                    self._listed.setdefault(item.rpartition(":")[2], set()).add(topic.name)
        if not self._listed:
            return []
        return [
            f"the throttle also applies to {self._topics_on(self._listed)}, where throttled replicas are listed "
            "already: their replication counts against the rate, and may stall the moves; if those lists are left "
            f"from an earlier reassignment, delete {_LISTS} there"
        ]

    def find(self, moves: Collection[Entry], seen: Observation, now: float) -> Iterator[tuple[Entry, str, int | None]]:
        """Each stalled move, with the reason, and with the rate that the throttle must exceed if that is known."""
        sent, received = self.others.sent.copy(), self.others.received.copy()
        for entry in moves:
            partition, produced = seen.partition(entry), self._meter.produce_rate(name_of(entry))
            sent[partition.leader] += produced * (len({*partition.isr, *new_brokers(entry)}) - 1)
            received.update(dict.fromkeys(new_brokers(entry), produced))
        for entry in moves:
            if not obstacle_to_copying(entry, seen) and self._meter.is_stalled(name_of(entry), now):
                needs = max([sent[seen.partition(entry).leader], *(received[one] for one in new_brokers(entry))])
                yield entry, self._reason(entry, seen, needs), needs or None

    def _reason(self, entry: Entry, seen: Observation, needs: int) -> str:
        name, stalled = name_of(entry), "its lag has not shrunk for a minute"
        for broker in copying_brokers(entry, seen):
            failed = self._disks.failed_paths(broker)
            if failed and not any(name in one.sizes for one in self._disks.directories[broker]):
                advice = f"run cancel, and create a new plan with --avoid {broker}"
                return f"log directory {failed[0]} of broker {broker} has failed: {advice}"
        if not self._meter.lag_of(name):
            return "no lag can be seen, but the move has not finished for a minute: see the logs of its new brokers"
        if self._rate is None:
            return f"{stalled}, although this run sets no throttle: see the logs of its new brokers"
        if others := self._topics_on(["*", *map(str, (seen.partition(entry).leader, *new_brokers(entry)))]):
            return (
                f"{stalled}: the replication of {others} counts against the throttle too; delete {_LISTS} there, or "
                "run apply again with a higher throttle"
            )
        if not needs:
            return (
                f"{stalled}, although nothing is produced to it: run apply again with a higher throttle, or see the "
                "logs of its new brokers"
            )
        return (
            f"{stalled}: the throttle must exceed the produce rate of the moving partitions times their in-sync "
            "followers and new replicas; run apply again with a throttle well above that"
        )

    def _topics_on(self, brokers: Iterable[str]) -> str:
        names = sorted({topic for broker in brokers for topic in self._listed.get(broker, ())})
        more = len(names) - NAMES_MAX
        return ", ".join(names[:NAMES_MAX]) + (f" and {more} more topics" if more > 0 else "")
