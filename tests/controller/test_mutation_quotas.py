"""The quota controller_mutation_rate was stored, and never enforced."""

import pytest

from tests.controller.cluster import Cluster
from yakt.errors import RefusedError
from yakt.ids import Instant
from yakt.metadata import commands as c
from yakt.metadata.answers import Answer
from yakt.metadata.request import MutationQuota, Options, Origin, Request

Entity = tuple[tuple[str, str | None], ...]


@pytest.fixture
def cluster() -> Cluster:
    made = Cluster()
    made.broker(1, session_ms=600_000)
    return made


def limit(cluster: Cluster, entity: Entity, rate: float) -> None:
    cluster.do(c.AlterQuota(entity, (c.QuotaChange("controller_mutation_rate", rate),)))


def throttle_ms(
    cluster: Cluster,
    command: c.Command,
    by: str = "User:ann",
    client: str = "app",
    quota: MutationQuota = "strict",
    check: bool = False,
    principal: str = "",
) -> int:
    """For how long the client is asked to wait; 0 if the command is accepted."""
    request = Request(
        command, Origin(client=client, by=by, principal=principal), Options(check=check, mutation_quota=quota)
    )
    outcome = cluster.active.submit(request, Instant(cluster.now), cluster.now_ms)
    assert outcome is not None
    cluster.commit()
    if not isinstance(outcome.result, RefusedError):
        return 0
    assert (outcome.result.code, outcome.result.kafka) == ("THROTTLING_QUOTA_EXCEEDED", 89)
    return int(str(outcome.result.details["throttle_ms"]))


def create(name: str, partitions: int = 30) -> c.CreateTopic:
    return c.CreateTopic(name, partitions, 1)


def test_topic_creation_is_throttled_above_the_quota(cluster: Cluster) -> None:
    limit(cluster, (("user", "ann"),), 2)
    assert throttle_ms(cluster, create("a")) == 0  # 11 seconds' worth is 22: 8 too many
    assert throttle_ms(cluster, create("b")) == 4000
    cluster.wait(3)
    assert throttle_ms(cluster, create("b")) == 1000
    cluster.wait(1)
    assert throttle_ms(cluster, create("b")) == 0


def test_partitions_added_and_topics_deleted_count_too(cluster: Cluster) -> None:
    limit(cluster, (("user", "ann"),), 1)
    cluster.do(create("a"))
    assert throttle_ms(cluster, c.AddPartitions("a", 50)) == 0
    assert throttle_ms(cluster, c.DeleteTopic("a")) == 9000
    cluster.wait(9)
    assert throttle_ms(cluster, c.DeleteTopic("a")) == 0
    assert throttle_ms(cluster, create("b")) == 50_000


def test_a_refused_command_uses_up_nothing(cluster: Cluster) -> None:
    limit(cluster, (("user", "ann"),), 1)
    for _ in range(3):
        with pytest.raises(AssertionError, match="INVALID_TOPIC"):
            throttle_ms(cluster, create("bad/name"))
    assert throttle_ms(cluster, create("a")) == 0


def test_a_command_that_was_only_checked_counts_as_in_kafka(cluster: Cluster) -> None:
    limit(cluster, (("user", "ann"),), 1)
    assert throttle_ms(cluster, create("a"), check=True) == 0
    assert throttle_ms(cluster, create("a")) == 19_000


def test_the_quota_of_an_authenticated_user_is_enforced(cluster: Cluster) -> None:
    limit(cluster, (("user", "ann"),), 1)
    assert throttle_ms(cluster, create("a"), by="", principal="User:ann") == 0
    assert throttle_ms(cluster, create("b"), by="", principal="User:ann") == 19_000


def test_only_kafka_clients_have_quotas(cluster: Cluster) -> None:
    limit(cluster, (("user", None),), 1)
    for name in "abc":
        assert throttle_ms(cluster, create(name), quota="none") == 0


def test_older_clients_are_let_through_and_told_to_wait(cluster: Cluster) -> None:
    limit(cluster, (("user", "ann"),), 2)

    def ask(command: c.Command) -> object:
        options = Options(mutation_quota="permissive")
        outcome = cluster.active.submit(Request(command, Origin(by="User:ann"), options), Instant(cluster.now), 0)
        assert outcome is not None
        assert isinstance(outcome.result, Answer)
        cluster.commit()
        return outcome.result.pairs.get("throttle_ms")

    assert [ask(create("a", 20)), ask(create("b", 20)), ask(c.AddPartitions("a", 22)), ask(c.DeleteTopic("b"))] == [
        None,
        9000,
        10_000,
        20_000,
    ]


def test_clients_that_do_not_authenticate_are_the_user_anonymous(cluster: Cluster) -> None:
    limit(cluster, (("user", "ANONYMOUS"),), 1)
    assert throttle_ms(cluster, create("a"), by="") == 0
    assert throttle_ms(cluster, create("b"), by="User:ANONYMOUS") > 0


def test_a_tiny_quota_has_a_throttle_time_that_fits_the_response(cluster: Cluster) -> None:
    limit(cluster, (("user", "ann"),), 1e-300)
    assert throttle_ms(cluster, create("a")) == 0
    assert throttle_ms(cluster, create("b")) == 2**31 - 1


@pytest.mark.parametrize(
    ("entity", "shared_with"),
    [
        ((("user", "ann"), ("client-id", "app")), set[str]()),
        ((("user", "ann"), ("client-id", None)), set[str]()),
        ((("user", "ann"),), {"client"}),
        ((("user", None),), {"client"}),
        ((("client-id", "app"),), {"user"}),
        ((("client-id", None),), {"user"}),
    ],
)
def test_who_shares_a_quota(cluster: Cluster, entity: Entity, shared_with: set[str]) -> None:
    limit(cluster, entity, 1)
    assert throttle_ms(cluster, create("a")) == 0
    assert throttle_ms(cluster, create("b")) > 0
    assert (throttle_ms(cluster, create("c"), client="other") > 0) == ("client" in shared_with)
    assert (throttle_ms(cluster, create("d"), by="User:bob") > 0) == ("user" in shared_with)


def test_the_most_specific_quota_counts(cluster: Cluster) -> None:
    limit(cluster, (("user", None),), 1)
    limit(cluster, (("user", "ann"),), 1000)
    for name in "abc":
        assert throttle_ms(cluster, create(name)) == 0
