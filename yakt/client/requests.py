"""Turns a call such as `ask("TOPIC CREATE", "orders", partitions=6)` into a line of the protocol. Pure."""

import math
from collections.abc import Callable, Mapping, Sequence

import msgspec

from yakt.client.replies import Result
from yakt.errors import RefusedError
from yakt.line.arguments import parse_integer
from yakt.line.common_options import option_of
from yakt.line.declarations import COMMANDS
from yakt.line.grammar import unknown_command
from yakt.line.registry import CommandSpec
from yakt.line.requests import Argument, format_line, looks_like_option
from yakt.line.words import SplitError, split
from yakt.metadata.commands import DeleteAcls, DeleteScramCredentials, SetScramCredential
from yakt.metadata.properties import CHANGING, commands_that
from yakt.metadata.queries import EnsureVoter, ReplaceVoter

TIMEOUT_S = 10.0
"""How long a client repeats a request, or looks for a node that serves a watch, unless it is told otherwise."""
ANSWER_MARGIN_S = 1.0
ANSWER_S = 5.0 + ANSWER_MARGIN_S
"""A node answers within the command's `timeout=`, which is five seconds unless it is given."""


LOGIN_S = 10.0
"""A node answers within this time whether a password is right; a wrong one takes longer."""
_WITH_SEVERAL_CHANGES = commands_that(lambda properties: properties.may_split) | {ReplaceVoter, EnsureVoter}


class ClientRequest(msgspec.Struct, frozen=True):
    """A line to send.

    `is_write`: it may change something. `is_for_leader`: the leader carries it out, so it is best sent there.
    `is_repeatable`: sending it twice does no harm.
    """

    line: str
    is_write: bool
    is_for_leader: bool
    is_repeatable: bool
    answer_s: float
    """A node that stays silent for longer than this is considered hung."""
    grace_s: float = 0.0
    """How long the answer is awaited beyond a client's default timeout, so that a long command has a known outcome."""
    waits_s: float = 0.0
    """How long the caller has told the node to wait, with `wait=`, or with a `timeout=` above the node's default."""
    has_several_changes: bool = False
    """Whether an attempt can apply only the first changes. The request id does not tell the next attempt of those."""

    def time_limits(self, of_call_s: float | None, of_client_s: float | None) -> tuple[float, float]:
        """Return the seconds in which attempts may start, and how much longer the last attempt may take.

        The arguments are the timeouts that were given to the call and to the client. The first is never exceeded.
        """
        if of_call_s is not None:
            return of_call_s, 0.0
        limit_s = choose_timeout(None, of_client_s) + self.waits_s
        grace_s = self.grace_s if of_client_s is None else 0.0
        return limit_s, grace_s + self.waits_s  # A long poll that was cut off starts again, with its full wait.

    def for_later_page(self, line: str) -> "ClientRequest":
        """The request for another page. Only reads have pages, so even that of a typed line can be repeated."""
        return msgspec.structs.replace(self, line=line, is_write=False, is_repeatable=True)


def choose_timeout(of_call_s: float | None, of_client_s: float | None) -> float:
    """Return the timeout that was given to a call, otherwise that of its client, otherwise the default."""
    if of_call_s is not None:
        return of_call_s
    return TIMEOUT_S if of_client_s is None else of_client_s


def command_request(
    command: str, words: Sequence[Argument], keys: Mapping[str, Argument], make_id: Callable[[], str]
) -> ClientRequest:
    """The request for a command of the protocol; a write without `request=` gets an id made by `make_id`.

    Raises RefusedError: UNKNOWN_COMMAND, or BAD_ARGUMENT for a key that no line can have.
    """
    spec = find_command(command)
    keys = dict(keys)
    is_write = spec.command in CHANGING and keys.get("check") not in (True, "true")
    if is_write and option_of(spec, "request") is not None and keys.get("request") is None:
        keys["request"] = make_id()
    is_for_leader = spec.kind == "write" and keys.get("forward") is None
    answer_s, waits_s = _node_times(spec, keys)
    return ClientRequest(
        format_command(spec, words, keys),
        is_write=is_write,
        is_for_leader=is_for_leader,
        is_repeatable=True,
        answer_s=answer_s,
        grace_s=spec.works_ms / 1000,
        waits_s=waits_s,
        has_several_changes=spec.command in _WITH_SEVERAL_CHANGES,
    )


def _node_times(spec: CommandSpec, keys: Mapping[str, Argument]) -> tuple[float, float]:
    """Return `answer_s` and `waits_s` of a request. Without `timeout=`, what the command is told to wait adds to the
    node's default.
    """

    def given_ms(key: str) -> int | None:
        return parse_integer(str(keys.get(key, keys.get(f"{key}_"))))

    if (timeout_ms := given_ms("timeout")) is not None:
        answer_s = timeout_ms / 1000 + ANSWER_MARGIN_S
        return answer_s, max(answer_s - ANSWER_S, 0.0)
    waits_ms = sum(max(given_ms(option.key) or 0, 0) for option in spec.options if option.waits)
    return ANSWER_S + (waits_ms + spec.works_ms) / 1000, waits_ms / 1000


def check_list(command: str) -> None:
    """Raise ValueError if the command has a `next=` that is not continued with `after=`, or has no rows to read."""
    spec = find_command(command)
    if not spec.rows or spec.kind == "write" or (not spec.paged and (spec.option("from") or "next" in spec.reply)):
        raise ValueError(f"{spec.name} is not a list: send it with ask(); nothing was sent")


