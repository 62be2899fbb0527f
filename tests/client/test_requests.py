"""What a client makes of a call."""

from typing import Any

import pytest

from yakt.client.requests import command_request


@pytest.mark.parametrize(
    ("keys", "answer_s"),
    [({}, 6), ({"wait": 8000}, 14), ({"wait": "8000"}, 14), ({"wait": 8000, "timeout_": 20_000}, 21)],
)
def test_a_node_that_was_asked_to_wait_is_not_taken_for_dead(keys: dict[str, Any], answer_s: float) -> None:
    assert command_request("FETCH", (), {"since": 5, **keys}, lambda: "r").answer_s == answer_s


@pytest.mark.parametrize(
    ("command", "keys", "line", "is_write"),
    [
        ("QUORUM REPLACE", {"id": 3}, "QUORUM REPLACE id=3 request=r", True),
        ("QUORUM REPLACE", {"id": 3, "check": True}, "QUORUM REPLACE id=3 check=true", False),
        ("QUORUM REPLACE", {"id": 3, "check": "false"}, "QUORUM REPLACE id=3 check=false request=r", True),
        ("QUORUM TRANSFER", {}, "QUORUM TRANSFER", True),
        ("QUORUM SHOW", {}, "QUORUM SHOW", False),
    ],
)
def test_what_changes_something_gets_an_id_if_it_takes_one(
    command: str, keys: dict[str, Any], line: str, is_write: bool
) -> None:
    request = command_request(command, (), keys, lambda: "r")
    assert (request.line, request.is_write) == (line, is_write)
