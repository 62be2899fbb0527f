"""Turns a seed into the steps of a run, and reads steps from a text. Pure.

A schedule is a series of *episodes*, in each of which several faults and one operation overlap. Faults at independent
random times would rarely meet at one server, and would hardly ever leave the cluster calm for long enough to judge it.
"""

import itertools
import math
import random
from collections.abc import Callable, Iterator, Sequence
from enum import StrEnum
from typing import NamedTuple

CONTROLLERS = (1, 2, 3)
BROKERS = (11, 12, 13, 14)
CLIENTS = 0
"""Stands for the machine of the clients among the ids of servers."""
ROLES = ("active", "standby", "other-standby")
"""These name controllers by their role at the start of a step."""
GROUPS = {
    "brokers": BROKERS,
    "controllers": CONTROLLERS,
    "clients": (CLIENTS,),
    "all": (CLIENTS, *CONTROLLERS, *BROKERS),
}
SITES = {"east": (1, 11, 14), "north": (2, 12), "west": (3, 13)}
"""The servers of each site, in a run with long links."""
CALM_S = 55
"""A lasting fault goes on for this long after the last other step of its episode. That outlasts a demotion."""


class Kind(StrEnum):
    """What a step does. tests/faults/README.md explains each kind."""

    KILL = "kill"
    PAUSE = "pause"
    RESTART = "restart"
    LOSE_TAIL = "lose-tail"
    LOSE_DISK = "lose-disk"
    HANG_DISK = "hang-disk"
    HANG_SYNCS = "hang-syncs"
    HANG_DATA_DISK = "hang-data-disk"
    CUT = "cut"
    CUT_INCOMING = "cut-incoming"
    BLOCK_PORT = "block-port"
    DELAY = "delay"
    CUT_SITE = "cut-site"
    POWER_OFF_SITE = "power-off-site"
    REASSIGN = "reassign"
    HAND_OVER = "hand-over"
    REMOVE_VOTER = "remove-voter"
    SNAPSHOT = "snapshot"
    DEMOTE = "demote"
    ROLL = "roll"


LINK_FAULTS = (Kind.CUT, Kind.CUT_INCOMING, Kind.BLOCK_PORT, Kind.DELAY)
SITE_FAULTS = (Kind.CUT_SITE, Kind.POWER_OFF_SITE)
ENDS_PROCESS = (Kind.KILL, Kind.RESTART, Kind.LOSE_TAIL, Kind.LOSE_DISK, Kind.POWER_OFF_SITE)
ONLY_YAKT = (Kind.HAND_OVER, Kind.REMOVE_VOTER, Kind.SNAPSHOT, Kind.DEMOTE, Kind.ROLL)
OPERATIONS = (Kind.REASSIGN, *ONLY_YAKT)
_FOR_BROKERS = (Kind.LOSE_TAIL, Kind.LOSE_DISK, Kind.HANG_DATA_DISK, Kind.REASSIGN, Kind.DEMOTE)
_FOR_CONTROLLERS = (Kind.HAND_OVER, Kind.REMOVE_VOTER, Kind.SNAPSHOT)
_BROKER_NAMES = tuple(map(str, BROKERS))
_CONTROLLER_NAMES = (*ROLES, *map(str, CONTROLLERS))


class Step(NamedTuple):
    """A fault or an operation. `peer` is the other end of a link."""

    start: float
    seconds: float
    kind: Kind
    target: str
    peer: str = ""

    @property
    def end(self) -> float:
        return self.start + self.seconds

    def __str__(self) -> str:
        return f"{self.start:g} {self.seconds:g} {self.kind} {self.target} {self.peer}".rstrip()


def site_of(server: int) -> str:
    return next(site for site, servers in SITES.items() if server in servers)


def victims(kind: Kind, target: int, peers: tuple[int, ...]) -> dict[int, tuple[int, ...]]:
    """The servers that a fault hits, each with the peers that it loses."""
    if kind not in SITE_FAULTS:
        return {target: peers}

    site = SITES[site_of(target)]
    if kind is Kind.CUT_SITE:
        return dict.fromkeys(site, tuple(peer for peer in GROUPS["all"] if peer not in site))
    return {server: tuple(peer for peer in GROUPS["all"] if peer != server) for server in site}


