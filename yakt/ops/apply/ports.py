"""All that a rollout needs from the outside. The command has the real implementations, and the tests a model."""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Protocol, TypeVar

from yakt.errors import YaktError
from yakt.metadata.records import AccessControlEntryRecord
from yakt.ops.apply.facts import Found, Process, Quorum, StoredDefaults
from yakt.ops.apply.goal import Server
from yakt.ops.apply.plan import Switch
from yakt.ops.roll.retentions import Retentions
from yakt.ops.roll.roll_file import State

_T = TypeVar("_T")


class StoppedError(YaktError):
    """The run cannot go on. `server` is the one whose journal may tell why."""

    def __init__(self, message: str, server: Server | None = None) -> None:
        super().__init__(message)
        self.server = server


class ShorterRetentionError(StoppedError):
    """A broker has started with a loss that no plan has announced. The message has the whole remedy."""

    def __init__(self, message: str, brokers: Collection[Server] = ()) -> None:
        super().__init__(message)
        self.brokers = brokers
        """The brokers that were stopped just now."""


class NotYetError(YaktError):
    """The condition of a wait does not hold, or is unknown. The message says why."""


class Hosts(Protocol):
    """The hosts' root shells. Several servers are handled in parallel. Methods raise StoppedError."""

    def inspect(self, servers: Sequence[Server]) -> tuple[dict[Server, Found], dict[str, str]]:
        """What the hosts have of these servers, and why each other host could not tell."""

    def prepare(self, switches: Sequence[Switch]) -> None:
        """Do all that is slow or likely to fail, without changing a server."""

    def switch(self, servers: Sequence[Server]) -> None:
        """Carry out the prepared switches."""

    def process(self, server: Server) -> Process:
        """What systemd says now."""

    def retire(self, server: Server, *, stops_service: bool) -> None:
        """Delete the server's key, and perhaps disable and stop its service."""

    def hold(self, brokers: Sequence[Server]) -> dict[Server, str]:
        """Stop these services, and disable them until their next switch. Returns the failures, and raises nothing."""

    def start_inputs(self, broker: Server) -> str:
        """A text that changes with the files of the broker, of its service and of its software."""

    def create_reserves(self, servers: Sequence[Server]) -> None:
        """Give each volume of these servers its reserve file, if it has room for one."""


class Cluster(Protocol):
    """The administrator's requests. Methods raise NotYetError unless they say otherwise."""

    def quorum(self) -> Quorum:
        """The present voters and brokers."""

    def stored_defaults(self, broker_ids: Sequence[int]) -> StoredDefaults:
        """The stored configs of all brokers, and those of each of these."""

    def metadata_level(self) -> int:
        """The cluster's metadata.version."""

    def closed_ports(self, nodes: Sequence[Server]) -> dict[Server, str]:
        """The address and the error of each of these nodes whose line port takes no connection. Raises nothing."""

    def cluster_acls(self) -> list[AccessControlEntryRecord]:
        """The ACLs that apply to the cluster."""

    def conflicts(self, nodes: Sequence[Server]) -> dict[Server, str]:
        """What these nodes report about logs that contradict one another. Raises nothing."""

    def require_voter(self, node: Server) -> None:
        """`yakt health --voter`."""

    def require_keys(self, node: Server) -> None:
        """The node must have loaded the directory's certificate and CAs."""

    def try_old_key(self, broker: Server) -> None:
        """At the end of a rotation, raise StoppedError if the broker still accepts a key from the old CA."""

    def ensure_voter(self, node_id: int, *, votes: bool) -> None:
        """`yakt quorum ensure`."""

    def require_dispensable(self, broker: Server) -> None:
        """`yakt whatif down` must call the broker's stop safe."""


class Brokers(Protocol):
    """The administrator's requests to the brokers themselves."""

    def retentions(
        self, brokers: Sequence[Server], *, is_patient: bool
    ) -> tuple[dict[Server, Retentions], dict[Server, str]]:
        """The answers, and why each other broker has given none. Only a patient call waits long for a slow broker."""


class Judge(Protocol):
    """The rollout's check of restarted brokers. Raises StoppedError."""

    def __call__(self, brokers: Sequence[Server], *, are_back: bool) -> None:
        """Called repeatedly while these brokers start, and with `are_back` before they get their leaderships."""


class Roller(Protocol):
    """`yakt roll`, whose restart command is the prepared switch. Methods raise StoppedError."""

    def progress(self) -> Mapping[int, State]:
        """The brokers of an unfinished roll to the same files."""

    def roll(
        self,
        brokers: Sequence[Server],
        skipped_ids: Collection[int],
        expect: Callable[[Sequence[Server]], None],
        judge: Judge,
    ) -> None:
        """Restart these brokers, or resume doing so. `expect` is called before each round, and `judge` after it."""


class Progress(Protocol):
    """The user's terminal, and the clock."""

    def say(self, text: str) -> None:
        """Report a step."""

    def warn(self, text: str) -> None:
        """Report a problem that stops nothing."""

    def wait(self, what: str, attempt: Callable[[], _T], server: Server | None = None) -> _T:
        """Repeat an attempt while it raises NotYetError. Raises StoppedError at the timeout."""

    def poll(self, seconds: float, is_done: Callable[[], bool]) -> None:
        """Return when the condition holds, or after this long, however short the timeout is."""

    def watch(self, seconds: float, check: Callable[[], None]) -> None:
        """Repeat a check for this long, however short the timeout is. The check raises StoppedError."""
