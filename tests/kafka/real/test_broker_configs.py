"""The table of dynamic broker configs against real brokers, and what happens to records when a value is mistyped."""

import time

import confluent_kafka
import pytest

from tests.controller.cluster import Cluster
from tests.kafka.lab.cluster import WAIT_S, running_cluster
from tests.kafka.lab.releases import OLDEST_AND_NEWEST
from tests.kafka.real.broker_configs import BROKER, DAY_MS, LIST, PASSWORD, ask_broker, described
from tests.lab.broker.records import encoded, gzipped
from tests.support.polling import eventually
from yakt.controller import restart_safety
from yakt.controller.broker_configs import check_change
from yakt.errors import RefusedError
from yakt.kafka import apis
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import configs as wire
from yakt.lab.broker.apis import PRODUCE
from yakt.lab.broker.messages import logs
from yakt.metadata.broker_configs import conflicts, why_ignored, why_unusable
from yakt.metadata.broker_keys import DYNAMIC_KEYS, HARMLESS_KEYS, NEW_IN_4, REMOVED_IN_4, Scope
from yakt.metadata.config_keys import CORDONED_LOG_DIRS
from yakt.metadata.rows import BROKER_CONFIG

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]

NUMBERS = (
    -(2**63) - 1, -(2**63), -(2**31) - 1, -131_073, -131_072, -32_769, -32_768, -3, -2, -1, 0, 1, 2, 3, 4, 9, 10, 13,
    14, 17, 18, 22, 23, 32_767, 32_768, 2**19 - 1, 2**19, 2**20 - 1, 2**20, 2**20 + 1, 2**31 - 1, 2**31, 2**63 - 1,
    2**63,
)  # fmt: skip
TEXTS = (
    "", "60d", "60x", " 2 ", "0.5", "1.5", "1_0", "TRUE", "compact,delete", "a,,b", "zstd", "LogAppendTime",
    "requested", "127.0.0.1:5",
)  # fmt: skip
FAILS_WHEN_APPLIED = ("log.flush.interval.ms", "-1")
"""Brokers forward this value, but it breaks the rule of the topic config flush.ms, whose default it is."""


@pytest.fixture(scope="module", params=OLDEST_AND_NEWEST)
def alone(request, kafka_tools, tmp_path_factory):
    """One broker of a release, which looks for expired records five times a second."""
    directory = tmp_path_factory.mktemp("configs")
    with running_cluster([request.param], directory, kafka_tools, has_brokers_up=False) as cluster:
        broker = cluster.broker(BROKER)
        broker.more = {**broker.more, "log.retention.check.interval.ms": "200", "log.initial.task.delay.ms": "0"}
        cluster.start(BROKER)
        yield cluster


def is_3_9(cluster):
    return cluster.releases[0].version.startswith("3.9")


def keys_of(cluster):
    """The part of the table that the broker's release has."""
    missing = NEW_IN_4 if is_3_9(cluster) else REMOVED_IN_4
    return {name: key for name, key in DYNAMIC_KEYS.items() if name not in missing}


def refusals(cluster, settings):
    """For each (broker, key, value), the error of the real broker, or None. The broker only validates."""
    resources = [
        wire.IncrementalAlterConfigsResource(BROKER_CONFIG, name, (wire.IncrementalAlterConfig(key, 0, value),))
        for name, key, value in settings
    ]
    requests = [wire.IncrementalAlterConfigsRequest((resource,), validate_only=True) for resource in resources]
    results = [one.responses[0] for one in ask_broker(cluster, apis.INCREMENTAL_ALTER_CONFIGS, 1, requests)]
    errors = [(result.error_message or "refused") if result.error_code else None for result in results]
    return dict(zip(settings, errors, strict=True))


def values_for(name):
    """All texts, and the numbers on both sides of each limit that the table has for a key, and of each type's."""
    is_valid = [why_unusable(name, str(number)) is None for number in NUMBERS]
    in_3_9 = [why_unusable(name, str(number), in_3_9=True) is None for number in NUMBERS]
    at_limits = {
        NUMBERS[index + step]
        for verdicts in (is_valid, in_3_9)
        for index in range(len(NUMBERS) - 1)
        if verdicts[index] != verdicts[index + 1]
        for step in (0, 1)
    }
    return [*TEXTS, *map(str, sorted(at_limits | {-1, 0, 2**31}))]


