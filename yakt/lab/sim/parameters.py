"""The parameters of one run: which faults happen, how often, and how much load there is.

They are drawn from the seed. A run with every kind of fault at once hides the bugs that only show when other things go
well, so each kind is off in about half of the seeds (Groce et al., "Swarm Testing", 2012).
"""

from collections.abc import Mapping
from random import Random
from typing import Any, Literal, TypeAlias

import attrs

NODES = (3, 3, 3, 5, 5, 1)
"""The number of voters is drawn from these."""
DEFAULT_TIMEOUTS: Mapping[str, Any] = {"election_timeout": 0.3, "fetch_timeout": 0.6}

Ailment: TypeAlias = Literal["hung-disk", "slow-link", "slow-syncs"]
Formatting: TypeAlias = Literal["standalone", "all-standalone", "initial-controllers"]
FORMATTINGS: tuple[Formatting | None, ...] = (None, None, "standalone", "all-standalone", "initial-controllers")
BOOTSTRAP_EVERY = 5
"""The last of each so many seeds is a run about the bootstrap."""


@attrs.frozen(kw_only=True)
class Parameters:
    """Times are in seconds, and probabilities from 0 to 1. A fault with 0 or None does not happen."""

    nodes: int
    # network
    tcp: bool = True
    """Messages keep their order and are lost only with their connection. Otherwise each may be late or lost."""
    delay: float = 0.001
    """Mean time that a message takes."""
    jitter: float = 1.0
    """How much times vary around their means. At 0, every message and flush takes exactly the mean time."""
    spike: float = 0.0
    """Probability that a message takes up to ten election timeouts longer."""
    loss: float = 0.0
    duplication: float = 0.0
    replay: float = 0.0
    """Probability that a message arrives a second time, up to 60 election timeouts later."""
    cut_every: float | None = None
    """Mean time between connections that end."""
    partition_every: float | None = None
    """Mean time between changes of which nodes reach each other."""
    flap: bool = False
    """A partition comes and goes several times, with a period near the election timeout."""
    bandwidth: float = 250_000.0
    """Bytes a second on a slow link."""
    slow_link_every: float | None = None
    """Mean time between changes of which nodes have a slow link."""
    round_trip_max: float | None = None
    """The nodes are in sites that are up to this far apart, and ping one another. None: one site, and no pings."""
    move_every: float | None = None
    """Mean time between changes of the sites and of the distances between them."""
    unmeasuring: tuple[int, ...] = ()
    """The nodes that send no pings. They keep the configured timeouts, and elect as release 0.7.0 does."""
    # process
    crash_every: float | None = None
    """Mean time between crashes of one node at a random moment."""
    crash_handling: float = 0.0
    """Probability that a node crashes right after it handled a Vote or Fetch request."""
    crash_leader: float = 0.0
    """Probability that a node crashes right after it became leader."""
    crash_between: float = 0.0
    """Probability that a node crashes between two effects of one step."""
    crash_all_every: float | None = None
    """Mean time between crashes of all nodes at once."""
    restart_max: float = 2.0
    """A crashed node starts again after 5 ms to this long."""
    pause_every: float | None = None
    """Mean time between pauses of one node, as by SIGSTOP."""
    pause_max: float = 3.0
    stop_every: float | None = None
    """Mean time between clean shutdowns of one node, or requests to transfer the leadership."""
    # disk
    flush: float = 0.0005
    """Mean time of a flush; 0: it is done at once, within the turn."""
    slow_flush: float = 0.0
    """Probability that a flush takes up to `slow_flush_max`."""
    slow_flush_max: float = 1.0
    sync: float = 0.0
    """The time of each sync on the event loop, such as those of quorum-state. The node does nothing else meanwhile."""
    hang_every: float | None = None
    """Mean time between moments from which no sync of one disk ends, for up to `hang_max`."""
    hang_max: float = 3.0
    roll_back_every: float | None = None
    """Mean time between copies of one node's disk, each of which is put back a little later."""
    lose_unsynced: bool = True
    """A crash is a power failure: a random part of what was not flushed is lost. Otherwise only the process ends."""
    group_commit: bool = True
    """The leader proposes nothing while a flush is under way, as the driver of a real node does."""
    wipe_every: float | None = None
    """Mean time between attempts to replace the disk of one node by an empty one."""
    rot: float = 0.0
    """Probability that a snapshot which is sent has a wrong bit."""
    load_max: float = 0.0
    """A node is busy for up to this long when it loads a downloaded snapshot."""
    # clock
    clock_skew: float = 0.0
    """Each node's clock runs faster or slower than real time by up to this share."""
    # sizes
    fetch_batches: int = 50
    """The most batches in one Fetch response."""
    snapshot_every: int | None = None
    """A node takes a snapshot after this many new records."""
    snapshot_keep: int = 2
    """How many snapshots a node keeps; the log starts at the oldest."""
    chunk: int = 4096
    """The most bytes in one FetchSnapshot response."""
    record_bytes: int = 100
    """How many bytes a record counts as, on a slow link and in the limit of a fetch."""
    snapshot_bytes: int = 1000
    """How many bytes a snapshot counts as on a slow link."""
    # load
    writers: int = 2
    readers: int = 1
    writes_max: int = 1
    """A client sends up to this many writes together. In fast mode it sends one."""
    large_write: int | None = None
    """The number of the first client's write that has thousands of records. There is none in fast mode."""
    idle: float = 0.0
    """Probability that a client waits for up to ten election timeouts before its next request."""
    think: float = 0.01
    """Mean time between a response to a client and its next request."""
    request_timeout: float = 1.0
    """A client repeats its request, perhaps at another node, after this long."""
    core_only: bool = False
    """At the end of the run only a majority of the nodes is connected again; other connections stay broken."""
    lockstep: bool = False
    """At the end of the run all nodes restart at the same moment, with equal clocks and no jitter."""
    ailment: Ailment | None = None
    """The permanent fault that the cluster must tolerate after the other faults have ended."""
    election_timeout: float = 0.3
    fetch_timeout: float = 0.6
    kraft_version: int = 0
    """The configured level. At 1, nodes also change their addresses when they restart."""
    # voters
    spares: int = 0
    """The number of nodes that start as observers, and may be added as voters."""
    change_voters_every: float | None = None
    """Mean time between attempts to add or remove a voter."""
    edit_every: float | None = None
    """Mean time between restarts of one node with other `voters` in its configuration."""
    repair_every: float | None = None
    """Mean time between restores and recoveries, of which some are made by mistake while a healthy majority runs."""

    keeps_files: bool = False
    """Whether the operator updates `voters` in the files when adding a voter, as `yakt example-config --join` does."""
    # bootstrap
    is_about_bootstrap: bool = False
    """Whether this is a run of `yakt.lab.sim.bootstrap`. The parameters below apply only to those."""
    formatting: Formatting | None = None
    """How `kafka-storage format` prepares the voters' disks. None: not at all, or with `--no-initial-controllers`."""
    standalone_node: int = 1
    """The one node that gets `--standalone`, if `formatting` is "standalone"."""
    wrong_files: float = 0.0
    """Probability that a node has wrong `voters` from the start."""
    remembering: tuple[int, ...] = ()
    """The nodes whose machines can record, outside the data directory, that they have had a log."""
    unmount_every: float | None = None
    """Mean time between reboots of some machines, whose disks are then missing for a while."""
    format_every: float | None = None
    """Mean time between losses of some disks, whose replacements are formatted as on the first day."""
    lose_first_leader: float = 0.0
    """Probability that this happens to a node just after it has bootstrapped a cluster."""

    def line(self) -> str:
        """All parameters that differ from their defaults, on one line."""
        pieces = [f"nodes={self.nodes}"]
        for field in attrs.fields(Parameters):
            value = getattr(self, field.name)
            if field.name != "nodes" and value != field.default:
                pieces.append(f"{field.name}={value:.4g}" if isinstance(value, float) else f"{field.name}={value}")
        return " ".join(pieces)