def latest_end(steps: Sequence[Step]) -> float:
    """When the steps are over, even if all those that stop a process have to take turns."""
    queue_end = 0.0
    for step in steps:
        if step.kind in (*ENDS_PROCESS, Kind.PAUSE, Kind.ROLL):
            queue_end = max(queue_end, step.start) + step.seconds
    return max(queue_end, *(step.end for step in steps))


def parse_steps(text: str) -> list[Step]:
    """Read steps as `str` writes them, one in each line. Raises ValueError."""
    steps = []
    for number, line in enumerate(text.splitlines(), 1):
        if words := line.partition("#")[0].split():
            try:
                steps.append(_parse_step(words))
            except ValueError as error:
                raise ValueError(f"line {number}, {line!r}: {error}") from None
    if not steps:
        raise ValueError("there is no step; write one in each line, such as: 5 20 pause active")
    return sorted(steps)


def _parse_step(words: list[str]) -> Step:
    if len(words) not in (4, 5) or not all(0 <= float(word) < math.inf for word in words[:2]):
        raise ValueError("write START SECONDS KIND TARGET, and then PEER for a link")
    _require("the kind", words[2], list(Kind))
    step = Step(float(words[0]), float(words[1]), Kind(words[2]), *words[3:])
    brokers = () if step.kind in _FOR_CONTROLLERS else _BROKER_NAMES
    controllers = () if step.kind in _FOR_BROKERS else _CONTROLLER_NAMES
    _require("the target", step.target, (*brokers, *controllers))
    if step.kind in LINK_FAULTS:
        _require("the peer", step.peer, [one for one in (*GROUPS, *brokers, *controllers) if one != step.target])
    elif step.peer:
        raise ValueError(f"{step.kind} takes no peer")
    return step


def _require(what: str, word: str, choices: Sequence[str]) -> None:
    if word not in choices:
        raise ValueError(f"{what} must be one of {', '.join(choices)}")


def random_steps(seed: int, seconds: float, has_sites: bool = False) -> list[Step]:
    """The steps of a seed. A longer run begins with the steps of a shorter one."""
    episodes = _Episodes(random.Random(seed))
    kinds = episodes.kinds_with_sites() if has_sites else episodes.kinds
    steps: list[Step] = []
    start = 5.0
    while start < seconds:
        faults = next(kinds)()
        steps += [step._replace(start=start + step.start) for step in (*faults, episodes.operation())]
        start += max(step.end for step in faults) + episodes.between(10, 20)
    begun = [step for step in steps if step.start < seconds]
    return sorted(step._replace(seconds=min(step.seconds, seconds - step.start)) for step in begun)


_OPERATION_START_MAX_S = 25
_STOPS = ("kill", "pause", "restart")
_DEGRADATIONS = ("block-port all", "block-port all", "hang-disk", "hang-disk", "hang-data-disk", "cut brokers")
_BROKER_FAULTS = (
    *_STOPS,
    *("hang-disk", "cut all", "cut controllers", "cut broker", "cut-incoming all", "cut-incoming active"),
    *("block-port brokers", "block-port controllers", "delay active", "delay clients", "delay brokers"),
)
_CONTROLLER_FAULTS = (
    *_STOPS,
    *("hang-disk", "hang-syncs", "hang-syncs", "cut all", "cut controllers", "cut other-standby"),
    *("cut-incoming controllers", "block-port controllers", "block-port brokers", "delay controllers"),
)


