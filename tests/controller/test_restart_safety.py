"""No change of broker configs leaves a value with which a restarted broker ignores all of its stored configs."""

import random
import re

import pytest

from tests.controller.cluster import Cluster
from tests.controller.lines import send
from yakt.errors import RefusedError
from yakt.metadata import commands as c
from yakt.metadata.broker_keys import DYNAMIC_KEYS
from yakt.metadata.entities import Entity
from yakt.metadata.features import METADATA_VERSION
from yakt.metadata.records import ConfigRecord, FeatureLevelRecord
from yakt.metadata.rows import BROKER_CONFIG

POOLS = {name: key.threads for name, key in DYNAMIC_KEYS.items() if key.threads}
ENV = "config.providers=e config.providers.e.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider"


@pytest.fixture
def cluster():
    made = Cluster()
    made.broker(7)
    made.broker(8)
    made.write(FeatureLevelRecord(METADATA_VERSION, 22))
    return made


def run(cluster, step):
    """Carry out a step such as `typed 7 a=1 b`, which sets a and deletes b of broker 7. `all` stands for the defaults.

    A step is `typed` at a node, `forced` with the override, `forwarded` by a broker, or `stored` without any check.
    `replaced` is a forwarded AlterConfigs.
    """
    how, broker, *words = step.split()
    name = broker.removeprefix("all")
    values = {word.partition("=")[0]: word.partition("=")[2] if "=" in word else None for word in words}
    if how == "stored":
        return cluster.write(*(ConfigRecord(BROKER_CONFIG, name, key, value) for key, value in values.items()))
    if how in ("typed", "forced"):
        verb = "DELETE" if None in values.values() else "SET"
        quoted = " ".join(key if value is None else f'{key}="{value}"' for key, value in values.items())
        override = "true" if how == "forced" else "false"
        return send(cluster, f"CONFIG {verb} broker/{name} {quoted} override-policy={override}")
    changes = (c.ConfigChange(key, "delete" if value is None else "set", value or "") for key, value in values.items())
    command = c.AlterConfigs(Entity("broker", name), tuple(changes), replace=how == "replaced", is_forwarded=True)
    return cluster.do(command)


def refusal(cluster, step):
    end = cluster.image.end_offset
    with pytest.raises(RefusedError) as refused:
        run(cluster, step)
    assert (refused.value.code, cluster.image.end_offset) == ("POLICY_VIOLATION", end)
    return refused.value.message


@pytest.mark.parametrize(
    ("steps", "words"),
    [
        ("typed all num.replica.fetchers=4", "write num.replica.fetchers=4 into the brokers' files"),
        ("typed all num.io.threads=17", "by default 8"),
        ("typed 7 num.io.threads=3", "broker 7 could ignore"),
        ("typed all num.replica.fetchers=2; typed all num.replica.fetchers=4", "by default 1"),
        ("typed all num.replica.fetchers=2; typed 7 num.replica.fetchers=4", "by default 1"),
        ("typed all num.io.threads=4; typed all num.io.threads=2", "by default 8"),
        ("typed all num.io.threads=16; typed all num.io.threads=4", "the stored 16"),
        ("typed all num.io.threads=4; typed 7 num.io.threads=16", "the cluster's 4"),
        ("typed 7 num.io.threads=4; typed all num.io.threads=16", "the cluster's 16"),
        ("typed all listener.name.a.num.network.threads=7", "by default 3"),
        ("typed all num.network.threads=2; typed all listener.name.a.num.network.threads=6", "the stored 2"),
        ("typed all log.local.retention.ms=-1", "by default 7 days"),
        ("typed all log.remote.copy.lag.ms=700000000", "by default 7 days"),
        ("typed all group.share.assignment.interval.ms=20000", "at most 15000"),
        ("typed all max.connections.per.ip=0", "needs max.connections.per.ip.overrides"),
        ("typed all max.connections.per.ip.overrides=a:1,[::1]:200", "without brackets"),
        ("typed 7 listeners=A://:9092", "--bootstrap-server"),
        ("typed 7 listener.security.protocol.map=A:SSL", "--bootstrap-server"),
        ("typed all metric.reporters=a.B", "--bootstrap-server"),
        ("typed 7 listener.name.a.ssl.engine.factory.class=a.B", "--bootstrap-server"),
        ("typed 7 config.providers.e.class=a.B", "not part of Kafka"),
        ("forced all config.providers.vault.class=a.B; typed 7 config.providers=e,vault", "vault.class is not part"),
        (f"typed all {ENV} num.io.threads=${{e:THREADS}}", "placeholder in num.io.threads"),
        # A deletion can expose a value, or take away what another value needs.
        ("stored all num.replica.fetchers=4; stored 7 num.replica.fetchers=2; typed 7 num.replica.fetchers", "=4"),
        ("typed all log.retention.ms=-1 log.local.retention.ms=-1; typed all log.retention.ms", "7 days"),
        ("typed all log.retention.ms=-1; typed 8 log.local.retention.ms=-1; typed all log.retention.ms", "broker 8"),
        (
            "typed 7 log.retention.ms=6 log.local.retention.ms=5; typed all log.retention.ms=4; "
            "typed 7 log.retention.ms",
            "must not be unlimited or more",
        ),
        (
            "typed all max.connections.per.ip=0 max.connections.per.ip.overrides=::1:5; "
            "typed all max.connections.per.ip.overrides",
            "=0 needs",
        ),
        (
            "forwarded 7 listeners=A://:1 listener.security.protocol.map=A:SSL; typed 7 listener.security.protocol.map",
            "listeners must fit",
        ),
        # The forwarding broker has compared these values with stored ones, or has not looked at them.
        ("forwarded all num.replica.fetchers=2; forwarded all num.replica.fetchers=4", "by default 1"),
        ("forwarded 7 num.replica.fetchers=2; forwarded 7 num.replica.fetchers=3", "by default 1"),
        ("forwarded all num.replica.fetchers=2; forwarded 7 num.replica.fetchers=4", "by default 1"),
        ("forwarded all num.replica.fetchers=2; replaced all num.replica.fetchers=4", "by default 1"),
        ("forwarded 7 num.replica.fetchers=2; forwarded all num.replica.fetchers=64", "by default 1"),
        ("forwarded all num.network.threads=6; forwarded 7 listener.name.a.num.network.threads=12", "by default 3"),
        ("forwarded all num.io.threads=4; forwarded 7 num.io.threads=8; forwarded 7 num.io.threads=16", "cluster's 4"),
        ("stored all num.replica.fetchers=8; forwarded all num.replica.fetchers=9", "by default 1"),
        ("stored all num.replica.fetchers=4; stored 7 num.replica.fetchers=2; replaced 7 my.plugin=1", "=4"),
        ("forwarded 8 log.local.retention.ms=5000; forwarded all log.retention.ms=4000", "broker 8"),
    ],
)
def test_a_change_that_a_restarted_broker_may_not_apply_needs_the_override(cluster, steps, words):
    *earlier, last = steps.split("; ")
    for step in earlier:
        run(cluster, step)
    cluster.lead()  # The decision needs nothing that only the former leader knew.

    message = refusal(cluster, last)
    assert words in message
    assert "override-policy" in message
    if last.startswith("typed"):
        run(cluster, last.replace("typed", "forced"))