def draw(seed: int, nodes: int | None = None) -> Parameters:
    """The parameters of a seed; with `nodes`, only the number of voters differs."""
    if seed % BOOTSTRAP_EVERY == BOOTSTRAP_EVERY - 1:
        return draw_for_bootstrap(seed, nodes)
    return _draw_distances(seed, draw_for_one_site(seed, nodes))


def draw_for_bootstrap(seed: int, nodes: int | None = None) -> Parameters:
    """The parameters of a run about the bootstrap. Faults are frequent, and clients use few of the events."""
    random = Random(f"bootstrap {seed}")

    def every(low: float, high: float, probability: float = 0.4) -> float | None:
        return random.uniform(low, high) if random.random() < probability else None

    drawn = random.choice((3, 3, 3, 3, 3, 3, 5, 1))
    count = nodes or drawn
    formatting = random.choice(FORMATTINGS)
    grows = formatting in ("standalone", "all-standalone") and count > 1
    share_remembering = random.choice((0.0, 0.5, 1.0))
    flush = random.choice((0.0, 0.003, 0.02, 0.1))
    parameters = Parameters(
        nodes=count,
        is_about_bootstrap=True,
        formatting=formatting,
        kraft_version=int(formatting is not None or random.random() < 0.2),
        change_voters_every=every(0.1, 0.5, 0.8 if grows else 0.0),
        spares=random.choice((0, 0, 0, 1)),
        wrong_files=random.choice((0.0, 0.0, 0.3, 0.5)),
        unmount_every=every(0.5, 3.0),
        format_every=every(1.0, 5.0, 0.3),
        lose_first_leader=random.choice((0.0, 0.0, 0.7)),
        delay=random.choice((0.001, 0.005, 0.03)),
        spike=random.choice((0.0, 0.0, 0.03)),
        cut_every=every(0.1, 1.0),
        partition_every=every(0.2, 1.5),
        crash_every=every(0.3, 2.0),
        crash_handling=random.choice((0.0, 0.0, 0.05)),
        crash_leader=random.choice((0.0, 0.0, 0.5)),
        crash_between=random.choice((0.0, 0.0, 0.05)),
        crash_all_every=every(1.0, 4.0, 0.2),
        restart_max=random.choice((0.05, 0.3, 1.0)),
        pause_every=every(0.3, 2.0),
        pause_max=random.choice((0.3, 2.0)),
        flush=flush,
        sync=random.choice((0.0, flush / 4)),
        fetch_batches=random.choice((1, 50)),
        snapshot_every=random.choice((None, None, 3)),
        writers=1,
        readers=random.choice((0, 1)),
        think=0.2,
    )
    ids = range(1, count + 1)
    remembering = tuple(node for node in ids if random.random() < share_remembering)
    return attrs.evolve(parameters, remembering=remembering, standalone_node=random.choice(ids))


