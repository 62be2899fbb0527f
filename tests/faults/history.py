"""What happened in one run. The checks see nothing else, so a stored history can be judged again.

All times are seconds since 1970, from the one clock that all processes share.
"""

from msgspec import Struct, field

from tests.faults.schedule import Kind, Step

TOPIC = "orders"
PARTITIONS = range(8)
LEDGER = "ledger"
"""Each transaction writes its number to every partition of this topic."""
LEDGER_PARTITIONS = range(2)
JAVA = "java"
LIBRDKAFKA = "librdkafka"
ACKS_1 = "acks1"
COMMIT = "commit"
ABORT = "abort"


class Options(Struct, frozen=True):
    """The cluster of a run. `python -m tests.faults --help` explains the fields."""

    brokers: str
    kafka: bool = False
    compare: bool = False
    secure: bool = False
    dropped: bool = False
    unclean: bool = False
    static_quorum: bool = False
    elect: bool = False
    commit: str | None = None
    round_trip_ms: float | None = None
    jitter_ms: float = 0

    @property
    def has_sites(self) -> bool:
        return self.round_trip_ms is not None


class Event(Struct):
    """A step as it took place. The fault of a server that was stopped lasts until that server serves again."""

    kind: Kind
    server: int
    start: float
    end: float
    peers: tuple[int, ...] = ()
    refusal: str = ""
    """Why an operation did not succeed, or may not have."""
    had_no_effect: bool = False
    """Whether the cluster has certainly not applied an operation."""

    def overlaps(self, start: float, end: float) -> bool:
        return self.start < end and start < self.end


class Write(Struct, frozen=True, array_like=True):
    """An acknowledged record. Its value is the name of the producer, a hyphen, and the millisecond of sending."""

    partition: int
    value: str
    at: float

    @property
    def producer(self) -> str:
        return self.value.partition("-")[0]

    @property
    def sent_at(self) -> float:
        return int(self.value.partition("-")[2]) / 1000


class LedgerEntry(Struct, frozen=True, array_like=True):
    """What a leader has appended to a partition of the ledger: the number of a transaction, COMMIT or ABORT."""

    at: float
    value: str

    @property
    def is_marker(self) -> bool:
        return self.value in (COMMIT, ABORT)


class PartitionState(Struct, frozen=True):
    since: float
    leader: int
    replicas: tuple[int, ...]
    isr: tuple[int, ...]
    elr: tuple[int, ...] = ()
    is_moving: bool = False


class Metadata(Struct):
    """What the metadata log says. Pairs of a time and the id of a server are in the order of the log."""

    leaders: list[tuple[float, int]] = field(default_factory=list)
    fencings: list[tuple[float, int]] = field(default_factory=list)
    demotions: list[tuple[float, int]] = field(default_factory=list)
    """The automatic ones."""
    changes: list[str] = field(default_factory=list)
    """Changes of topics and of their retention, in the words of the admin client."""
    partitions: dict[str, list[PartitionState]] = field(default_factory=dict)
    """All states of each partition that still exists, by `TOPIC:NUMBER`."""
    fenced: set[int] = field(default_factory=set)
    demoted: set[int] = field(default_factory=set)
    features: dict[str, int] = field(default_factory=dict)

    def state_at(self, partition: int, moment: float) -> PartitionState:
        return [state for state in self.partitions[f"{TOPIC}:{partition}"] if state.since <= moment][-1]


class Answers(Struct):
    """What the clients were told."""

    writes: list[Write] = field(default_factory=list)
    transactions: dict[str, str] = field(default_factory=dict)
    """By number: `committed`, `aborted`, or `unknown` if the commit has failed."""
    changes: list[str] = field(default_factory=list)
    """The acknowledged changes of the admin client, which sends one at a time."""


class History(Struct):
    options: Options
    name: str = ""
    """The seed or the file that the steps come from."""
    steps: list[Step] = field(default_factory=list)
    durations: dict[str, float] = field(default_factory=dict)
    """The seconds that each stage of the run took."""
    start: float = 0
    end: float = 0
    """When the cluster had healed, or the test stopped waiting for that."""
    events: list[Event] = field(default_factory=list)
    answers: Answers = field(default_factory=Answers)
    consumed: set[tuple[int, str]] = field(default_factory=set)
    """The partition and value of each record that the read_committed group has received."""
    records: dict[str, list[tuple[int, str]]] = field(default_factory=dict)
    """By topic, the partition and value of the committed records that were read at the end, in log order."""
    metadata: Metadata = field(default_factory=Metadata)
    skips: list[tuple[float, int]] = field(default_factory=list)
    """The time and the partition of each transaction marker that a broker logged as skipped."""
    ledger_logs: dict[int, list[LedgerEntry]] = field(default_factory=dict)
    """By partition, the contents of its last leader's files."""
    problems: list[str] = field(default_factory=list)
    """What needs no judgement, such as a traceback or an ISR that never filled."""
