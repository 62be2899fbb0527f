"""The warning about brokers that would keep less of a partition."""

import pytest

from tests.support.checking import check, printed_commands
from tests.support.polling import eventually
from yakt import cli
from yakt.ops.reassign.model import Entry, Retentions
from yakt.ops.reassign.retention import retention_warnings, with_absent_receivers
from yakt.testing import KafkaCluster

DEFAULTS = {
    11: {"log.retention.ms": -1, "log.cleanup.policy": "delete"},
    12: {"log.retention.ms": 1000, "log.cleanup.policy": "delete"},
    13: {"log.retention.ms": -1, "log.cleanup.policy": "compact"},
    16: {"log.retention.ms": 1000, "log.cleanup.policy": "delete"},
}


@pytest.mark.parametrize(
    ("was", "replicas", "own", "expected"),
    [
        ((11,), (12,), {}, "log.retention.ms is 1000"),
        ((11, 12), (12, 11), {}, "log.retention.ms is 1000"),
        ((16, 11), (12, 11), {}, "but broker 11 has -1"),
        ((11,), (12,), None, "log.retention.ms is 1000"),
        ((11,), (13,), {}, "log.cleanup.policy is compact"),
        ((11,), (14,), {}, "broker 14 is unknown"),
        ((12,), (11,), {}, None),
        ((11,), (12,), {"retention.ms": "5"}, None),
        ((11,), (12, 13), {"cleanup.policy": "compact"}, None),
    ],
)
def test_only_a_default_that_may_decide_for_the_topic_is_warned_of(was, replicas, own, expected):
    retentions = Retentions(DEFAULTS, {14: "denied"}, {} if own is None else {"orders": own})
    warnings = retention_warnings([Entry("orders", 0, replicas, was)], retentions)
    assert len(warnings) == (expected is not None)
    assert all(expected in warning for warning in warnings)


def test_a_broker_that_is_down_is_warned_of_only_if_it_receives_a_partition():
    entries = [Entry("orders", 0, (11, 17), (11, 15))]
    assert with_absent_receivers(Retentions(DEFAULTS), entries).unknown == {17: "it is down"}


@pytest.mark.slow
@pytest.mark.processes
def test_plan_and_apply_warn_of_an_override_that_the_commands_of_check_end(tmp_path, capsys):
    with KafkaCluster(2) as kafka:
        brokers = "--bootstrap-server", kafka.bootstrap_servers
        kafka.client.ask("CONFIG SET", "broker/12", **{"log.retention.ms": "60000"})
        kafka.create_topic("orders", assignment=[[11]])
        kafka.create_topic("own", assignment=[[11]], configs={"retention.ms": 5000})
        for verb, *options in ("plan", "--drain", "11"), ("apply", "--throttle", "none"):
            assert cli.main(["reassign", verb, str(tmp_path / "plan.json"), *options, *brokers]) == 0
            assert "broker 12 would delete records of orders:0 that" in "".join(capsys.readouterr())

        assert check(*brokers)["broker_defaults_differ"]["examples"] == [12]
        for *_, owner, _, setting in printed_commands(*brokers):
            if setting.startswith("log."):
                entity = f"broker/{owner.removeprefix('--entity-default')}"
                kafka.client.ask("CONFIG SET", entity, **dict([setting.split("=")]))
        eventually(lambda: "broker_defaults_differ" not in check(*brokers))
