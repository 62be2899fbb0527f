"""A history as a value, and as one line of text that can be replayed."""

from typing import NamedTuple


class ViolationError(Exception):
    """The history has broken a rule. The message is the same for all histories that break this rule."""


class Setup(NamedTuple):
    """A cluster with one topic. Broker 11 leads the first partition."""

    replicas: int = 3
    min_isr: int = 2
    partitions: int = 1
    elr: int = 0
    unclean: int = 0
    auto_demotion: int = 0
    on_dropped: int = 0
    """Whether `demote_brokers_on` also has `dropped`. That sign needs three partitions."""
    preferred_interval_s: int = 20
    lag_s: int = 30
    """The brokers' replica.lag.time.max.ms."""
    disks: int = 2
    """The number of log directories of each broker: 1 or 2."""
    report_pause_s: int = 10
    """How long a broker sends no report of directories after a refused one. Kafka's pause grows from 0.1 s to 10 s."""
    spare: int = 0
    """The number of brokers that have no replica at first. The others have one of each partition."""
    inherits: int = 0
    """Whether min ISR is the cluster's default, as opposed to a config of the topic."""

    @property
    def broker_ids(self):
        return tuple(range(11, 11 + self.replicas + self.spare))

    @property
    def assignment(self):
        ids = self.broker_ids[: self.replicas]
        return tuple(ids[first:] + ids[:first] for first in range(self.partitions))

    @property
    def enabled_signs(self):
        signs = ["stalled", "unreachable"]
        if self.on_dropped:
            signs.append("dropped")
        return frozenset(signs if self.auto_demotion else ())


class Step(NamedTuple):
    """A `Fault` or a step of `World`, with a broker's id, another number, or a move's replicas, such as `12+13`.

    After a step, the brokers exchange all that they can, and each leader takes a record. After a *hurried* step, which
    is written with "!", the next step follows before any broker has reacted.
    """

    name: str
    number: int | tuple | None = None
    is_hurried: bool = False

    def __str__(self):
        number = "+".join(map(str, self.number)) if isinstance(self.number, tuple) else self.number
        text = self.name if number is None else f"{self.name} {number}"
        return text + "!" if self.is_hurried else text


class History(NamedTuple):
    setup: Setup
    steps: tuple[Step, ...]

    def __str__(self):
        given = [(name, value) for name, value in self.setup._asdict().items() if value != Setup._field_defaults[name]]
        settings = " ".join(
            f"{name}={value}" for name, value in dict([("replicas", self.setup.replicas), *given]).items()
        )
        return f"{settings}: {', '.join(map(str, self.steps))}"


def parse_steps(text):
    steps = []
    for part in filter(None, map(str.strip, text.split(","))):
        name, _, number = part.removesuffix("!").partition(" ")
        steps.append(Step(name, _parse_number(name, number), part.endswith("!")))
    return tuple(steps)


def _parse_number(name, text):
    if not text:
        return None
    return tuple(map(int, text.split("+"))) if name.startswith("move") else int(text)


def parse_history(text):
    settings, steps = text.split(":")
    pairs = (word.split("=") for word in settings.split())
    return History(Setup(**{name: int(value) for name, value in pairs}), parse_steps(steps))
