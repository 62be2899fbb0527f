"""Which node is asked next, and what is done about each outcome: without sockets and time."""

import pytest

from yakt.client.replies import Reply
from yakt.client.requests import ClientRequest, command_request
from yakt.client.routing import PAUSE_MIN_S, Attempts
from yakt.client.servers import Routing
from yakt.errors import NotLeaderError, NotReachedError, RefusedError
from yakt.ids import NodeId
from yakt.line.replies import error_of, error_pairs
from yakt.net.address import Address
from yakt.node.errors import partly_committed

A, B, C, ELSEWHERE = (Address(host, 7201) for host in ("a", "b", "c", "elsewhere"))
WRITE = ClientRequest("TOPIC DELETE x request=r", True, is_for_leader=True, is_repeatable=True, answer_s=6.0)
READ = ClientRequest("TOPIC LIST", False, is_for_leader=False, is_repeatable=True, answer_s=6.0)
TYPED = ClientRequest("TOPIC DELETE x", True, is_for_leader=False, is_repeatable=False, answer_s=6.0)
DONE = Reply({"offset": 1})
REFUSED_CONNECTION = ConnectionRefusedError(111, "Connection refused")


def test_a_write_goes_to_the_leader_that_a_follower_names_and_the_next_one_at_once() -> None:
    routing = Routing([A, B, C])
    first = Attempts(WRITE, routing)
    assert (routing.in_turn(), first.line) == ([A, B, C], "TOPIC DELETE x request=r forward=false")
    first.sent(A)
    assert first.answered(A, NotLeaderError(NodeId(3), "c:7201")) is None
    assert (routing.in_turn(), first.pause_s) == ([C, A, B], 0.0)
    first.sent(C)
    assert first.answered(C, DONE) is DONE
    assert routing.in_turn()[0] == C


def test_a_leader_that_died_is_not_asked_again_but_waited_for() -> None:
    """Otherwise the survivors, which do not know yet, would send the client to it again and again."""
    routing = Routing([A, B, C])
    attempts = Attempts(WRITE, routing)
    attempts.answered(A, NotLeaderError(NodeId(3), "c:7201"))
    attempts.unreachable(C, REFUSED_CONNECTION)
    assert (routing.in_turn(), attempts.line) == ([A, B, C], WRITE.line)
    assert Attempts(WRITE, routing).line == f"{WRITE.line} forward=false"


def test_a_leader_that_is_not_reachable_from_here_gets_writes_through_the_others() -> None:
    routing = Routing([A, B])
    attempts = Attempts(WRITE, routing)
    attempts.answered(A, NotLeaderError(NodeId(3), "elsewhere:7201"))
    assert routing.in_turn() == [ELSEWHERE, A, B]
    attempts.unreachable(ELSEWHERE, REFUSED_CONNECTION)
    assert routing.in_turn() == [A, B]
    assert Attempts(WRITE, routing).line == WRITE.line
    routing.failed(A)  # another node may know a leader that is reachable
    assert Attempts(WRITE, routing).line == f"{WRITE.line} forward=false"


def test_a_write_whose_server_went_silent_needs_only_one_more_connection() -> None:
    routing = Routing([A, B, C])
    attempts = Attempts(WRITE, routing)
    attempts.sent(A)
    attempts.lost(A)
    assert (routing.in_turn()[0], attempts.line) == (B, WRITE.line)
    assert Attempts(WRITE, routing).line == f"{WRITE.line} forward=false"


def test_pauses_grow_while_nobody_answers() -> None:
    attempts = Attempts(READ, Routing([A]))
    pauses = []
    for _ in range(7):
        attempts.unreachable(A, REFUSED_CONNECTION)
        attempts.none_reachable()
        pauses.append(attempts.pause_s)
    assert pauses == [PAUSE_MIN_S * factor for factor in (1, 2, 4, 8, 16)] + [1.0, 1.0]
    failure = attempts.failure()
    assert isinstance(failure, NotReachedError)
    assert str(failure) == "no server answers; a:7201: Connection refused"