def _draw_distances(seed: int, parameters: Parameters) -> Parameters:
    random = Random(f"distances {seed}")
    if random.random() < 0.5:
        return parameters
    # At 0, pings still measure the delays that other faults cause.
    round_trip_max = random.choice((0.0, 0.02, 0.08, 0.08, 0.15, 0.3, 0.7))

    # Only the configured timeouts protect a node that does not measure.
    is_near_enough = round_trip_max <= parameters.election_timeout / 2
    has_earlier_release = is_near_enough and random.random() < 0.3
    ids = range(1, parameters.nodes + 1)
    return attrs.evolve(
        parameters,
        round_trip_max=round_trip_max,
        move_every=random.choice((None, 1.0, 5.0)),
        unmeasuring=tuple(node for node in ids if has_earlier_release and random.random() < 0.5),
    )


def draw_for_one_site(seed: int, nodes: int | None = None) -> Parameters:
    """The parameters of a seed, without long links."""
    # A separate generator: otherwise, any change to the simulator would change the parameters of each seed.
    random = Random(f"parameters {seed}")

    def maybe(low: float, high: float, probability: float = 0.5) -> float:
        value = random.uniform(low, high)
        return value if random.random() < probability else 0.0

    def every(low: float, high: float, probability: float = 0.5) -> float | None:
        return maybe(low, high, probability) or None

    drawn = random.choice(NODES)
    tcp = random.random() < 0.5
    has_short_timeouts = random.random() < 0.3
    parameters = Parameters(
        nodes=nodes or drawn,
        tcp=tcp,
        delay=random.choice((0.0003, 0.001, 0.005, 0.03)),
        spike=maybe(0.001, 0.05),
        loss=0.0 if tcp else maybe(0.0, 0.3),
        duplication=0.0 if tcp else maybe(0.0, 0.5),
        replay=0.0 if tcp else maybe(0.0, 0.1),
        cut_every=every(0.2, 5.0),
        partition_every=every(0.2, 4.0),
        flap=random.random() < 0.3,
        crash_every=every(0.3, 5.0),
        crash_handling=maybe(0.001, 0.02),
        crash_leader=maybe(0.1, 0.9),
        crash_between=maybe(0.001, 0.02),
        crash_all_every=every(2.0, 10.0, 0.25),
        restart_max=random.choice((0.05, 0.3, 2.0, 10.0)),
        pause_every=every(0.5, 5.0),
        pause_max=random.choice((0.2, 1.0, 5.0, 30.0)),
        stop_every=every(0.5, 6.0, 0.3),
        flush=random.choice((0.0, 0.0005, 0.003, 0.02)),
        slow_flush=maybe(0.01, 0.3),
        slow_flush_max=random.choice((0.1, 1.0, 5.0)),
        lose_unsynced=random.random() < 0.8,
        group_commit=random.random() < 0.5,
        clock_skew=maybe(0.05, 0.3),
        fetch_batches=random.choice((1, 1, 2, 50)),
        snapshot_every=random.choice((None, None, 3, 10, 30, 100)),
        snapshot_keep=random.choice((1, 2, 3)),
        chunk=random.choice((16, 100, 4096, 65536)),
        writers=random.choice((1, 2, 3, 6)),
        readers=random.choice((0, 1, 2)),
        think=random.choice((0.001, 0.01, 0.05)),
        request_timeout=random.choice((0.1, 0.5, 2.0)),
        core_only=random.random() < 0.5,
        election_timeout=0.05 if has_short_timeouts else 0.3,
        fetch_timeout=0.1 if has_short_timeouts else 0.6,
        kraft_version=int(random.random() < 0.4),
        wipe_every=every(0.3, 5.0, 0.3),
        load_max=maybe(0.05, 2.0, 0.3),
        writes_max=random.choice((1, 1, 3, 10, 40)),
        idle=maybe(0.01, 0.3, 0.3),
        lockstep=random.random() < 0.1,
    )
    parameters = attrs.evolve(
        parameters,
        sync=parameters.flush if random.random() < 0.5 else 0.0,
        hang_every=every(0.5, 5.0, 0.3),
        hang_max=random.choice((0.3, 1.0, 5.0)),
        roll_back_every=every(0.5, 3.0, 0.1),
        edit_every=every(0.5, 3.0, 0.15),
        repair_every=every(1.0, 5.0, 0.15),
        rot=maybe(0.05, 0.5, 0.2),
        ailment="hung-disk" if random.random() < 0.25 else None,
    )
    if parameters.edit_every is None and parameters.roll_back_every is None:
        parameters = attrs.evolve(parameters, keeps_files=seed % 2 == 0)
    if parameters.nodes == 1:
        # Nearly every event is a write here. To replay all of them at each start would take most of the time.
        every_records = max(parameters.snapshot_every or 100, 10)
        parameters = attrs.evolve(parameters, writes_max=min(parameters.writes_max, 3), snapshot_every=every_records)
    if parameters.writes_max > 3:
        # Snapshots keep the request ids of all these writes. In chunks of 16 bytes, one would take half a minute.
        parameters = attrs.evolve(parameters, chunk=max(parameters.chunk, 100))
    special = random.random()
    if special < 0.1:
        # A leader that is cut off appends many records that are never committed, while snapshots are frequent.
        return attrs.evolve(
            parameters,
            partition_every=0.3,
            snapshot_every=3,
            snapshot_keep=1,
            writers=6,
            writes_max=10,
            think=0.001,
            request_timeout=5.0,
        )
    if special < 0.16:
        # Number 8 has no request id. Frequent snapshots of so many records would take long, and so would small chunks.
        return attrs.evolve(parameters, large_write=random.choice((7, 8)), snapshot_every=100, chunk=65536)
    if special < 0.26:
        return attrs.evolve(parameters, **slow_links(random.choice((250_000.0, 250_000.0, 1_250_000.0))))
    if special < 0.32:
        slow = random.choice((0.0, 0.15, 0.3))
        return attrs.evolve(parameters, ailment="slow-syncs", sync=slow, flush=slow, **DEFAULT_TIMEOUTS)
    if special > 0.75:
        return attrs.evolve(
            parameters,
            spares=random.choice((1, 1, 2)),
            change_voters_every=random.choice((0.1, 0.5, 2.0)),
            wipe_every=random.choice((None, 0.5, 2.0)),
        )
    return parameters


def slow_links(bandwidth: float) -> Mapping[str, Any]:
    """The parameters for slow links. Twenty records fill a fetch, which takes over four seconds at 2 Mbit/s."""
    return {
        **DEFAULT_TIMEOUTS,
        "tcp": True,
        "loss": 0.0,
        "duplication": 0.0,
        "replay": 0.0,
        "bandwidth": bandwidth,
        "slow_link_every": 2.0,
        "ailment": "slow-link",
        "record_bytes": 50_000,
        "snapshot_bytes": 1_500_000,
        "fetch_batches": 50,
        "writes_max": 3,
    }
