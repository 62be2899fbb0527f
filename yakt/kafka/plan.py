"""How a request becomes commands, and how the results of these become its response.

The requests of Kafka's administration carry many items, each with an error code of its own in the response. A handler
returns a `Plan`: a command or an error for each item, and the function that builds the response from one result for
each item. The same function builds the response to a request that is refused as a whole.
"""

import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import lru_cache
from itertools import chain, repeat
from typing import Any, ParamSpec, TypeAlias, TypeVar

import msgspec

from yakt.errors import RefusedError
from yakt.kafka.apis import Api
from yakt.kafka.error_codes import ErrorCode, code_of
from yakt.kafka.error_messages import NO_MESSAGES, kafka_message
from yakt.kafka.request_context import Caller
from yakt.metadata.answers import Answer, Result
from yakt.metadata.commands import Batch, Command
from yakt.metadata.request import MutationQuota, Options, Request

P = ParamSpec("P")
T = TypeVar("T")

BROKER_TIMEOUT_MS = 1500
"""The timeout of registrations and heartbeats. From Kafka 4.1 on, a broker disconnects after one heartbeat interval
(2 s by default), so it should hear earlier that this node has not become the active controller yet."""
DEFAULT_TIMEOUT_MS = 30_000
"""The timeout of requests that have no field for one."""
TIMEOUT_MAX_MS = 60_000
"""The longest timeout that is honoured. No broker waits longer for a request that it forwards."""

Combine: TypeAlias = Callable[[tuple[Any, ...]], Command]


def batch(commands: tuple[Command, ...]) -> Command:
    """One atomic operation of several commands, each of which has its own result."""
    return Batch(commands)


class Plan(msgspec.Struct, frozen=True):
    """What a request asks of the controller. `respond` gets one result for each of `items`, in their order.

    Without `combine`, each item is a command and an operation of its own. With it, `combine` makes a single command,
    and so one atomic operation, of all items that are not errors.
    """

    items: Sequence[Any]
    """For each part that the response reports on: what is asked, or the RefusedError that answers it."""
    respond: Callable[[Sequence[Result]], Any]
    timeout_ms: int = DEFAULT_TIMEOUT_MS
    combine: Combine | None = None
    combined_max: int = sys.maxsize
    """If the request need not be atomic: the most items in one command."""
    is_check: bool = False
    """Whether the commands are only validated (a dry run), so that nothing is written."""
    mutation_quota: MutationQuota = "none"
    waits_for_commit: bool = True
    """Whether the response waits for the commit. Otherwise it is sent as soon as the records are in the
    leader's log.
    """

    def requests(self, caller: Caller) -> list[Request]:
        """The commands to submit; none if every item is an error already.

        The commands are never forwarded to another node. Kafka's clients look for the active controller themselves.
        """
        commands = [item for item in self.items if not isinstance(item, RefusedError)]
        if self.combine is not None:
            size = self.combined_max
            commands = [self.combine(tuple(commands[start : start + size])) for start in range(0, len(commands), size)]
        options = _options(self.timeout_ms, self.is_check, self.mutation_quota)
        return [Request(command=command, origin=caller.origin, options=options) for command in commands]

    def response(self, results: Sequence[Result]) -> Any:
        """The response, from the results of `requests`."""
        given = iter(results) if self.combine is None else chain.from_iterable(map(self._of_items, results))
        of_items, throttle_ms = [], 0
        for item in self.items:
            result = item if isinstance(item, RefusedError) else next(given)
            of_items.append(result)
            told = result.details if isinstance(result, RefusedError) else result.pairs
            if "throttle_ms" in told:
                throttle_ms = max(throttle_ms, int(str(told["throttle_ms"])))
        response = self.respond(of_items)
        if throttle_ms:  # a quota is used up: the client sends its next request after this time
            response = msgspec.structs.replace(response, throttle_time_ms=throttle_ms)
        return response

    def _of_items(self, combined: Result) -> Iterable[Result]:
        """The results of the items in a combined command. A refusal of that command is the result of each."""
        return (
            combined.items if isinstance(combined, Answer) and combined.items else repeat(combined, self.combined_max)
        )


@lru_cache(maxsize=64)
def _options(timeout_ms: int, is_check: bool, mutation_quota: MutationQuota) -> Options:
    timeout_ms = min(max(timeout_ms, 1), TIMEOUT_MAX_MS)
    return Options(timeout_ms=timeout_ms, forward=False, check=is_check, mutation_quota=mutation_quota)


def attempt(make: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T | RefusedError:
    """What `make` returns, or the RefusedError that it raises: an item of a plan."""
    try:
        return make(*args, **kwargs)
    except RefusedError as exc:
        return exc


def refusal(code: ErrorCode, message: str) -> RefusedError:
    """An error that is found here, before the controller is asked."""
    return RefusedError(code.name, message, kafka=code)


def number_of(answer: Answer, key: str) -> int:
    """A pair of an answer that is known to be a number."""
    value = answer.pairs[key]
    assert isinstance(value, int)
    return value


def error_of(result: Result) -> int:
    """Kafka's error code of a result, 0 for an answer."""
    return code_of(result) if isinstance(result, RefusedError) else ErrorCode.NONE


def message_of(result: Result, messages: Mapping[str, str] = NO_MESSAGES) -> str | None:
    """The message of an error in Kafka's words, None for an answer. `messages` are those of an API."""
    return kafka_message(result, messages) if isinstance(result, RefusedError) else None


def outcome_of(result: Result, messages: Mapping[str, str] = NO_MESSAGES) -> tuple[int, str | None]:
    """`error_of` and `message_of` in one call, for responses with thousands of results."""
    return (code_of(result), kafka_message(result, messages)) if isinstance(result, RefusedError) else (0, None)


def error_response(api: Api, plan: Plan | None, refused: RefusedError) -> Any:
    """The response that reports one error for all that a request asks, wherever the API has a field for it.

    Kafka's request classes do the same in `getErrorResponse`. `plan` is None for a request that only reads.
    """
    response = api.response.cls() if plan is None else plan.respond([refused] * len(plan.items))
    errors = {"error_code": code_of(refused), "error_message": kafka_message(refused)}
    fields = {name: value for name, value in errors.items() if name in response.__struct_fields__}
    return msgspec.structs.replace(response, **fields)
