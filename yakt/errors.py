"""YAKt's exceptions. There is one class for each way of handling an error. Pure."""

from collections.abc import Mapping, Sequence

from yakt.ids import NodeId


class YaktError(Exception):
    """Base class of all exceptions that YAKt raises deliberately."""


class ConfigError(YaktError):
    """The configuration is invalid. `problems` has one line for each fault: `<description> @ $.<path>`."""

    def __init__(self, problems: Sequence[str]) -> None:
        super().__init__("\n".join(problems))
        self.problems = tuple(problems)


class CodecError(YaktError):
    """Bytes could not be decoded, or a value could not be encoded. `position` is an index into the given bytes."""

    def __init__(self, message: str, position: int | None = None) -> None:
        super().__init__(message if position is None else f"{message} (byte {position})")
        self.reason = message
        self.position = position


class RemoteProtocolError(YaktError):
    """The other side of a connection violated the protocol. The connection must be closed; the node keeps running."""


class NotReachedError(YaktError):
    """No server received the command, so it was not applied."""


class StorageError(YaktError):
    """Reading or writing the data directory failed, or its contents are corrupt. The node must stop.

    `advice` follows `fault`. In it, `{setting}` stands for the setting or the option that names the directory.
    """

    def __init__(self, fault: str = "", advice: str = "") -> None:
        self.fault, self.advice = fault, advice
        super().__init__(self.in_words("node.data"))

    def in_words(self, setting: str) -> str:
        """The message for somebody who has named the directory with `setting`."""
        return self.fault + self.advice.format(setting=setting)


class DamagedDirectoryError(StorageError):
    """A node must not start with its data directory, because records or votes may be missing. Nothing was changed."""


class ReadError(StorageError):
    """A file could not be read, or is corrupt. Nothing was lost by trying, so only the request that needed it fails.

    A running node stops for this error only if it needs the bytes itself, as in replay.
    """


class ReplayError(YaktError):
    """Records do not fit the state that they are applied to.

    A leader never appends such records. A node that finds them in the committed log must stop.
    """


class HashMismatchError(ReplayError):
    """The state differs from the hash that a leader has stored. Either can be wrong, so nothing may be skipped."""


class ViolationError(YaktError):
    """The simulator found that an invariant does not hold. `check` is its name, such as `S3 VoteOnce`."""

    def __init__(self, check: str, message: str) -> None:
        super().__init__(f"{check}: {message}")
        self.check = check


class RefusedError(YaktError):
    """A client's request was refused.

    `code` is stable: an error code of the line protocol, or the name of one of Kafka's errors, whose number is
    `kafka`. `hint` says what to do; `retry` is true if the same request may succeed later; `maybe` is true if a write
    may have been applied nevertheless. `details` are additional `key=value` pairs of the reply, in order.
    """

    def __init__(
        self,
        code: str,
        message: str,
        *,
        kafka: int | None = None,
        hint: str | None = None,
        retry: bool = False,
        maybe: bool = False,
        details: Mapping[str, object] | None = None,
    ) -> None:
        super().__init__(message)
        self.code = code
        self.message = message
        self.kafka = kafka
        self.hint = hint
        self.retry = retry
        self.maybe = maybe
        self.details: Mapping[str, object] = details or {}

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.code}, {self.message!r})"


class NotLeaderError(RefusedError):
    """Only the leader can answer. `leader` is None if unknown; `address` is that node's listener for lines."""

    def __init__(self, leader: NodeId | None, address: str | None = None, message: str | None = None) -> None:
        super().__init__(
            "NOT_LEADER",
            message or (f"node {leader} leads" if leader is not None else "no leader is known"),
            retry=True,
            details={"leader": leader, "address": address},
        )
        self.leader = leader
        self.address = address
