"""Draws the parameters of a run from its seed.

A run with every kind of fault at once hides the bugs that only show when other things go well, so each kind is off in
most of the seeds (Groce et al., "Swarm Testing", 2012). The last digit of a seed selects the kind of run:

- **Failovers.** Leaders follow one another quickly while clients write and read. No disk is lost, so every check stays
  in force. Most of the classic bugs of Raft need this, and little else.
- **The bootstrap**, with wrong files, formatted disks and missing mounts (`yakt.lab.sim.bootstrap`).
- **Mixed faults** of all other kinds, including lost disks, restores and long links.

Each function has a random generator of its own. Otherwise, a new parameter would change all others of each seed, and
the tests of rare orders of events would no longer reach them.
"""

from collections.abc import Mapping
from random import Random
from typing import Any, get_args

import attrs

from yakt.lab.sim.parameters import Formatting, Parameters, Strike

FAILOVER_DIGITS = (0, 3, 6)
BOOTSTRAP_DIGITS = (4, 9)
NODES = (3, 3, 3, 5, 5, 1)
"""The number of voters in a run with mixed faults is drawn from these."""
DEFAULT_TIMEOUTS: Mapping[str, Any] = {"election_timeout": 0.3, "fetch_timeout": 0.6}
FORMATTINGS: tuple[Formatting | None, ...] = (None, None, "standalone", "all-standalone", "initial-controllers")
STRIKES: tuple[Strike, ...] = get_args(Strike)
RELENTLESS_SHARE = 0.1
"""The share of the runs with mixed faults in which these start before the bootstrap, and take no breaks."""


def draw(seed: int, nodes: int | None = None) -> Parameters:
    """The parameters of a seed; with `nodes`, only the number of voters differs."""
    if seed % 10 in FAILOVER_DIGITS:
        # These keep young clocks. Old ones reorder the events, and only a few known seeds reach some classic bugs.
        return draw_for_failovers(seed, nodes)

    if seed % 10 in BOOTSTRAP_DIGITS:
        drawn = draw_for_bootstrap(seed, nodes)
    else:
        drawn = _keep_writes_flowing(seed, draw_mixed_faults(seed, nodes))
    return attrs.evolve(drawn, has_long_uptime=seed % 3 == 0)


def draw_for_failovers(seed: int, nodes: int | None = None) -> Parameters:
    """The parameters of a run in which leaders follow one another quickly."""
    random = Random(f"failovers {seed}")
    drawn = random.choice((3, 3, 3, 5, 5))
    tcp = random.random() < 0.4
    # With messages this slow, timers end while messages are under way, and a leader's time needs few events.
    delay = random.choice((0.005, 0.02, 0.04))
    changes_voters = random.random() < 0.4
    return Parameters(
        nodes=nodes or drawn,
        strikes=_draw_strikes(random),
        # A leader changes the voters only after its first commit and a roll call.
        tenure_commits=random.choice((6, 20) if changes_voters else (1, 3, 10)),
        ambush=random.choice((0.3, 0.6) if changes_voters else (0.0, 0.1, 0.4)),
        lasting_partitions=random.choice((0.0, 0.15, 0.4)),
        stall_events=1000,
        crash_between=random.choice((0.0, 0.0, 0.01)),
        restart_max=random.choice((0.01, 0.3, 1.0)),
        pause_max=2.0,
        partition_every=random.choice((None, None, 1.0)),
        tcp=tcp,
        delay=delay,
        jitter=1.9,
        spike=random.choice((0.0, 0.0, 0.02)),
        loss=0.0 if tcp else random.choice((0.0, 0.0, 0.05)),
        duplication=0.0 if tcp else random.choice((0.0, 0.1)),
        replay=0.0 if tcp else random.choice((0.0, 0.1)),
        replay_timeouts=5.0,
        flush=delay * random.choice((0.0, 0.3, 2.0)),
        group_commit=random.random() < 0.5,
        fetch_batches=random.choice((1, 2, 50)),
        snapshot_every=random.choice((None, None, 3, 10)),
        snapshot_keep=random.choice((1, 2)),
        chunk=random.choice((100, 4096)),
        rot=random.choice((0.0, 0.0, 0.3)),
        load_max=random.choice((0.0, 0.0, 0.3)),
        writers=random.choice((2, 4)),
        writes_max=random.choice((1, 3)),
        readers=random.choice((0, 2, 4)),
        think=delay,
        request_timeout=random.choice((0.2, 1.0)),
        backoff_max=0.1,
        has_idle_trials=True,
        waits_for_commits=True,
        core_only=random.random() < 0.6,
        kraft_version=int(random.random() < 0.4),
        spares=random.choice((1, 2)) if changes_voters else 0,
        change_voters_every=4 * delay if changes_voters else None,
    )


def _draw_strikes(random: Random) -> tuple[Strike, ...]:
    """Return about half of the kinds. Isolation is always among them, since it makes the logs diverge most."""
    return tuple(strike for strike in STRIKES if strike == "isolate" or random.random() < 0.5)


def _keep_writes_flowing(seed: int, parameters: Parameters) -> Parameters:
    """Make a run with mixed faults spend its events on a cluster that has data to lose."""
    random = Random(f"flow {seed}")
    backoff_max = parameters.election_timeout / 3
    parameters = attrs.evolve(parameters, backoff_max=backoff_max, has_idle_trials=True, waits_for_commits=True)
    if random.random() < RELENTLESS_SHARE:
        return parameters
    parameters = attrs.evolve(parameters, stall_events=600)
    if random.random() < 0.5:
        return parameters
    tenure_commits = random.choice((10, 30))
    ambush = random.choice((0.0, 0.1))
    return attrs.evolve(parameters, strikes=_draw_strikes(random), tenure_commits=tenure_commits, ambush=ambush)


def draw_mixed_faults(seed: int, nodes: int | None = None) -> Parameters:
    """The parameters of a run with mixed faults, which hit random nodes at random times from the start on."""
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
    """The same as `draw_mixed_faults`, but without long links."""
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