@pytest.mark.parametrize(
    "steps",
    [
        "typed all num.replica.fetchers=2 num.io.threads=16 num.network.threads=1; typed 7 num.io.threads=8",
        f"typed all {ENV} metric.reporters=org.apache.kafka.common.metrics.JmxReporter",
        "typed all log.retention.ms=-1 log.local.retention.ms=-1; typed all log.retention.ms log.local.retention.ms",
        # Brokers ignore these keys.
        "typed all listeners=A://:1; typed 7 listener.name.a.num.io.threads=99",
        # The broker has compared these values with its file.
        "forwarded all num.replica.fetchers=8; forwarded all num.replica.fetchers; forwarded 7 num.replica.fetchers=9",
        "forwarded all log.local.retention.ms=-1 metric.reporters=a.B; forwarded 7 metric.reporters=a.C",
        "forwarded 7 metric.reporters=a.C listeners=A://:1; forwarded all metric.reporters=a.B",
        # There is always a way back from a stored size.
        "stored all num.replica.fetchers=8; forwarded all num.replica.fetchers=4; "
        "forwarded all num.replica.fetchers=2; forwarded all num.replica.fetchers",
        "stored all num.replica.fetchers=8; stored 7 num.replica.fetchers=8; forwarded 7 num.replica.fetchers=4; "
        "forwarded 7 num.replica.fetchers=2; forwarded all num.replica.fetchers=4",
        "stored all num.io.threads=1; forwarded all num.io.threads=2; forwarded all num.io.threads=4",
        "stored all num.replica.fetchers=8; typed all num.replica.fetchers=2",
        "stored all num.replica.fetchers=8; typed all num.replica.fetchers",
        "stored all num.replica.fetchers=4; stored 9 num.replica.fetchers=2; typed 9 num.replica.fetchers",
        # A value from an earlier release, a restore or Kafka's controllers blocks nothing else.
        "stored all num.replica.fetchers=8 metric.reporters=a.B; stored 7 listeners=A://:1; "
        "typed all min.insync.replicas=2; typed 7 leader.replication.throttled.rate=5; "
        "typed all num.replica.fetchers=8; replaced all num.replica.fetchers=8 log.retention.ms=-1",
    ],
)
def test_a_change_that_is_checked_or_makes_nothing_worse_is_accepted(cluster, steps):
    for step in steps.split("; "):
        run(cluster, step)


