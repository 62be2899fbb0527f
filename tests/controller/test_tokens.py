"""Delegation tokens, as a log of Kafka's has them: listed, ended, and swept once an hour."""

import pytest

from tests.controller.cluster import Cluster
from yakt.errors import RefusedError
from yakt.metadata import commands as c
from yakt.metadata import queries as q
from yakt.metadata.records import DelegationTokenRecord
from yakt.queries.answer import answer
from yakt.queries.in_words import in_words


def token(cluster: Cluster, name: str, *, expires_s: float, most_s: float = 1e6, owner: str = "User:a") -> None:
    now_ms = cluster.now_ms
    cluster.write(
        DelegationTokenRecord(
            owner, "User:r", ("User:b",), now_ms, now_ms + int(most_s * 1000), now_ms + int(expires_s * 1000), name
        )
    )


def ids(cluster: Cluster, **parts: str) -> list[object]:
    return [row.pairs["id"] for row in answer(cluster.image, q.ListTokens(**parts)).rows]


def test_listed_and_ended() -> None:
    cluster = Cluster()
    token(cluster, "one", expires_s=60)
    token(cluster, "two", expires_s=60, owner="User:b")
    assert ids(cluster) == ["one", "two"]
    assert ids(cluster, owner="User:b") == ["two"]
    [row] = answer(cluster.image, q.ListTokens(owner="User:a")).rows
    assert row.pairs["owner"] == "User:a"
    assert row.pairs["renewers"] == ("User:b",)
    cluster.do(c.DeleteToken("one"))
    assert ids(cluster) == ["two"]
    with pytest.raises(RefusedError, match="delegation token one does not exist"):
        cluster.do(c.DeleteToken("one"))
    assert in_words(cluster.told[-1]) == "delegation token one of User:a was deleted"


def test_what_is_over_goes_within_the_hour() -> None:
    cluster = Cluster()
    token(cluster, "short", expires_s=60)
    token(cluster, "capped", expires_s=1e6, most_s=90)
    token(cluster, "long", expires_s=5000)
    cluster.wait(3599)
    assert ids(cluster) == ["capped", "long", "short"]
    cluster.wait(1)
    assert ids(cluster) == ["long"]
    cluster.wait(3600)
    assert ids(cluster) == []


@pytest.mark.parametrize("jump_s", [3600, 2 * 86_400, 365 * 86_400, -86_400])
def test_tokens_expire_on_time_although_the_wall_clock_of_the_leader_is_wrong(jump_s: int) -> None:
    cluster = Cluster()
    token(cluster, "hours", expires_s=7000)
    cluster.wall_error_s = jump_s
    cluster.lead()
    cluster.wait(3600)
    assert ids(cluster) == ["hours"]
    cluster.wait(3600)
    assert ids(cluster) == []