def test_the_table_has_the_keys_that_the_broker_can_change(alone):
    configs = described(alone)
    dynamic = {name for name, config in configs.items() if not config.read_only}
    # Kafka 3.9 changes advertised.listeners only with ZooKeeper. Throttles and internal configs are hidden until set.
    assert dynamic - {"advertised.listeners"} == {name for name in keys_of(alone) if name in configs}
    hidden = ("throttled.rate", "alter.log.dirs", "assignor.offload.enable")
    assert all(any(word in name for word in hidden) for name in keys_of(alone).keys() - configs.keys())
    assert {name for name, config in configs.items() if config.config_type == PASSWORD}.isdisjoint(HARMLESS_KEYS)
    lists = {name for name, key in keys_of(alone).items() if key.list_default is not None}
    assert lists - {"listeners"} == {name for name in dynamic if configs[name].config_type == LIST} - {"listeners"}
    pools = {
        name: str((is_3_9(alone) and key.threads_in_3_9) or key.threads)
        for name, key in keys_of(alone).items()
        if key.threads
    }
    in_file = alone.broker(BROKER).properties_path.read_text()
    assert {name: configs[name].value for name in pools if name not in in_file}.items() <= pools.items()


def test_the_broker_refuses_a_key_exactly_where_the_table_says_that_it_is_ignored(alone):
    names = {*described(alone), *keys_of(alone)} - {"advertised.listeners", *(NEW_IN_4 if is_3_9(alone) else ())}
    names |= {f"listener.name.other.{name}" for name in keys_of(alone)}
    names |= {"my.plugin.key", "listener.name.other.plain.sasl.jaas.config"}
    found = refusals(alone, [(broker, name, "2") for broker in ("", str(BROKER)) for name in sorted(names)])
    words = ("Cannot update these configs", "only per-listener")
    differences = []
    for (broker, name, value), error in found.items():
        ignored = why_ignored(name, is_for_all=not broker)
        if ignored and error and why_unusable(name, value):
            continue  # The broker looks at the type before the scope.
        if not (ignored.refusal in (error or "") if ignored else not any(one in (error or "") for one in words)):
            differences.append((broker, name, ignored, error))
    assert not differences, "\n".join(map(str, differences))


def is_refused_or_warned(state, broker, name, value):
    try:
        restart_safety.check_change(state, broker, {}, {name: value}, is_forwarded=False)
    except RefusedError:
        return True
    return bool(check_change(state, broker, {name: value}, {}, {name: value}))


def test_each_value_is_judged_as_the_broker_judges_it(alone):
    """YAKt refuses no value that the broker takes, and refuses or warns of each that the broker refuses."""
    prefixes = {Scope.LISTENER: "listener.name.other."}
    names = [prefixes.get(key.scope, "") + name for name, key in keys_of(alone).items() if name != CORDONED_LOG_DIRS]
    settings = [(str(BROKER), name, value) for name in names for value in values_for(name)]
    settings += [(str(BROKER), "listener.name.other.max.connections", value) for value in ("60d", "-1", "5")]
    state = Cluster().image
    differences = []
    for (broker, name, value), error in refusals(alone, settings).items():
        wrong = why_unusable(name, value, in_3_9=is_3_9(alone))
        if wrong and not error and (name, value) != FAILS_WHEN_APPLIED:
            differences.append(("stricter", name, value))
        elif error and not wrong and not is_refused_or_warned(state, broker, name, value):
            differences.append(("laxer", name, value, error[:150]))
    assert not differences, "\n".join(map(str, differences))


