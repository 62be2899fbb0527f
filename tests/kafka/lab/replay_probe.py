"""Asks a real broker how far it has applied the metadata log, through ReplayProbe.java.

The probe needs no login and no listener of the broker, and writes nothing to the log. So it works in every cluster.
"""

from collections.abc import Callable
from pathlib import Path

import attrs
import trio

from tests.kafka.lab.compiled import with_classes
from yakt.lab.dev.brokers import BrokerProcess

SOURCE = Path(__file__).with_name("ReplayProbe.java")
_MAIN = "kafka.Kafka"


@attrs.define(eq=False, kw_only=True)
class ProbedBroker(BrokerProcess):
    sockets: Path
    """The directory for the probe's socket, whose whole path may have only about 100 bytes."""
    does_disk_hang: Callable[[], bool] = lambda: False

    @classmethod
    def like(cls, broker: BrokerProcess, sockets: Path) -> "ProbedBroker":
        """A copy of a broker that has not been started."""
        fields = {field.alias: getattr(broker, field.name) for field in attrs.fields(BrokerProcess)}
        return cls(**fields, sockets=sockets)

    @property
    def can_catch_up(self) -> bool:
        return self.state == "serving" and not self.does_disk_hang()

    @property
    def _socket(self) -> Path:
        return self.sockets / f"{self.id}-{self.port}"  # A test may run two brokers with one id.

    def command(self):
        words = with_classes(list(super().command()), SOURCE)
        at = words.index(_MAIN)
        return [*words[:at], SOURCE.stem, str(self._socket), *words[at:]]

    async def applied_end_offset(self) -> int | None:
        """One past the last record that the broker has applied. None if the broker has ended or lacks the metric."""
        try:
            async with await trio.open_unix_socket(self._socket) as stream:
                answer = await stream.receive_some()
        except (OSError, trio.BrokenResourceError):
            return None
        return int(answer) + 1 if answer else None
