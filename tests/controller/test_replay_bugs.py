"""Where the workarounds for Kafka's replay are written. tests/kafka/real/test_loader.py shows that they suffice."""

import attrs
import pytest

from tests.controller.cluster import SETTINGS, Cluster, assert_equal, metrics
from tests.controller.typed_lines import command_of, run
from yakt.controller import active, delta, record_writer, replay_bugs
from yakt.errors import RefusedError
from yakt.metadata import commands as c
from yakt.metadata import records as r
from yakt.metadata.codec import decode_batch
from yakt.metadata.features import METADATA_VERSION, SUPPORTED

STEP = [r.BeginTransactionRecord, r.EndTransactionRecord]
CREATE = "TOPIC CREATE t config.retention.ms=1000 config.cleanup.policy=delete"
MANY = replay_bugs.FEW_DELETIONS_MAX + 1


@pytest.fixture
def cluster():
    made = Cluster(attrs.evolve(SETTINGS, node_id=91, cluster_id="test", controller_ids=frozenset([91])))
    made.broker(1)
    return made


def limit_records(monkeypatch, count):
    for module in (active, record_writer):
        monkeypatch.setattr(module, "RECORDS_MAX", count)


def batches(cluster):
    cluster.seal()
    return [list(map(type, decode_batch(body))) for _, _, body in cluster.uncommitted]


def deleted_configs(records):
    return [(one.resource_name, one.name) for one in records if type(one) is r.ConfigRecord and one.value is None]


def user(name, mechanism=1):
    return c.UpsertScramCredential(name, mechanism, 4096, b"salt", b"p" * 32 * mechanism)


def starts_step(cluster, command):
    return r.BeginTransactionRecord in map(type, cluster.records_of(command))


def test_every_supported_level_has_transactions():
    assert SUPPORTED[METADATA_VERSION].least >= 13  # 3.6-IV1


# --- topics


@pytest.mark.parametrize("partitions", [1, active.PIECE_RECORDS + 1])
def test_the_configs_of_a_deleted_topic_are_deleted_too(cluster, partitions):
    run(cluster, f"{CREATE} partitions={partitions}")
    assert deleted_configs(cluster.records_of(c.DeleteTopic("t"))) == [("t", "cleanup.policy"), ("t", "retention.ms")]


@pytest.mark.parametrize("surviving_batches", [1, 2])
def test_a_failover_keeps_a_deletion_with_its_extra_records_or_neither(cluster, monkeypatch, surviving_batches):
    run(cluster, CREATE)
    limit_records(monkeypatch, 3)
    cluster.submit(metrics("fills-the-batch"))
    cluster.submit(c.DeleteTopic("t"), request="once")
    cluster.commit(surviving_batches)
    cluster.lead()

    answer = cluster.do(c.DeleteTopic("t"), request="once")
    from_answer_on = [type(record) for offset, record in cluster.committed if offset >= answer["offset"]]
    assert from_answer_on == [r.RemoveTopicRecord, r.ConfigRecord, r.ConfigRecord]


@pytest.mark.parametrize("is_one_operation", [True, False])
def test_a_topic_that_is_created_again_at_once_keeps_its_new_configs(cluster, is_one_operation):
    run(cluster, CREATE)
    commands = (c.DeleteTopic("t"), command_of(cluster, "TOPIC CREATE t config.retention.ms=5"))
    for command in [c.Batch(commands)] if is_one_operation else commands:
        cluster.submit(command)
    cluster.commit()
    assert cluster.follower.configs_set(2, "t") == {"retention.ms": "5"}


def test_many_deletions_start_one_step_that_counts_for_no_limit_or_dry_run(cluster, monkeypatch):
    run(cluster, *(f"TOPIC CREATE t{number} config.retention.ms=1" for number in range(MANY)))
    deletions = c.Batch((c.DeleteTopic("unknown"), *(c.DeleteTopic(f"t{number}") for number in range(MANY))))
    limit_records(monkeypatch, MANY)
    assert cluster.do(deletions, check=True)["records"] == MANY
    cluster.submit(deletions)
    assert batches(cluster) == [STEP + [r.RemoveTopicRecord] * MANY]
    cluster.commit()
    assert cluster.records_of(deletions) == []


@pytest.mark.parametrize("has_later_batch", [False, True])
def test_a_large_commit_reports_its_changes_in_the_order_of_the_log(cluster, monkeypatch, has_later_batch):
    monkeypatch.setattr(delta, "MANY_CHANGES", 1)
    for number, line in enumerate([CREATE, "TOPIC DELETE t", CREATE, "BROKER UNREGISTER 1"]):
        cluster.submit(command_of(cluster, line), request=str(number))
    cluster.seal()
    if has_later_batch:
        cluster.submit(c.DeleteTopic("t"))
    cluster.commit(1)  # This compares the changes, rows and hash with a follower's.
    offsets = [change.offset for change in cluster.told]
    assert offsets == sorted(offsets)


@pytest.mark.parametrize(("resource", "expected"), [("broker/", True), ("topic/t", False)])
def test_only_the_clearing_of_all_eligible_leaders_starts_a_step(cluster, resource, expected):
    run(cluster, "FEATURE SET metadata.version=27 eligible.leader.replicas.version=1", CREATE)
    assert starts_step(cluster, command_of(cluster, f"CONFIG SET {resource} min.insync.replicas=2")) == expected


# --- brokers


