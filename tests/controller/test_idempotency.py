"""Request ids: applied once, answered alike, forgotten in time."""

import pytest

from tests.controller.cluster import Cluster, code_of, metrics
from yakt.image import bounded_tables
from yakt.image.bounded_tables import REQUESTS_OF_CLIENT_MAX
from yakt.metadata import commands as c


@pytest.fixture
def cluster() -> Cluster:
    return Cluster()


def test_a_repeat_is_answered_what_the_first_was_and_writes_nothing(cluster: Cluster) -> None:
    cluster.broker(1)
    command = c.CreateTopic("t", 2)
    first = cluster.submit(command, request="r", client="me")
    again = cluster.submit(command, request="r", client="me")  # not committed yet: it waits with the first
    assert not again.wrote
    assert (again.result.pairs, again.end_offset) == (first.result.pairs, first.end_offset)  # type: ignore[union-attr]
    cluster.commit()
    cluster.do(c.DeleteTopic("t"))
    later = cluster.submit(command, request="r", client="me")
    assert later.result.pairs == first.result.pairs  # type: ignore[union-attr]
    assert later.end_offset == first.end_offset


def test_another_client_name_and_none_have_requests_of_their_own(cluster: Cluster) -> None:
    for client in ("a", "b", ""):
        assert cluster.submit(metrics("x", client or "none"), request="r", client=client).wrote


def test_the_same_id_for_another_command_is_a_conflict(cluster: Cluster) -> None:
    cluster.do(metrics("x"), request="r")
    assert code_of(cluster.submit(metrics("y"), request="r")) == "CONFLICT"


def test_refusals_and_answers_that_wrote_nothing_are_not_kept(cluster: Cluster) -> None:
    assert code_of(cluster.submit(c.CreateTopic("t"), request="r")) == "INVALID_REPLICATION_FACTOR"
    cluster.broker(1)
    assert cluster.do(c.CreateTopic("t"), request="r")
    cluster.do(metrics("x"))
    assert not cluster.submit(metrics("x"), request="q").wrote
    assert cluster.submit(metrics("x", "other"), request="q").wrote


def test_requests_outlive_leaders_and_snapshots(cluster: Cluster) -> None:
    first = cluster.do(metrics("x"), request="r", client="me")
    cluster.lead()
    assert cluster.do(metrics("x"), request="r", client="me") == first
    cluster.image = cluster.reload()
    cluster.follower = cluster.reload()
    cluster.lead()
    assert cluster.do(metrics("x"), request="r", client="me") == first


def test_what_was_not_committed_is_forgotten_with_the_leadership(cluster: Cluster) -> None:
    cluster.submit(metrics("x"), request="r")
    cluster.lead()
    assert cluster.submit(metrics("x"), request="r").wrote


def test_requests_are_forgotten_by_age_and_by_number(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bounded_tables, "REQUEST_AGE_MAX_MS", 10_000)
    cluster.do(metrics("x"), request="old", client="me")
    for second in range(10):
        cluster.wait(1)
        cluster.do(metrics("y", str(second)))
        assert cluster.image.requests.get(("", "me", "old")) is not None
    cluster.wait(1)
    cluster.do(metrics("z"))
    assert cluster.image.requests.get(("", "me", "old")) is None
    for number in range(REQUESTS_OF_CLIENT_MAX + 5):
        cluster.submit(metrics(f"n{number}"), request=f"r{number}", client="me")
    cluster.commit()
    kept = [request for _, _, request in cluster.image.requests.all_keys()]
    assert kept == [f"r{number}" for number in range(5, REQUESTS_OF_CLIENT_MAX + 5)]


def test_each_user_has_ids_of_its_own_also_after_a_snapshot(cluster: Cluster) -> None:
    users = ("User:a", "User:b", "")
    firsts = [cluster.do(metrics("x", user or "none"), request="r", principal=user) for user in users]
    for number in range(REQUESTS_OF_CLIENT_MAX):
        cluster.submit(metrics("y", str(number)), request=f"r{number}", principal="User:c")
    cluster.commit()
    cluster.image, cluster.follower = cluster.reload(), cluster.reload()
    cluster.lead()
    assert [cluster.do(metrics("x", user or "none"), request="r", principal=user) for user in users] == firsts


def test_an_id_in_the_snapshot_of_an_earlier_release_counts_for_its_unknown_user(cluster: Cluster) -> None:
    first = cluster.do(metrics("x"), request="r", principal="User:a")
    cluster.image.requests.get(("User:a", "", "r")).principal = None  # such a snapshot lacks the field
    cluster.image, cluster.follower = cluster.reload(), cluster.reload()
    cluster.lead()
    cluster.do(metrics("x", "other"))
    assert cluster.do(metrics("x"), request="r", principal="User:a") == first
