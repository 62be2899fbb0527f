"""Long, lossy and narrow links between the machines of `tests.bench.degraded.network`.

    with open_machine(11) as one, open_machine(12) as two, open_sites(["east", "west"], Link(80)) as sites:
        sites.place("east", one.host, BRIDGE_HOST)
        sites.place("west", two.host)
        with sites.cut("west"):
            ...

Each site is a bridge with a TAP device, and links.c relays the frames between those devices, because not every kernel
has netem. Since packets are delayed and dropped, and not bytes of a stream, TCP behaves as on a real link. Machines
keep their addresses, devices and firewalls. A host that is in no site reaches all others without delay.
"""

import fcntl
import itertools
import os
import struct
import subprocess
import tempfile
from collections.abc import Hashable, Iterable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import attrs
from attrs.validators import ge, gt, le, optional

from tests.bench.degraded import network

MAX_SITES = 35
_TUN = "/dev/net/tun"
_TUNSETIFF = 0x400454CA
_IFF_TAP = 0x0002
_IFF_NO_PI = 0x1000
_NO_SITE = 0
"""The number of the bridge of `run_isolated`, and of the hosts that have not been placed."""


def missing_requirement() -> str | None:
    """Why this computer cannot run servers on long links, or None if it can."""
    if problem := network.missing_requirement():
        return problem
    if not os.access(_TUN, os.R_OK | os.W_OK):
        return f"{_TUN} cannot be opened; load the module tun, or pass the device to the container"
    return None


@attrs.frozen
class Link:
    """The link between two sites, which all their machines share. Each direction has its own loss, rate and queue."""

    round_trip_ms: float = attrs.field(default=0, validator=ge(0))
    jitter_ms: float = attrs.field(default=0, validator=ge(0))
    """A round trip is up to this much shorter or longer. Packets stay in order."""
    loss: float = attrs.field(default=0, validator=[ge(0), le(1)])
    """The probability that a packet is dropped."""
    mbit_per_s: float | None = attrs.field(default=None, validator=optional(gt(0)))
    queue_ms: float = attrs.field(default=100, validator=ge(0))
    """A packet is dropped if it would have to wait longer than this for the rate limit."""


class Sites:
    """Each change takes effect at once, also on open connections. Packets that are on their way still arrive."""

    def __init__(self, names: Iterable[Hashable], relay: subprocess.Popen) -> None:
        self._numbers = {name: number for number, name in enumerate(names, start=1)}
        self._relay = relay
        self._links: dict[frozenset, Link] = {}
        self._cuts: list[set[frozenset]] = []

    def place(self, site: Hashable, *hosts: str) -> None:
        """Move hosts to a site. Each is the address of an open machine, or BRIDGE_HOST."""
        number = self._numbers[site]
        for host in hosts:
            last_byte = host.rpartition(".")[2]
            if host == network.BRIDGE_HOST:
                device = _NO_SITE  # The address belongs to that bridge itself.
            else:
                device = number
                network.run_ip(f"link set port{last_byte} master site{number}")
            self._tell("host", last_byte, device, number)

    def connect(self, site: Hashable, other: Hashable, link: Link) -> None:
        """Replace the link between two sites. A link that is cut stays cut."""
        pair = frozenset((site, other))
        self._links[pair] = link
        self._apply(pair)

    def connect_all(self, link: Link) -> None:
        for site, other in itertools.combinations(self._numbers, 2):
            self.connect(site, other, link)

    @contextmanager
    def cut(self, site: Hashable, *others: Hashable) -> Iterator[None]:
        """Silently drop all packets between a site and these others, by default all others. Cuts can overlap."""
        pairs = {frozenset((site, other)) for other in others or self._numbers if other != site}
        self._cuts.append(pairs)
        try:
            for pair in pairs:
                self._apply(pair)
            yield
        finally:
            self._cuts.remove(pairs)
            for pair in pairs:
                self._apply(pair)

    def bytes_sent(self, source: Hashable, destination: Hashable) -> int:
        """How much one direction of a link has carried so far, including headers."""
        return self._tell("sent", self._numbers[source], self._numbers[destination])

    def _apply(self, pair: frozenset) -> None:
        link = self._links[pair]
        loss = 1 if any(pair in cut for cut in self._cuts) else link.loss
        delay_s = link.round_trip_ms / 2 / 1000
        jitter_s = link.jitter_ms / 2 / 1000
        bytes_per_s = (link.mbit_per_s or 0) * 1e6 / 8
        for source, destination in itertools.permutations(self._numbers[site] for site in pair):
            self._tell("link", source, destination, delay_s, jitter_s, loss, bytes_per_s, link.queue_ms / 1000)

    def _tell(self, *words: object) -> int:
        print(*words, file=self._relay.stdin, flush=True)
        answer = self._relay.stdout.readline()
        if not answer:
            raise OSError(f"the relay between the sites has ended with status {self._relay.wait()}")
        return int(answer)


@contextmanager
def open_sites(names: Iterable[Hashable], link: Link) -> Iterator[Sites]:
    """Create empty sites, and join each pair by such a link. This works once within each `run_isolated`."""
    names = list(names)
    if len(names) > MAX_SITES:
        raise ValueError(f"at most {MAX_SITES} sites are possible, but {len(names)} were given")

    with ExitStack() as closing:
        devices = [_open_device(number, closing) for number in range(len(names) + 1)]
        sites = Sites(names, closing.enter_context(_start_relay(devices)))
        sites.connect_all(link)
        yield sites


def _open_device(number: int, closing: ExitStack) -> int:
    """The file descriptor of a new TAP device on the bridge of a site."""
    if number == _NO_SITE:
        bridge = "switch"
    else:
        bridge = f"site{number}"
        # With ARP, this bridge would answer for BRIDGE_HOST, whose packets would then bypass the links.
        network.run_ip(f"link add name {bridge} arp off up type bridge")

    device = os.open(_TUN, os.O_RDWR | os.O_NONBLOCK)
    closing.callback(os.close, device)
    name = f"uplink{number}"
    fcntl.ioctl(device, _TUNSETIFF, struct.pack("16sH22x", name.encode(), _IFF_TAP | _IFF_NO_PI))
    network.run_ip(
        f"link set {name} txqueuelen 10000 master {bridge} up",
        # Otherwise the bridge would still look for a machine behind this device after it has moved to this site.
        f"link set {name} type bridge_slave learning off",
    )
    return device


def _start_relay(devices: list[int]) -> subprocess.Popen:
    with tempfile.TemporaryDirectory() as directory:
        program = Path(directory, "links")
        subprocess.run(["cc", "-O1", "-o", program, Path(__file__).with_suffix(".c")], check=True)
        command = [program, *map(str, devices)]
        return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, pass_fds=devices)