class _Episodes:
    """Draws from shuffled decks, so that every kind has its turn before one is repeated. Times count from 0."""

    def __init__(self, rng: random.Random) -> None:
        self._rng = rng
        self.between = rng.randint
        self.kinds = self._deck([self.lasting, self.lasting, self.storm, self.cascade, self.loss, self.machine])
        self._lasting = self._deck([*_DEGRADATIONS, "cut controllers", "cut all"])
        self._of_brokers = self._deck(_BROKER_FAULTS)
        self._of_controllers = self._deck(_CONTROLLER_FAULTS)
        self._losses = self._deck(["lose-tail", "lose-disk"])
        self._of_sites = self._deck(SITE_FAULTS)
        self._lost_sites = self._deck(["active", "active", "standby"])
        self._operations = self._deck([Kind.REASSIGN, *OPERATIONS])

    def kinds_with_sites(self) -> Iterator[Callable[[], list[Step]]]:
        """The first episode and every third one after it lose a site."""
        while True:
            yield self.site
            yield from itertools.islice(self.kinds, 2)

    def site(self) -> list[Step]:
        """A whole site is lost. No other fault overlaps, so nothing excuses an outage or a fencing in the others."""
        return [self._step(0, _OPERATION_START_MAX_S + CALM_S, next(self._of_sites), next(self._lost_sites))]

    def lasting(self) -> list[Step]:
        """A broker has a long fault. A controller fails too, and a second event hits that broker or the others."""
        broker, *others = self._brokers()
        at_controller = self._step(self.between(0, 8), self.between(25, 60), next(self._of_controllers), "active")
        start = self.between(10, 30)
        stop = self._rng.choice(_STOPS)
        targets = self._rng.choice([[broker], [broker], others[:1], others[:2]])
        second = [self._step(start, self.between(1, 14), stop, target) for target in targets]
        seconds = max(step.end for step in second) + CALM_S
        return [self._step(0, seconds, next(self._lasting), broker), at_controller, *second]

    def storm(self) -> list[Step]:
        """Many short faults, which can take the majority of the controllers."""
        faults = [(next(self._of_brokers), self._brokers()[0]) for _ in range(5)]
        faults += [(next(self._of_controllers), role) for role in ("active", "active", "standby")]
        return [self._step(self.between(0, 25), self.between(2, 20), *fault) for fault in faults]

    def cascade(self) -> list[Step]:
        """All replicas of some partitions fail in turn, and the one that lacks most records returns first."""
        first, *later, _ = self._brokers()
        stops = [self._step(self.between(15, 20), 25, self._rng.choice(["kill", "pause"]), one) for one in later]
        return [self._step(0, 22, "cut all", first), *stops, self._at_a_controller(25)]

    def loss(self) -> list[Step]:
        """A broker loses records. No other one crashes, because the protocol survives only one such shutdown."""
        victim, *others = self._brokers()
        paused = others[: self.between(0, 2)]
        pauses = [self._step(self.between(0, 8), self.between(10, 20), "pause", one) for one in paused]
        loss = self._step(self.between(0, 12), self.between(1, 12), next(self._losses), victim)
        return [loss, *pauses, self._at_a_controller(0)]

    def machine(self) -> list[Step]:
        """A broker and the active controller fail together, as on one machine."""
        fault = self._rng.choice(["kill", "pause", "cut all", "hang-disk"])
        seconds = self._rng.choice([15, 30, CALM_S])
        return [self._step(0, seconds, fault, target) for target in (self._brokers()[0], "active")]

    def operation(self) -> Step:
        kind = next(self._operations)
        target = self._rng.choice(ROLES if kind in _FOR_CONTROLLERS else _BROKER_NAMES)
        seconds = {Kind.ROLL: 120, Kind.DEMOTE: 40, Kind.REMOVE_VOTER: 10}.get(kind, 0)
        start = self.between(0, _OPERATION_START_MAX_S)
        return Step(start, seconds, kind, "standby" if kind is Kind.HAND_OVER else target)

    def _at_a_controller(self, earliest: int) -> Step:
        role = self._rng.choice(["active", "active", "standby"])
        return self._step(earliest + self.between(0, 10), self.between(5, 20), next(self._of_controllers), role)

    def _step(self, start: float, seconds: float, fault: str, target: str) -> Step:
        kind, _, peer = fault.partition(" ")
        if peer == "broker":
            peer = next(one for one in self._brokers() if one != target)
        return Step(start, seconds, Kind(kind), target, peer)

    def _brokers(self) -> list[str]:
        return self._rng.sample(_BROKER_NAMES, len(BROKERS))

    def _deck(self, cards: Sequence) -> Iterator:
        return itertools.chain.from_iterable(self._rng.sample(cards, len(cards)) for _ in itertools.count())