PAIRS = [
    *(
        {f"log.local.retention.{unit}": local, f"log.retention.{unit}": total}
        for unit in ("ms", "bytes")
        for local, total in (("5", "5"), ("6", "5"), ("-1", "5"), ("-2", "5"), ("6", "-1"))
    ),
    *(
        {f"log.remote.copy.lag.{unit}": lag, f"log.{retention}.{unit}": kept}
        for unit in ("ms", "bytes")
        for retention in ("retention", "local.retention")
        for lag, kept in (("5", "5"), ("6", "5"), ("-1", "5"))
    ),
    *({"log.cleaner.threads": "2", "log.cleaner.dedupe.buffer.size": str(2**21 + more)} for more in (1, 2)),
    {"log.cleaner.min.compaction.lag.ms": "6", "log.cleaner.max.compaction.lag.ms": "5"},
]


@pytest.mark.parametrize("configs", PAIRS)
def test_the_broker_refuses_the_same_pairs_of_values(alone, configs):
    changes = tuple(wire.IncrementalAlterConfig(key, 0, value) for key, value in configs.items())
    resource = wire.IncrementalAlterConfigsResource(BROKER_CONFIG, "", changes)
    request = wire.IncrementalAlterConfigsRequest((resource,), validate_only=True)
    (response,) = ask_broker(alone, apis.INCREMENTAL_ALTER_CONFIGS, 1, [request])
    known = {name: value for name, value in configs.items() if name in keys_of(alone)}
    assert bool(response.responses[0].error_code) == any(conflicts(known)), configs


def test_brokers_of_4_4_limit_the_size_of_a_compressed_record_and_older_ones_ignore_the_limit(alone):
    alone.ask("TOPIC CREATE small partitions=1 config.max.decompressed.message.bytes=100 config.retention.ms=-1")

    def produce(batch):
        data = logs.ProduceTopic("small", partition_data=(logs.ProducePartition(0, batch),))
        (response,) = ask_broker(alone, PRODUCE, 11, [logs.ProduceRequest(None, 1, 100_000, (data,))])
        return response.responses[0].partition_responses[0].error_code

    eventually(lambda: produce(encoded(bytes(200))) == 0)
    assert produce(gzipped(bytes(93), bytes(93))) == 0
    assert produce(gzipped(b"a", bytes(94))) == (0 if is_3_9(alone) else ErrorCode.INVALID_RECORD)


def test_a_mistyped_retention_is_refused_and_old_records_survive(alone):
    def write_old(topic):
        producer = confluent_kafka.Producer({"bootstrap.servers": alone.bootstrap})
        for _ in range(100):
            producer.produce(topic, b"x", timestamp=int(time.time() * 1000) - 10 * DAY_MS)
        assert producer.flush(WAIT_S) == 0

    def offsets(topic):
        return consumer.get_watermark_offsets(confluent_kafka.TopicPartition(topic, 0), WAIT_S)

    alone.ask(f"CONFIG SET broker/ log.retention.ms={30 * DAY_MS}")
    # A broker that fetches both changes at once serves the topic before it applies the config.
    eventually(lambda: described(alone)["log.retention.ms"].value == str(30 * DAY_MS))
    alone.ask("TOPIC CREATE kept partitions=1")
    write_old("kept")
    with pytest.raises(RefusedError, match="Invalid value 60d"):
        alone.ask("CONFIG SET broker/ log.retention.ms=60d")

    consumer = confluent_kafka.Consumer({"bootstrap.servers": alone.bootstrap, "group.id": "g"})
    try:
        # When the broker has emptied two later topics in turn, it has looked at all logs since the mistyped command.
        for witness in ("first", "second"):
            alone.ask(f"TOPIC CREATE {witness} partitions=1 config.retention.ms={7 * DAY_MS}")
            write_old(witness)
            eventually(lambda witness=witness: offsets(witness) == (100, 100))
        assert offsets("kept") == (0, 100)

        # The nodes do not know the broker's file, and rightly warn: without the value, the same records are deleted.
        warning = alone.ask("CONFIG DELETE broker/ log.retention.ms").pairs["warning"]
        assert "becomes an unknown value instead of 30 days" in warning
        eventually(lambda: offsets("kept") == (100, 100))
    finally:
        consumer.close()