def test_what_a_lost_connection_means() -> None:
    read, write, typed = (Attempts(request, Routing([A, B])) for request in (READ, WRITE, TYPED))
    for attempts in (read, write, typed):
        attempts.sent(A)
    read.lost(A)
    write.lost(A)
    assert isinstance(read.failure(), NotReachedError)
    failure = write.failure()
    assert isinstance(failure, RefusedError)
    assert (failure.code, failure.maybe, failure.hint) == ("TIMEOUT", True, "repeat it with the same request=")
    with pytest.raises(RefusedError) as caught:
        typed.lost(A)
    assert (caught.value.code, caught.value.maybe, caught.value.hint) == ("TIMEOUT", True, None)


@pytest.mark.parametrize("code", ["NO_LEADER", "TIMEOUT", "OVERLOADED"])
def test_refusals_that_end_by_themselves_are_not_the_last_word(code: str) -> None:
    refusal = RefusedError(code, "not now", retry=True)
    routing = Routing([A, B])
    attempts = Attempts(READ, routing)
    attempts.sent(A)
    assert attempts.answered(A, refusal) is None
    assert routing.in_turn() == [B, A]
    assert attempts.failure() is refusal
    with pytest.raises(RefusedError):
        Attempts(TYPED, routing).answered(B, refusal)


def test_a_refusal_after_a_lost_attempt_is_reported_as_maybe_applied() -> None:
    """The client said `applied=no` of a write that may have been committed."""
    attempts = Attempts(WRITE, Routing([A, B]))
    attempts.sent(A)
    attempts.lost(A)
    attempts.sent(B)
    attempts.answered(B, RefusedError("NO_LEADER", "none", retry=True))
    failure = attempts.failure()
    assert isinstance(failure, RefusedError)
    assert (failure.code, failure.maybe) == ("TIMEOUT", True)


def test_a_command_of_which_a_failover_has_kept_a_part_is_repeated():
    routing = Routing([A, B])
    attempts = Attempts(WRITE, routing)
    attempts.sent(A)
    assert attempts.answered(A, error_of("NOT_LEADER", error_pairs(partly_committed(2)))) is None
    assert routing.in_turn() == [B, A]
    assert attempts.failure().maybe


@pytest.mark.parametrize(
    ("command", "keys", "maybe"),
    [
        ("QUORUM REPLACE", {}, True),
        ("QUORUM ENSURE", {}, True),
        ("BROKER FENCE", {}, True),
        ("QUORUM REPLACE", {"check": True}, False),
        ("TOPIC DELETE", {}, False),
    ],
)
def test_a_final_refusal_does_not_deny_the_first_changes_of_a_lost_attempt(command, keys, maybe):
    """After a command with a single change, the retry would have got the earlier answer by its request id."""
    request = command_request(command, [], keys, lambda: "r")
    retried, first = Attempts(request, Routing([A, B])), Attempts(request, Routing([B]))
    retried.sent(A)
    retried.lost(A)
    for attempts, expected in (retried, maybe), (first, False):
        attempts.sent(B)
        with pytest.raises(RefusedError) as caught:
            attempts.answered(B, RefusedError("CONFLICT", "no"))
        assert (caught.value.code, caught.value.maybe) == ("CONFLICT", expected)


def test_a_refusal_is_definite_if_no_attempt_was_lost() -> None:
    attempts = Attempts(WRITE, Routing([A, B]))
    refusal = RefusedError("NO_LEADER", "none", retry=True)
    for server in (A, B):
        attempts.sent(server)
        attempts.answered(server, refusal)
    assert attempts.failure() is refusal
    attempts.sent(A)
    failure = attempts.failure()
    assert isinstance(failure, RefusedError)
    assert failure.maybe