def typed_request(line: str) -> ClientRequest:
    """The request for a line as a person types it, which is sent as it is. Raises ValueError for more than one line."""
    if "\n" in line or "\r" in line.removesuffix("\r"):
        raise ValueError(f"more than one line: {line!r}")
    request = ClientRequest(line, is_write=True, is_for_leader=False, is_repeatable=False, answer_s=math.inf)
    try:
        parts = split(line.removesuffix("\r"))
    except SplitError:  # The node says what is wrong with the line.
        return request
    spec = spec_of_words(parts.words)
    if spec is None:
        return request
    _, waits_s = _node_times(spec, parts.pairs)
    return msgspec.structs.replace(request, grace_s=spec.works_ms / 1000, waits_s=waits_s)


def spec_of_words(words: Sequence[Argument]) -> CommandSpec | None:
    """The declaration of the command that a line with these words starts with."""
    return COMMANDS.find(tuple(str(word).upper() for word in words[:2]))


def hello_line(name: str, form: str = "json") -> str:
    """Return the HELLO line, with the client's name, if any, and its reply format."""
    return format_line("HELLO", [1], [("client", name), ("format", form)] if name else [("format", form)])


def check_login(result: Result) -> None:
    """Check the reply to AUTH. Raises RefusedError, or ConnectionRefusedError if another server may well accept it."""
    if isinstance(result, RefusedError):
        if result.retry:
            raise ConnectionRefusedError(str(result))
        raise result


def find_command(name: str) -> CommandSpec:
    """The declaration of a command, by its name in any case. Raises RefusedError UNKNOWN_COMMAND."""
    words = tuple(name.upper().split())
    spec = COMMANDS.find(words) if words else None
    if spec is not None and spec.words == words:
        return spec
    if spec is not None:
        raise _arguments_in_name(spec)
    refused = unknown_command(words[:2])
    meant = refused.details.get("did-you-mean")
    if meant is None:
        raise refused
    raise RefusedError(
        refused.code, f"{refused.message}; did you mean {meant}?", hint=refused.hint, details=refused.details
    )


def _arguments_in_name(spec: CommandSpec) -> RefusedError:
    """The refusal of a whole line given as a command's name. The line may have a password, so it is not repeated."""
    message = (
        f'only the name of the command comes first, and its arguments are passed separately: ask("{spec.name}", '
        "WORD, key=VALUE). To send a whole line, use ask_line(LINE). Nothing was sent"
    )
    return RefusedError("UNKNOWN_COMMAND", message, hint=f"HELP {spec.name}", details={"command": spec.name})


def format_command(spec: CommandSpec, words: Sequence[Argument], keys: Mapping[str, Argument]) -> str:
    """The line for a command with these arguments. Keys have `_` for `-`, and one at the end is dropped: `from_=5`.

    `config={…}` stands for the `config.KEY=` of TOPIC CREATE, `values={…}` for the pairs of CONFIG SET. Keys that are
    None are left out. Raises RefusedError BAD_ARGUMENT for a key that no line can have, and for a None that would make
    a write apply to more.
    """
    _check_words(spec, words)
    pairs: list[tuple[str, Argument]] = []
    for key, value in keys.items():
        name = _key_in_line(spec, key)
        if isinstance(value, Mapping) and spec.free is not None and name == (spec.free.prefix.rstrip(".") or "values"):
            pairs += [(_free_key(spec, f"{spec.free.prefix}{inner}"), item) for inner, item in value.items()]
        elif value is not None:
            pairs.append((name, value))
        elif _narrows_a_deletion(spec, name):
            raise _none_given(spec, name)
    return format_line(spec.name, words, pairs)


def _check_words(spec: CommandSpec, words: Sequence[Argument]) -> None:
    """Refuse the arguments by position that cannot be what the caller means."""
    if spec.kind == "write" and any(word is None for word in words):
        raise _none_given(spec, "an argument")

    # A word is never read as an option. So "check=true" after the keys of CONFIG DELETE would be one more key.
    single_count = sum(not argument.repeated for argument in spec.arguments)
    if any(isinstance(word, str) and looks_like_option(word) for word in words[single_count:]):
        message = f'pass the options of {spec.name} as keyword arguments: ask("{spec.name}", WORD, key=VALUE)'
        raise RefusedError("BAD_ARGUMENT", f"{message}; nothing was sent", hint=f"HELP {spec.name}")


def _narrows_a_deletion(spec: CommandSpec, key: str) -> bool:
    """Whether the command removes more without this option. SCRAM SET removes the passwords that it replaces."""
    if spec.command in (DeleteScramCredentials, SetScramCredential):
        return key == "mechanism"
    return spec.command is DeleteAcls and spec.option(key) is not None


def _key_in_line(spec: CommandSpec, keyword: str) -> str:
    """The key for a keyword argument. Kafka's names of quotas and configs keep their `_`."""
    is_literal = spec.option(keyword) is not None or "." in keyword
    return keyword if is_literal else keyword.rstrip("_").replace("_", "-")


def _none_given(spec: CommandSpec, name: str) -> RefusedError:
    """The refusal of a None that usually comes from an unset variable, and whose omission would widen a deletion."""
    message = f"{name} of {spec.name} is None: give a value, or leave the argument out on purpose; nothing was sent"
    return RefusedError("BAD_ARGUMENT", message, hint=f"HELP {spec.name}")


def _free_key(spec: CommandSpec, key: str) -> str:
    """The key of a config, which must not be read as an option: `check` would make the command change nothing."""
    if option_of(spec, key) is not None:
        message = f"{key} is an option of {spec.name}, and not a key that can be set; nothing was sent"
        raise RefusedError("BAD_ARGUMENT", message, hint=f"HELP {spec.name}", details={"key": key})
    return key
