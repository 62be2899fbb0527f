"""Makes histories, judges them, and shortens those that fail."""

import random
from collections import Counter
from itertools import pairwise
from typing import NamedTuple

from tests.controller.model.broker import ALL_FAULTS, FAULTS
from tests.controller.model.history import History, Setup, Step, ViolationError, parse_steps
from tests.controller.model.kafka_rules import KafkaController
from tests.controller.model.losses import find_losses
from tests.controller.model.single_faults import check_single_fault, is_single_fault
from tests.controller.model.world import World


class Result(NamedTuple):
    violation: str | None
    losses: Counter
    """The number of lost records, by `Loss` and acks."""
    events: Counter
    """What the history has covered."""


def judge(history, trace=None):
    """Run a history on YAKt's controller. A single fault under load is also compared with Kafka's rules."""
    world = World(history.setup, trace=trace)
    losses = Counter()
    events = Counter(steps=len(history.steps))
    try:
        world.run(history.steps)
        for ledger, referee in zip(world.ledgers, world.referees, strict=True):
            losses.update((loss, ack.acks) for loss, ack in find_losses(ledger, referee.elections))
            events["records"] += len(ledger.appended)
            events["elections"] += len(referee.elections)
            events["elections under the promise"] += sum(election.is_under_promise for election in referee.elections)
            events["partitions with new ids that needed the operator"] += referee.needed_operator
        if is_single_fault(history):
            check_single_fault(history, world)
    except ViolationError as violation:
        return Result(str(violation), losses, events)
    except Exception as error:
        error.add_note(f"in the history {history}")
        raise
    signs = {name for metadata in world.versions for names in metadata.signs.values() for name in names}
    events.update(f"histories with the sign {name}" for name in signs)
    events.update(_moves_covered(world))
    return Result(None, losses, events)


def _moves_covered(world):
    """Yield the kind of each move, replacement and cancellation that has changed a partition."""
    for before, after in pairwise(world.versions):
        if after.min_isr < min(before.min_isr, world.configured_min_isr):
            yield "falls of min ISR"
        for old, new in zip(before.rows, after.rows, strict=False):
            old_target = set(old.replicas) - set(old.removing)
            new_target = set(new.replicas) - set(new.removing)
            if old_target == new_target:
                continue
            if old.adding or old.removing:
                yield "moves replaced" if new.adding or new.removing else "moves cancelled or cut short"
            else:
                yield f"moves from {len(old_target)} to {len(new_target)} replicas"


def lost_on_kafka(history, trace=None):
    """Replay a history under Kafka's rules. Returns the number of lost records by acks."""
    world = World(history.setup, KafkaController, trace)
    world.run(history.steps)
    return sum((ledger.count_lost() for ledger in world.ledgers), Counter())


# --- random histories

