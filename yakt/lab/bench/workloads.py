"""The commands that the benchmarks send. Each kind of work is a class whose `lines` generates as many new lines as
asked.

`CONFIG SET` stands for configuration, `TOPIC CREATE` for topics, `BROKER HEARTBEAT` and `PARTITION ISR` for what
running brokers send. This module opens no connection: what must exist before the first line is created through `ask`,
which sends one line and returns the last line of its reply.
"""

from collections.abc import Callable, Iterator
from typing import Protocol

Ask = Callable[[str], str]

VALUE = b"x" * 256
BROKERS = 12
ISR_PARTITIONS = 1200
"""More than there are lines in flight, so that two changes of the same partition are never under way together."""
SESSION_MS = 86_400_000


class Workload(Protocol):
    """One kind of work."""

    def lines(self, count: int) -> bytes:
        """The next `count` lines, each with its LF."""

    def cleanup(self) -> Iterator[bytes]:
        """Lines that delete whatever `lines` has created."""


class SetupError(Exception):
    """The cluster refused a command that prepares a workload."""


class ConfigSet:
    """Each line sets one config of 256 bytes on a new client-metrics resource."""

    def __init__(self, prefix: str) -> None:
        self._prefix = prefix.encode()
        self._made = 0

    def lines(self, count: int) -> bytes:
        first, prefix, value = self._made, self._prefix, VALUE
        self._made += count
        return b"".join(
            [b"CONFIG SET client-metrics/%s-%x metrics=%s\n" % (prefix, first + n, value) for n in range(count)]
        )

    def cleanup(self) -> Iterator[bytes]:
        return (b"CONFIG DELETE client-metrics/%s-%x metrics\n" % (self._prefix, n) for n in range(self._made))


class TopicCreate:
    """Each line creates a topic with three partitions of three replicas."""

    def __init__(self, prefix: str) -> None:
        self._prefix = prefix.encode()
        self._made = 0

    def lines(self, count: int) -> bytes:
        first, prefix = self._made, self._prefix
        self._made += count
        return b"".join(
            [b"TOPIC CREATE %s-%x partitions=3 replication=3\n" % (prefix, first + n) for n in range(count)]
        )

    def cleanup(self) -> Iterator[bytes]:
        return (b"TOPIC DELETE %s-%x\n" % (self._prefix, n) for n in range(self._made))


class Brokers:
    """Twelve live brokers in three racks, for topics to be placed on."""

    def __init__(self, first_id: int) -> None:
        self._first_id = first_id
        self.epochs: dict[int, int] = {}
        """Broker epochs by id."""

    def register(self, ask: Ask) -> None:
        """Raises SetupError, for example where an id is in use."""
        for n in range(BROKERS):
            options = f"host=bench{n} port=9092 rack=r{n % 3} session={SESSION_MS} alive=true"
            registered = setup(ask, f"BROKER REGISTER {self._first_id + n} {options}")
            self.epochs[self._first_id + n] = int(registered["epoch"])

    def cleanup(self) -> Iterator[bytes]:
        """Lines that unregister them."""
        return (b"BROKER UNREGISTER %d\n" % id_ for id_ in self.epochs)


class Heartbeat:
    """The brokers take turns sending heartbeats that report them alive and caught up, which changes nothing."""

    def __init__(self, epochs: dict[int, int]) -> None:
        last = max(epochs.values())
        self._lines = [b"BROKER HEARTBEAT %d epoch=%d at=%d\n" % (id_, epoch, last) for id_, epoch in epochs.items()]
        self._sent = 0

    def lines(self, count: int) -> bytes:
        first, lines = self._sent, self._lines
        self._sent += count
        return b"".join([lines[n % len(lines)] for n in range(first, first + count)])

    def cleanup(self) -> Iterator[bytes]:
        return iter(())


class PartitionIsr:
    """Partition after partition, the leader takes one replica out of the ISR, and in the next round back into it."""

    def __init__(self, ask: Ask, prefix: str, epochs: dict[int, int]) -> None:
        self._topic = f"{prefix}-isr"
        ids = list(epochs)
        replicas = [[ids[(n + step) % len(ids)] for step in range(3)] for n in range(ISR_PARTITIONS)]
        setup(ask, f"TOPIC CREATE {self._topic} assignment={replicas}".replace(", ", ","))
        self._changes: list[bytes] = []
        for is_whole in (False, True):
            for n, (leader, second, third) in enumerate(replicas):
                isr = f"{leader},{second},{third}" if is_whole else f"{leader},{second}"
                options = f"broker={leader} epoch={epochs[leader]} leader-epoch=0 isr=[{isr}]"
                self._changes.append(f"PARTITION ISR {self._topic}:{n} {options}\n".encode())
        self._sent = 0

    def lines(self, count: int) -> bytes:
        first, changes = self._sent, self._changes
        self._sent += count
        return b"".join([changes[n % len(changes)] for n in range(first, first + count)])

    def cleanup(self) -> Iterator[bytes]:
        yield f"TOPIC DELETE {self._topic}\n".encode()


def setup(ask: Ask, line: str) -> dict[str, str]:
    """Send a line that must succeed; the `key=value` pairs of its OK. Raises SetupError."""
    reply = ask(line)
    if not reply.startswith("OK"):
        raise SetupError(f"{line[:80]}: {reply}")
    return dict(word.split("=", 1) for word in reply.split() if "=" in word)
