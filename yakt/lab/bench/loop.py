"""`yakt bench loop`: how much Python a committed command costs, at the leader and at a follower.

Only CPU time counts, and the 10th percentile of many cycles is shown, so a busy machine changes little. The budget is
expressed in runs of a fixed piece of Python that is timed at the same time, so it holds on any machine.
"""

import gc
import json
import time
from collections.abc import Callable, Mapping, Sequence

import attrs
import msgspec

from yakt.console.exit_status import TROUBLE
from yakt.lab.bench.in_process import NODES, InProcessCluster
from yakt.lab.bench.load import Shape
from yakt.lab.bench.workloads import Ask, Brokers, ConfigSet, Heartbeat, PartitionIsr, TopicCreate, Workload
from yakt.server.memory import THRESHOLDS

SHAPES = (Shape(1, 1), Shape(16, 1), Shape(128, 1), Shape(8, 16), Shape(10, 100))
SECONDS = 1.0
CYCLES_MIN = 50
BUDGET: Mapping[tuple[str, str], float] = {
    ("CONFIG SET", "1x1"): 32,
    ("CONFIG SET", "10x100"): 3.7,
    ("BROKER HEARTBEAT", "1x1"): 13.5,
    ("BROKER HEARTBEAT", "10x100"): 1.45,
    ("TOPIC CREATE", "1x1"): 54,
    ("TOPIC CREATE", "10x100"): 22,
    ("PARTITION ISR", "1x1"): 41,
    ("PARTITION ISR", "10x100"): 9.4,
}
"""What a command may cost over all nodes, in runs of the reference: 1.5 times what it took when last measured."""


def _brokers(ask: Ask) -> Brokers:
    brokers = Brokers(first_id=101)
    brokers.register(ask)
    return brokers


def _topics(ask: Ask) -> Workload:
    _brokers(ask)
    return TopicCreate("bench")


WORKLOADS: Mapping[str, tuple[str, Callable[[Ask], Workload]]] = {
    "writes": ("CONFIG SET", lambda _ask: ConfigSet("bench")),
    "heartbeats": ("BROKER HEARTBEAT", lambda ask: Heartbeat(_brokers(ask).epochs)),
    "topics": ("TOPIC CREATE", _topics),
    "isr": ("PARTITION ISR", lambda ask: PartitionIsr(ask, "bench", _brokers(ask).epochs)),
}
"""For each value of `--only`: the command, and the function that prepares its workload."""


@attrs.frozen(kw_only=True)
class CommandCost:
    """µs of Python a command: the fast decile of all cycles. A cycle commits one command for each line in flight."""

    command: str
    shape: str
    cycles: int
    leader_us: float
    follower_us: float
    reference_us: float
    """The fast decile of what the reference took, run once after each cycle."""

    @property
    def all_us(self) -> float:
        """The cost summed over all nodes, in µs."""
        return self.leader_us + (NODES - 1) * self.follower_us

    @property
    def references(self) -> float:
        """The cost summed over all nodes, in runs of the reference code. This is nearly the same on every machine."""
        return self.all_us / self.reference_us


def measure(kind: str, shape: Shape, seconds: float = SECONDS) -> CommandCost:
    """Commit commands for that long, each cycle `shape.connections` x `shape.depth` of them."""
    command, prepare = WORKLOADS[kind]
    cluster = InProcessCluster()
    workload = prepare(cluster.ask)
    count = shape.connections * shape.depth
    leader_us: list[float] = []
    follower_us: list[float] = []
    reference: list[float] = []
    end = time.perf_counter() + seconds
    while len(leader_us) < CYCLES_MIN or time.perf_counter() < end:
        chunks = [workload.lines(shape.depth) for _ in range(shape.connections)]
        for node in cluster.nodes.values():
            node.spent_s = 0.0
        replies = cluster.commit(chunks)
        assert all(reply.startswith(b"OK") and b"\nERR" not in reply for reply in replies), replies[0]
        leader_us.append(cluster.leader.spent_s / count * 1e6)
        follower_us.append(sum(node.spent_s for node in cluster.followers) / len(cluster.followers) / count * 1e6)
        reference.append(reference_us())
    return CommandCost(
        command=command,
        shape=f"{shape.connections}x{shape.depth}",
        cycles=len(leader_us),
        leader_us=fast_decile(leader_us),
        follower_us=fast_decile(follower_us),
        reference_us=fast_decile(reference),
    )


def fast_decile(values: Sequence[float]) -> float:
    """The 10th percentile of the values."""
    return sorted(values)[len(values) // 10]


def reference_us() -> float:
    """How long this machine takes now for a fixed piece of Python, in µs."""
    _reference()  # the first run after other work takes up to twice as long, until the processor's caches have it
    began = time.thread_time()
    _reference()
    return (time.thread_time() - began) * 1e6


class _Link(msgspec.Struct, frozen=True, gc=False):
    key: int
    before: "_Link | None"

    def is_after(self, key: int) -> bool:
        return self.before is not None and self.before.key == key


def _reference() -> None:
    """Calls, branches, small objects and a dictionary, as in the code that is measured. It formats no text: in that,
    builds of Python differ much more than in YAKt's code."""
    found: dict[int, _Link] = {}
    for key in range(40):
        link = found[key] = _Link(key, found.get(key - 1))
        if key and not link.is_after(key - 1):
            raise AssertionError(link)


def over_budget(costs: Sequence[CommandCost]) -> list[str]:
    """A line for each cost that is higher than BUDGET allows."""
    lines = []
    for cost in costs:
        allowed = BUDGET.get((cost.command, cost.shape))
        if allowed is not None and cost.references > allowed:
            lines.append(f"{cost.command} at {cost.shape}: {cost.references:.1f} reference runs, {allowed:g} allowed")
    return lines


def run(kinds: Sequence[str], shapes: Sequence[Shape], seconds: float, *, check: bool, as_json: bool) -> int:
    """Measure and print; the exit status: with `check`, 5 when a command is over its budget."""
    gc.collect()
    gc.freeze()
    gc.set_threshold(*THRESHOLDS)
    costs = []
    if not as_json:
        print(f"{'':18}{'clients':>8}{'leader µs':>11}{'follower µs':>13}{'all nodes':>11}{'references':>12}")
    for kind in kinds:
        for shape in shapes:
            cost = measure(kind, shape, seconds)
            costs.append(cost)
            if not as_json:
                print(
                    f"{cost.command:18}{cost.shape:>8}{cost.leader_us:>11.2f}{cost.follower_us:>13.2f}"
                    f"{cost.all_us:>11.2f}{cost.references:>12.2f}",
                    flush=True,
                )
    over = over_budget(costs)
    if as_json:
        rows = [{**attrs.asdict(cost), "all_us": cost.all_us, "references": cost.references} for cost in costs]
        print(json.dumps({"costs": rows, "over_budget": over}))
    else:
        print(f"A reference is a fixed piece of Python that took {costs[-1].reference_us:.1f} µs here.")
        for line in over:
            print(f"over the budget: {line}")
    return TROUBLE if check and over else 0