THEMES = {
    "restarts": (
        "stop {a}", "stop {b}", "kill {a}", "power_off {a}", "power_off {a}, fence {a}", "kill {b}, fence {b}",
        "start {a}", "start {b}", "start {c}", "fence {c}", "min_isr {n}",
    ),
    "disks": (
        "stop {a}", "stop {b}", "power_off {a}, fence {a}", "stop {a}, new_id {a}", "stop {a}, wipe {a}", "wipe {b}",
        "new_id {b}", "start {a}", "fail_directory {a}", "delay {a}",
    ),
    "quick restarts": (
        "kill {a}, wipe {a}", "kill {a}, lose_disk {a}", "kill {a}, new_id {a}", "power_off {a}, start {a}",
        "kill {a}, fence {a}, register_late {a}, wipe {a}", "stop {a}, register_late {a}, lose_disk {a}",
        "kill {a}, failover, lose_disk {a}", "copy_id {a}", "stop {b}", "stop {b}, stop {c}", "start {b}", "fence {a}",
        "failover", "kill {a}, lose_disk {a}, late_heartbeat {a}", "kill {a}, wipe {a}, fence {a}, wait 4",
        "kill {a}, wipe {a}, fence {a}, cut {a}, wait 4, failover, reconnect {a}", "slow {a}, copy_id {a}, kill {b}",
    ),
    "catch-ups": (
        "stop {c}, stop {a}, slow {a}, start {a}", "stop {c}, stop {a}, demote {b}, slow {a}, start {a}", "start {c}",
        "slow {c}, start {c}", "demote {c}", "min_isr {n}", "stop {b}", "{fault} {b}, wait {s}",
        "failover, wait {s}",
    ),
    "demotions": (
        "demote {a}", "demote {b}", "demote_by_config {b}", "promote {a}", "elect", "failover", "fence {a}, fence {c}",
    ),
    "late metadata": (
        "stall {a}", "stall {a}, min_isr {n}, cut {b}, wait 44", "isolate {a}", "learn {a}", "min_isr {n}",
        "fence {a}", "stop {b}", "demote {a}",
    ),
    "missed rises": (
        "min_isr 1, stall {a}, min_isr {n}", "min_isr 1, stall {a}, min_isr 2, cut {b}, wait 44",
        "cut {b}, cut {c}, wait 44", "stop {c}", "failover", "learn {a}", "stop {a}", "demote {a}",
    ),
    "late requests": (
        "delay {a}, fence {b}, repair {b}", "stall {a}", "fence {a}", "slow {b}", "learn {a}", "fetch {b}", "write",
        "delay {a}, fence {b}, repair {b}, power_off {b}, fence {b}, cut {b}, start {b}", "send {a}, stop {a}",
        "delay {a}, fence {b}, repair {b}, cut {b}, fence {b}, retry {a}, wait 4", "deliver_copy {a}, fence {a}",
        "lose_response {a}",
    ),
    "signs": (
        "{fault} {a}", "{fault} {a}, wait {s}", "{fault} {b}, wait 16", "cut {a}, wait 56", "failover",
        "{fault} {a}, load {s}",
    ),
}  # fmt: skip
"""A history draws its steps from two themes, and gives the brokers the roles a, b and c, which change now and then.
With independent steps, those that interact would seldom meet.
"""
ALWAYS = ("wait {s}", "repair {a}", "repair {b}")
WAITS_S = (4, 4, 4, 12, 16, 24, 44, 72)

MOVES = (
    "move {r}", "move {r}", "move_last {r}", "cancel", "slow {d}, move {d}+{a}", "slow {d}, move {d}",
    "slow {d}, move {r}, move {q}, cancel", "trail {d}, move {r}", "trail {d}, move {d}, wait 4", "slow {d}, move {r}",
    "stop {d}, move {r}", "repair {d}", "start {d}", "{fault} {d}", "kill {d}, fence {d}", "stop {b}, wipe {b}",
    "kill {a}, fence {a}, wipe {a}", "stop {b}, stop {c}, move {r}", "failover", "stop {b}, move {d}+{b}+{c}",
    "stop {b}, slow {c}, move {a}+{c}+{d}", "stop {b}, trail {b}, start {b}", "delay {a}, move {r}, cancel",
    "kill {a}, fence {a}, enable_elr",
)  # fmt: skip
"""The theme of every history with reassignments. The role d starts without a replica, and r and q are drawn lists."""


def random_history(seed):
    """Every other history has reassignments."""
    chance = random.Random(seed)
    return _history_with_moves(chance) if seed % 2 else _history_without_moves(chance)


def _history_with_moves(chance):
    replicas = chance.randint(1, 3)
    setup = Setup(
        replicas=replicas,
        min_isr=chance.choice((1, 2, 2, 2, 2, 3)),
        partitions=chance.choice((1, 1, 1, 2)),
        elr=int(chance.random() < 0.75),
        unclean=int(chance.random() < 0.05),
        auto_demotion=int(chance.random() < 0.25),
        lag_s=chance.choice((10, 30, 30)),
        disks=chance.choice((1, 2)),
        report_pause_s=chance.choice((0, 10)),
        spare=2,
        inherits=int(chance.random() < 0.75),
    )
    theme = chance.choice(list(THEMES.values()))
    hurry = chance.choice((0, 0.1, 0.5))
    ids = setup.broker_ids
    roles = list(ids)
    steps = []
    for _ in range(chance.randint(3, 12)):
        if chance.random() < 0.25:
            chance.shuffle(roles)
        phrase = chance.choice(chance.choice((MOVES, ALWAYS + theme)))
        r, q = ("+".join(map(str, chance.sample(ids, chance.choice((1, 2, 3, 3))))) for _ in "rq")
        text = phrase.format(
            a=roles[0],
            b=roles[1],
            c=roles[2],
            d=roles[-1],
            r=r,
            q=q,
            n=chance.randint(1, 3),
            s=chance.choice(WAITS_S),
            fault=chance.choice(list(ALL_FAULTS)),
        )
        steps += [Step(step.name, step.number, chance.random() < hurry) for step in parse_steps(text)]

    # A copy that a move has deleted too early is missed only when another one is lost.
    if chance.randrange(2):
        steps += parse_steps("kill {0}!, fence {0}!, wipe {0}".format(chance.choice(ids)))
    return History(setup, tuple(steps))