def register(cluster, broker_id, level=27):
    listener = r.BrokerEndpoint("PLAINTEXT", "h", 9092, 0)
    levels = r.BrokerFeature(METADATA_VERSION, 7, level)
    directory = bytes([broker_id]) * 16
    cluster_id = cluster.settings.cluster_id
    cluster.do(
        c.RegisterKafkaBroker(broker_id, cluster_id, cluster.new_uuid(), (listener,), (levels,), None, (directory,))
    )


def refreshed(cluster, broker_id, at=None):
    return [name for name, _ in deleted_configs(cluster.records_of(c.HeartbeatBroker(broker_id, at=at)))]


def set_and_delete(cluster, *names):
    for name in names:
        run(cluster, f"CONFIG SET broker/{name} log.retention.ms=1", f"CONFIG DELETE broker/{name} log.retention.ms")


@pytest.mark.parametrize("emptied", [[], [""], ["11"], ["11", ""]])
def test_each_start_of_a_broker_refreshes_the_emptied_resources_once(cluster, emptied):
    register(cluster, 11)
    set_and_delete(cluster, *emptied)
    for _ in range(2):
        cluster.do(c.HeartbeatBroker(11), check=True)
        assert refreshed(cluster, 11) == emptied
        cluster.do(c.FenceBroker(11))
        assert refreshed(cluster, 11) == []
        cluster.do(c.FenceBroker(11))
        register(cluster, 11)


def test_the_refresh_shares_a_batch_with_an_unfencing_that_elects_many_leaders(cluster):
    register(cluster, 11)
    cluster.do(c.HeartbeatBroker(11))
    cluster.do(c.CreateTopic("t", assignment=((11,),) * record_writer.PART_RECORDS))
    cluster.do(c.FenceBroker(11))
    set_and_delete(cluster, "11")
    register(cluster, 11)
    cluster.submit(c.HeartbeatBroker(11), is_kafka=True)
    [batch] = batches(cluster)
    assert (batch[0], batch[-1]) == (r.BrokerRegistrationChangeRecord, r.ConfigRecord)
    assert len(batch) > record_writer.PART_RECORDS


@pytest.mark.parametrize("cause", ["snapshot", "trimmed log"])
def test_a_resource_whose_past_is_forgotten_is_refreshed_unless_it_has_configs(cluster, cause):
    register(cluster, 11)
    set_and_delete(cluster, "11")
    run(cluster, "CONFIG SET broker/ log.retention.bytes=1000000")
    if cause == "snapshot":
        cluster.follower = cluster.reload()
        cluster.image = cluster.reload()
    else:
        cluster.image.configs.forget_removals(cluster.image.end_offset)
    cluster.lead()
    assert refreshed(cluster, 11) == ["11"]


def test_brokers_without_the_bug_get_no_refresh(cluster):
    set_and_delete(cluster, "")
    register(cluster, 11, level=21)
    cluster.broker(12, alive=False)
    assert refreshed(cluster, 11) == refreshed(cluster, 12) == []


def test_brokers_share_a_refresh_of_the_defaults_that_they_have_not_applied_yet(cluster):
    set_and_delete(cluster, "")
    for broker_id in (11, 12, 13):
        register(cluster, broker_id)
    assert refreshed(cluster, 11) == [""]
    offset = cluster.image.end_offset - 1
    assert refreshed(cluster, 12, at=offset - 1) == []
    assert refreshed(cluster, 13, at=offset) == [""]


# --- users


def test_users_start_a_step_only_where_no_earlier_user_may_last(cluster):
    assert not any(starts_step(cluster, user(name)) for name in "abca")
    assert starts_step(cluster, c.DeleteScramCredentials("a"))
    assert not starts_step(cluster, user("d"))
    assert not starts_step(cluster, c.DeleteScramCredentials("b"))
    assert starts_step(cluster, c.DeleteScramCredentials("c"))
    assert not starts_step(cluster, c.DeleteScramCredentials("d"))
    assert starts_step(cluster, user("e"))
    assert_equal(cluster.image, cluster.reload(), offsets=False)


def test_the_first_user_after_a_forgotten_past_starts_a_step(cluster):
    cluster.do(user("a"))
    cluster.do(c.DeleteScramCredentials("a"))
    cluster.follower = cluster.reload()
    cluster.image = cluster.reload()
    cluster.lead()
    assert starts_step(cluster, user("b"))


def test_a_request_that_replaces_the_only_user_has_two_steps_at_the_start_of_a_batch(cluster):
    cluster.do(user("a"))
    cluster.submit(metrics("m"))
    cluster.submit(c.Batch((c.DeleteScramCredentials("a"), user("b"))))
    replacement = [r.RemoveUserScramCredentialRecord, *STEP, r.UserScramCredentialRecord]
    assert batches(cluster) == [[r.ConfigRecord], replacement]


def test_a_step_that_was_not_written_is_not_relied_on(cluster, monkeypatch):
    cluster.do(c.Batch(tuple(map(user, "abc"))))
    both = c.Batch((c.DeleteScramCredentials("a"), user("d")))
    cluster.do(both, check=True)
    limit_records(monkeypatch, 1)
    with pytest.raises(RefusedError, match="has 2 records"):
        cluster.do(both)
    assert starts_step(cluster, c.DeleteScramCredentials("a"))


def test_an_operation_that_starts_a_step_can_be_repeated_at_the_next_leader(cluster):
    cluster.do(c.Batch(tuple(map(user, "ab"))))
    first = cluster.do(c.DeleteScramCredentials("a"), request="once")
    cluster.image, cluster.follower = cluster.follower, cluster.image
    cluster.lead()
    assert cluster.do(c.DeleteScramCredentials("a"), request="once") == first
