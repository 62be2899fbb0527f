"""YAKt's active controller without a log, and the metadata that it publishes.

This module must also work with the package of the release 0.6.0, for `--release`.
"""

from typing import NamedTuple

from yakt.controller.active import ActiveController
from yakt.errors import RefusedError
from yakt.image import demotion as lookups
from yakt.image.demotion import degraded_brokers, demotion_of
from yakt.image.image import MetadataImage
from yakt.metadata.features import ELR_LEVEL, ELR_VERSION, METADATA_VERSION
from yakt.metadata.records import FeatureLevelRecord
from yakt.metadata.request import Options, Origin, Request
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG
from yakt.metadata.settings import ControllerSettings

CLUSTER_ID = "model"
PORT = 9092
TICK_S = 4
"""Time passes in ticks, each with one heartbeat. A tick is under half a session, so that no heartbeat is late."""
DEMOTION_MS = 20_000
UNCLEAN_INTERVAL_S = 100
"""A move does not elect uncleanly. So a history with moves awaits the periodic election, at this interval."""
MIN_ISR = "min.insync.replicas"
_ORIGIN = Origin(by="model")
_OPTIONS = Options()


class Metadata(NamedTuple):
    """One version of the metadata. Each dictionary is by broker."""

    offset: int
    rows: tuple
    min_isr: int
    active: dict
    """The epochs of the brokers that are neither fenced nor shutting down."""
    directories: dict
    demoted: dict
    signs: dict
    not_copying: frozenset = frozenset()
    """The brokers that the controller has found to have stopped copying since their last fetch of metadata."""

    def min_isr_of(self, row):
        """Kafka limits min ISR to the number of replicas, including those that are being added."""
        return min(self.min_isr, len(row.replicas))


class Probes:
    """Takes the place of the crash detector, whose probes need a much finer clock."""

    def __init__(self):
        self.reached = set()
        self.failures = {}

    def probe(self, broker):
        if broker.incarnation and broker.fault.accepts_probes:
            broker.accepted_probe_at = broker.world.now
            self.reached.add(broker.id)
            self.failures.pop(broker.id, None)
        elif broker.id in self.reached:
            self.failures[broker.id] = self.failures.get(broker.id, 0) + 3

    def host_of(self, broker_id):
        return "broker"

    def round_trip_s(self, broker_id):
        return 0.0

    def watched_ports(self, broker_id):
        return [PORT] if broker_id in self.reached and broker_id not in self.failures else []

    def failing_ports(self, broker_id):
        return {PORT: self.failures[broker_id]} if broker_id in self.failures else {}


class YaktController:
    """Commits each decision at once, and passes what has changed to `world.publish`."""

    def __init__(self, world):
        self.world = world
        self.settings = ControllerSettings(
            node_id=1,
            cluster_id=CLUSTER_ID,
            min_insync_replicas=1,
            preferred_election_interval_s=world.setup.preferred_interval_s,
            unclean_election_interval_s=UNCLEAN_INTERVAL_S if world.setup.spare else 300,
            demote_brokers_on=world.setup.enabled_signs,
            demotion_ms=DEMOTION_MS,
        )
        self.image = MetadataImage()
        levels = [FeatureLevelRecord(METADATA_VERSION, ELR_LEVEL), FeatureLevelRecord(ELR_VERSION, world.setup.elr)]
        self.image.replay(0, 0, 0, levels)
        self.probes = Probes()
        self.rows = {}
        self.epoch = 0
        self.fail_over()

    @property
    def offset(self):
        """The offset of the last record."""
        return self.image.end_offset - 1

    def fail_over(self):
        image = self.image
        self.epoch += 1
        image.skip(image.end_offset + 1, self.epoch)
        self.active = ActiveController(
            image, self.settings, self.epoch, image.end_offset, self.world.now, 0, self.world.new_uuid, lambda: 0.5
        )
        if self.world.setup.auto_demotion:
            self.active.crashes = self.probes
        self._run_jobs(None)

    def do(self, command):
        """The answer, or None after a refusal."""
        outcome = self.active.submit(Request(command, _ORIGIN, _OPTIONS), self.world.now, 0)
        if isinstance(outcome.result, RefusedError):
            return None
        self._commit(command)
        if outcome.wrote:
            self._run_jobs(command)
        return outcome.result.pairs

    def note_fetch(self, broker_id):
        self.active.note_fetch(broker_id, self.world.now)

    def note_new_fetcher(self, broker_id):
        if hasattr(self.active.sessions, "note_new_fetcher"):  # Releases up to 0.14.0 lack it.
            self.active.sessions.note_new_fetcher(broker_id)

    def serves_empty_log(self, broker_id):
        """Whether a process with this id gets metadata from offset 0."""
        if not hasattr(self.active, "refusal_of_empty_log"):  # Releases up to 0.15.0 lack it.
            return True
        return self.active.refusal_of_empty_log(broker_id, self.world.now) is None

    def begin_tick(self):
        """Without these checks, the controller would take a whole tick for a pause of its own."""
        self.active.sessions.check(self.world.now - TICK_S / 2)
        self.active.sessions.check(self.world.now)

    def end_tick(self):
        for broker in self.world.brokers.values():
            self.probes.probe(broker)
        self.active.on_deadline(self.world.now, 0)
        self._commit(None)
        self._run_jobs(None)

    def _run_jobs(self, command):
        while self.active._context.jobs or (command is None and self._is_round_due()):
            self.active.on_deadline(self.world.now, 0)
            self._commit(command)

    def _is_round_due(self):
        """Whether the work on reassignments has a piece to do. Releases up to 0.16.0 have no such work."""
        moves = getattr(self.active._background, "_moves", None)
        return moves is not None and moves.deadline <= self.world.now

    def _commit(self, command):
        if not self.active.take_batches():
            return
        has_changes = len(self.active.delta) > 0
        changes = self.active.commit(self.active.end_offset, self.epoch, 0)
        if has_changes:
            rows = [change.row for change in changes if change.kind == "partition"]
            self.rows.update((row.partition, row) for row in rows)
            self.world.publish(self._metadata(), rows, command)

    def _metadata(self):
        image = self.image
        brokers = list(image.brokers.rows())
        min_isr = image.config(TOPIC_CONFIG, "t", MIN_ISR) or image.config(BROKER_CONFIG, "", MIN_ISR) or 1
        return Metadata(
            offset=self.offset,
            rows=tuple(self.rows.values()),
            min_isr=int(min_isr),
            active={row.id: row.epoch for row in brokers if row.active},
            directories={row.id: row.directories for row in brokers},
            demoted={row.id: demotion.value for row in brokers if (demotion := demotion_of(image, row.id))},
            signs={signs.id: signs.names for signs in degraded_brokers(image)},
            not_copying=frozenset(row.id for row in brokers if _has_stopped_copying(image, row.id)),
        )


def _has_stopped_copying(image, broker_id):
    """Releases up to 0.8.0 do not have this finding, and 0.6.0 stores no evidence at all."""
    evidence = lookups.stored_evidence(image, broker_id) if hasattr(lookups, "stored_evidence") else None
    return getattr(evidence, "has_stopped_copying", False)
