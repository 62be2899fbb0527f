"""The faults of a broker, and how they are caused."""

from collections.abc import Iterable
from enum import Enum

from tests.bench.degraded.network import BRIDGE_HOST, Machine
from tests.kafka.lab.hanging_disk import HangingDisk
from tests.kafka.lab.launcher import launch_with
from yakt.lab.dev.brokers import BrokerProcess
from yakt.lab.dev.processes import kill_all


class Fault(Enum):
    """The values are the headings in the table."""

    CUT_OFF = "cut off from the other brokers"
    LISTENER = "listener unreachable"
    DISK = "disk hangs, with the metadata log"
    DATA_DISK = "only the data disk hangs"
    METADATA_DISK = "only the metadata disk hangs"
    VANISHED = "machine vanishes"
    CRASH = "process crashes"


class FaultyBroker:
    """A broker on its own machine, with one disk for the metadata log and one for data. Create it before the start."""

    def __init__(self, broker: BrokerProcess, machine: Machine) -> None:
        self._machine = machine
        self._broker = broker
        self._port = broker.port
        broker.log_dirs = 2
        self._disk = HangingDisk.of_broker(broker)
        launch_with(broker, *machine.enter)
        broker.host = machine.host
        self._metadata, self._data = broker.data
        broker.more = {**broker.more, "metadata.log.dir": str(self._metadata), "log.dirs": str(self._data)}

    def degrade(self, fault: Fault, other_hosts: Iterable[str]) -> None:
        match fault:
            case Fault.CUT_OFF:
                others = ", ".join(other_hosts)
                self._machine.drop(f"ip saddr {{ {others} }}", f"ip daddr {{ {others} }}")
            case Fault.LISTENER:
                self._machine.drop(f"tcp dport {self._port}", f"tcp sport {self._port}")
            case Fault.DISK:
                self._disk.hang()
            case Fault.DATA_DISK:
                self._disk.hang(self._data)
            case Fault.METADATA_DISK:
                self._disk.hang(self._metadata)
            case Fault.CRASH:
                kill_all([self._broker])
            case Fault.VANISHED:
                self._machine.drop("iif eth0", "oif eth0")

    def cut_off_from_controllers(self, ports: Iterable[int]) -> None:
        """The clients share the controllers' host, and still reach the broker."""
        listed = ", ".join(map(str, ports))
        incoming = f"ip saddr {BRIDGE_HOST} tcp sport {{ {listed} }}"
        outgoing = f"ip daddr {BRIDGE_HOST} tcp dport {{ {listed} }}"
        self._machine.drop(incoming, outgoing)

    def heal(self) -> None:
        self._machine.heal()
        self._disk.heal()
