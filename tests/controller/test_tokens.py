"""Delegation tokens: their times, who may change them, and their removal."""

import attrs
import pytest

from tests.controller.cluster import SETTINGS, Cluster
from yakt.errors import RefusedError
from yakt.metadata import commands as c
from yakt.metadata import queries as q
from yakt.metadata.config_keys import LONG_MAX
from yakt.metadata.records import DelegationTokenRecord
from yakt.metadata.tags import origin_tag_of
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


@pytest.mark.parametrize("jump_s", [3600, 2 * 86_400, 365 * 86_400])
def test_tokens_expire_on_time_although_the_wall_clock_of_the_leader_is_ahead(jump_s: int) -> None:
    cluster = Cluster()
    token(cluster, "hours", expires_s=7000)
    cluster.wall_error_s = jump_s
    cluster.lead()
    cluster.wait(3600)
    assert ids(cluster) == ["hours"]
    cluster.wait(3600)
    assert ids(cluster) == []


DAY_MS = 86_400_000


def create(cluster, lifetime_ms=-1, **options):
    return cluster.do(c.CreateToken("User:a", "User:r", ("User:b",), lifetime_ms), **options)


def error_of(cluster, command):
    result = cluster.submit(command).result
    return result.kafka if isinstance(result, RefusedError) else 0


def test_a_valid_token_stays_after_the_wall_clock_was_set_back():
    cluster = Cluster()
    cluster.wall_error_s = -2 * 86_400
    cluster.lead()
    token_id = create(cluster, 7_000_000)["id"]
    cluster.wait(3600)
    assert ids(cluster) == [token_id]
    cluster.wait(3600)
    assert ids(cluster) == []


def test_the_first_leader_of_a_cluster_removes_tokens_in_pieces_at_its_interval():
    cluster = Cluster(attrs.evolve(SETTINGS, token_check_interval_s=5))
    for _ in range(2100):
        cluster.submit(c.CreateToken("User:a", "User:a", (), 1000))
    kept = create(cluster)["id"]
    start = len(cluster.committed)
    cluster.wait(5)
    assert ids(cluster) == [kept]
    assert sum(origin_tag_of(record) is not None for _, record in cluster.committed[start:]) == 3


@pytest.mark.parametrize(
    ("lifetime_ms", "expiry_ms", "max_ms"),
    [
        (-1, DAY_MS, 7 * DAY_MS),
        (0, DAY_MS, 7 * DAY_MS),
        (5, 5, 5),
        (2 * DAY_MS, DAY_MS, 2 * DAY_MS),
        (LONG_MAX, DAY_MS, 7 * DAY_MS),
    ],
)
def test_the_times_of_a_new_token(lifetime_ms, expiry_ms, max_ms):
    cluster = Cluster()
    created = create(cluster, lifetime_ms)
    assert [created[time] - cluster.now_ms for time in ("issued", "expires", "max")] == [0, expiry_ms, max_ms]


def test_times_stop_at_the_largest_long():
    cluster = Cluster(attrs.evolve(SETTINGS, token_max_lifetime_ms=LONG_MAX, token_expiry_ms=LONG_MAX))
    created = create(cluster)
    assert created["expires"] == created["max"] == LONG_MAX
    assert cluster.do(c.RenewToken(created["id"], "User:a", -1))["expires"] == LONG_MAX


@pytest.mark.parametrize(
    ("command", "period_ms", "left_ms"),
    [
        (c.RenewToken, -1, DAY_MS),
        (c.RenewToken, 0, DAY_MS),
        (c.RenewToken, 5, 5),
        (c.RenewToken, 2 * DAY_MS, DAY_MS),
        (c.ExpireToken, 0, 0),
        (c.ExpireToken, 2 * DAY_MS, 2 * DAY_MS),
        (c.ExpireToken, LONG_MAX, 7 * DAY_MS - 1000),
    ],
)
def test_a_change_writes_the_new_expiry_with_its_own_origin(command, period_ms, left_ms):
    cluster = Cluster()
    token_id = create(cluster, client="creator")["id"]
    cluster.wait(1)
    [record] = cluster.records_of(command(token_id, "User:b", period_ms), client="renewer")
    assert record.expiration_timestamp == cluster.now_ms + left_ms
    assert origin_tag_of(record).client == "renewer"


def test_the_wall_clock_decides_that_a_token_has_expired_and_errors_have_kafkas_order():
    cluster = Cluster()
    token_id = create(cluster, 100_000)["id"]
    cluster.wall_error_s = 100  # The image's clock stays behind, as after a full stop.
    assert [error_of(cluster, c.RenewToken(token_id, f"User:{name}", -1)) for name in "abr"] == [0, 0, 63]
    cluster.wall_error_s = 101
    assert error_of(cluster, c.RenewToken(token_id, "User:r", -1)) == 66
    assert error_of(cluster, c.ExpireToken(token_id, "User:r", 5)) == 63
    assert error_of(cluster, c.ExpireToken(token_id, "User:r", -1)) == 63
    assert error_of(cluster, c.ExpireToken(token_id, "User:a", 5)) == 66
    assert cluster.do(c.ExpireToken(token_id, "User:a", -1))["expires"] == cluster.now_ms
    assert ids(cluster) == []


def test_a_renewal_cannot_revive_a_token_whose_removal_is_uncommitted():
    cluster = Cluster()
    token_id = create(cluster)["id"]
    cluster.submit(c.ExpireToken(token_id, "User:a", -1))
    assert ids(cluster) == [token_id]
    assert error_of(cluster, c.RenewToken(token_id, "User:a", -1)) == 62