def _history_without_moves(chance):
    replicas = chance.choice((2, 3, 3))
    auto_demotion = chance.randrange(2)
    setup = Setup(
        replicas=replicas,
        min_isr=chance.choice((1, 2, 2, replicas)),
        partitions=replicas if chance.random() < (0.25 if auto_demotion else 0.1) else 1,
        elr=int(chance.random() < 0.6),
        unclean=int(chance.random() < 0.1),
        auto_demotion=auto_demotion,
    )
    first, second = chance.choices(list(THEMES.values()), k=2)
    hurry = chance.choice((0, 0.1, 0.5))
    roles = list(setup.broker_ids)
    steps = []
    for phrase in chance.choices(ALWAYS + first + second, k=chance.randint(4, 11)):
        if chance.random() < 0.25:
            chance.shuffle(roles)
        text = phrase.format(
            a=roles[0],
            b=roles[1],
            c=roles[2 % replicas],
            n=chance.randint(1, replicas),
            s=chance.choice(WAITS_S),
            fault=chance.choice(list(FAULTS)),
        )
        steps += [Step(step.name, step.number, chance.random() < hurry) for step in parse_steps(text)]
    on_dropped = chance.randrange(2) if auto_demotion and setup.partitions == 3 else 0
    setup = setup._replace(on_dropped=on_dropped, lag_s=chance.choice((10, 30, 30)), disks=chance.choice((1, 2, 2)))
    setup = setup._replace(report_pause_s=chance.choice((0, 10, 10)))
    return History(setup, tuple(steps))


# --- all short histories

SHORT_SETUPS = (
    Setup(replicas=2, min_isr=2),
    Setup(replicas=2, min_isr=2, elr=1, auto_demotion=1),
    Setup(replicas=2, min_isr=1, elr=1),
    Setup(replicas=3, min_isr=2, elr=1, auto_demotion=1),
)
LARGE_STOPS = ("stop {0}", "power_off {0}!, fence {0}")
LARGE_STARTS = ("repair {0}!, start {0}", "slow {0}!, start {0}", "new_id {0}", "wipe {0}")
LARGE_FAULTS = (
    "demote {0}", "stall {0}", "block {0}, wait 16", "fail_directory {0}", "kill {0}!, lose_disk {0}",
)  # fmt: skip


def short_histories(length):
    """All sequences of up to `length` large steps, the shortest first."""
    for count in range(1, length + 1):
        for setup in SHORT_SETUPS:
            for texts in _sequences(setup, count, frozenset()):
                yield History(setup, parse_steps(",".join(texts)))


def _sequences(setup, count, stopped):
    if count == 0:
        yield ()
        return
    choices = [(text, stopped) for text in ("wait 72", "failover, wait 24", f"min_isr {3 - setup.min_isr}")]
    for one in setup.broker_ids:
        if one in stopped:
            choices += [(text.format(one), stopped - {one}) for text in LARGE_STARTS]
        else:
            choices += [(text.format(one), stopped | {one}) for text in LARGE_STOPS]
            choices += [(text.format(one), stopped) for text in LARGE_FAULTS]
    for text, then_stopped in choices:
        for rest in _sequences(setup, count - 1, then_stopped):
            yield (text, *rest)


# --- shortening


def shorten(history, is_wanted):
    """Simplify a history for as long as its `Result` is wanted."""
    while simpler := next((one for one in _simplifications(history) if is_wanted(judge(one))), None):
        history = simpler
    return history


def _simplifications(history):
    setup, steps = history
    for size in (4, 2, 1):
        for start in range(len(steps) - size + 1):
            yield History(setup, steps[:start] + steps[start + size :])
    optional = ("partitions", "unclean", "on_dropped", "auto_demotion", "elr", "lag_s", "disks", "report_pause_s")
    for name in (*optional, "inherits"):
        value = Setup._field_defaults[name]
        if getattr(setup, name) != value:
            yield History(setup._replace(**{name: value}), steps)
    for index, step in enumerate(steps):
        if step.is_hurried:
            yield History(setup, (*steps[:index], step._replace(is_hurried=False), *steps[index + 1 :]))
