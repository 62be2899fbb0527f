"""Commands with a request id: a repeated command gets its original answer, and is not applied again."""

import google_crc32c
import msgspec

from yakt.image.state import State
from yakt.metadata import errors
from yakt.metadata.answers import Pairs
from yakt.metadata.commands import SetScramCredential
from yakt.metadata.request import Origin
from yakt.metadata.rows import RememberedRequest
from yakt.metadata.scram_mechanisms import DEFAULT_MECHANISM


def command_crc(command: object) -> int:
    """CRC-32C of a command, used to detect a request id that is reused for a different command.

    The log keeps this number, so a command must always give the same one: it is made from the name of the command's
    class, and from its fields with their names. A password is left out, because whoever reads the log could otherwise
    test guesses against it. SCRAM SET without a mechanism has the number of the default mechanism, as in earlier
    releases.
    """
    if isinstance(command, SetScramCredential):
        command = msgspec.structs.replace(command, password="", mechanism=command.mechanism or DEFAULT_MECHANISM)
    checksum: int = google_crc32c.value(type(command).__name__.encode() + msgspec.msgpack.encode(command))
    return checksum


def find_first(state: State, origin: Origin, crc: int) -> RememberedRequest | None:
    """The user's request as it was answered before; None if it is new. Raises RefusedError (CONFLICT)."""
    known = state.requests.get((origin.principal, origin.client, origin.request))
    # stored by an earlier release, without a principal
    known = known or state.requests.get((None, origin.client, origin.request))
    if known is not None and known.crc != crc:
        raise errors.conflict(
            f"request id {origin.request} was already used for another command, at offset {known.offset}; "
            "use a new id for a new command",
            changed=known.offset,
        )
    return known


def remember(state: State, origin: Origin, crc: int, answer: Pairs, last_offset: int) -> None:
    """Keep the answer to a new request; `last_offset` is that of the operation's last record."""
    # Followers read the answer from the log, as JSON values: keep the same here.
    known = msgspec.json.decode(msgspec.json.encode(answer))
    row = RememberedRequest(origin.client, origin.request, crc, last_offset, known, principal=origin.principal)
    state.requests.put(row.key, row, last_offset)


def without_request(origin: Origin) -> Origin:
    """The origin for all but the last of the operations that one command is split into: only the last completes it."""
    return msgspec.structs.replace(origin, request="")