@pytest.mark.parametrize(
    ("key", "in_file"),
    [
        ("num.io.threads", 8),
        ("num.replica.fetchers", 2),
        ("background.threads", 2),
        ("num.recovery.threads.per.data.dir", 2),
        ("num.network.threads", 2),
    ],
)
def test_the_sizes_of_kafkas_test_thread_pool_resize_are_accepted(cluster, key, in_file):
    size = in_file
    for _ in range(2):
        size = max(1, size // 2)
        run(cluster, f"forwarded all {key}={size}")
        size = max(2, 2 * size - 1)
        run(cluster, f"forwarded all {key}={size}")


def test_the_smaller_default_of_kafka_3_9_counts_while_such_brokers_can_join(cluster):
    cluster.write(FeatureLevelRecord(METADATA_VERSION, 21))
    run(cluster, "forwarded all num.recovery.threads.per.data.dir=2")
    assert "in Kafka 3.9 by default 1" in refusal(cluster, "forwarded all num.recovery.threads.per.data.dir=4")
    cluster.write(FeatureLevelRecord(METADATA_VERSION, 22))
    run(cluster, "forwarded all num.recovery.threads.per.data.dir=4")


def test_the_advice_leads_to_the_refused_size(cluster):
    run(cluster, "forwarded all num.replica.fetchers=2")
    message = refusal(cluster, "forwarded all num.replica.fetchers=4")
    key = re.search(r"delete any stored value of (\S+), write \1=4 into", message)[1]
    run(cluster, f"forwarded all {key}")
    run(cluster, f"forwarded all {key}=8")  # A broker whose file has 4 accepts that.


def test_the_advice_gives_the_order_in_which_stored_sizes_can_be_deleted(cluster):
    run(cluster, "forwarded all num.io.threads=32")
    run(cluster, "forwarded 7 num.io.threads=16")
    assert "Delete the default for all brokers before" in refusal(cluster, "forwarded 7 num.io.threads")
    run(cluster, "forwarded all num.io.threads")
    run(cluster, "forwarded 7 num.io.threads")


@pytest.mark.parametrize("protection", ["min.insync.replicas=2", "log.retention.ms=-1"])
@pytest.mark.parametrize(("first", "second"), [("all", "all"), ("7", "7"), ("all", "7")])
def test_a_pool_cannot_be_halved_twice_while_stored_configs_protect_records(cluster, protection, first, second):
    run(cluster, f"forwarded all {protection}")
    run(cluster, f"forwarded {first} num.io.threads=4")
    assert "write num.io.threads=2 into" in refusal(cluster, f"forwarded {second} num.io.threads=2")
    run(cluster, f"forwarded {first} num.io.threads")
    run(cluster, f"forwarded {second} num.io.threads=2")  # A broker whose file has 2 accepts that.


@pytest.mark.parametrize(("shrinking", "other"), [("7", "all"), ("all", "7")])
def test_the_sizes_of_a_broker_and_of_the_cluster_can_only_shrink_in_turns(cluster, shrinking, other):
    run(cluster, "forwarded all min.insync.replicas=2 num.network.threads=6")
    run(cluster, "forwarded 7 num.network.threads=6")
    run(cluster, f"forwarded {shrinking} num.network.threads=3")
    refusal(cluster, f"forwarded {shrinking} num.network.threads=2")
    run(cluster, f"forwarded {other} num.network.threads=3")
    run(cluster, f"forwarded {shrinking} num.network.threads=2")


def test_stored_configs_that_protect_records_leave_a_way_back_from_any_size(cluster):
    run(cluster, "stored all min.insync.replicas=2 num.replica.fetchers=8 num.io.threads=1")
    for step in "num.replica.fetchers=4 num.io.threads=2", "num.replica.fetchers=2 num.io.threads=4":
        run(cluster, f"forwarded all {step}")


def test_a_refusal_shows_no_value_that_may_be_secret(cluster):
    assert "hunter2" not in refusal(cluster, f"typed all {ENV} log.roll.ms=hunter2${{e:A}}")


@pytest.mark.parametrize("seed", range(20))
def test_whatever_is_accepted_a_broker_with_kafkas_defaults_can_start(cluster, seed):
    """Sizes are drawn at any level. A forwarded request first passes the check of a running broker, and never shrinks
    a pool below half of Kafka's default, which the nodes allow.
    """
    chance = random.Random(seed)
    key, default = chance.choice(sorted(POOLS.items()))

    def stored(name):
        return int(cluster.image.config(BROKER_CONFIG, name, key) or 0)

    def in_force(broker):
        return stored(broker) or stored("") or default

    def fits(was, size):
        return was // 2 <= size <= was * 2

    refused = 0
    for _ in range(60):
        how = chance.choice(("typed", "forwarded"))
        name = chance.choice(("", "7", "8"))
        asked = name or chance.choice("78")
        size = max(1, int(in_force(asked) * chance.choice((0.5, 1.5, 2, 2, 3))))
        is_masked = not name and stored(asked)
        is_shrinking = size < max(default, stored(""), stored("7"), stored("8"))
        if how == "forwarded" and (is_shrinking or not (is_masked or fits(in_force(asked), size))):
            continue
        word = key if chance.random() < 0.2 else f"{key}={size}"
        try:
            run(cluster, f"{how} {name or 'all'} {word}")
        except RefusedError:
            refused += 1

        for broker in "78":
            assert fits(default, stored("") or default)
            assert fits(default, in_force(broker))
            assert fits(stored("") or default, in_force(broker))
    assert refused
