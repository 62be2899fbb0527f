"""The one judge of changes that can lose records, compared with what simulated brokers delete."""

import itertools
import random
import re

import pytest

from tests.lab.broker.cleaned_scene import CleanedScene
from tests.lab.broker.records import NOW_MS
from yakt.image.image import MetadataImage
from yakt.lab.broker.replicas import Replicas
from yakt.metadata import broker_keys, retention
from yakt.metadata.broker_properties import PROPERTIES, defaults_of
from yakt.metadata.config_keys import TOPIC_KEYS
from yakt.metadata.retention import describe_limit, losses, losses_of_defaults, values_in_file

DAY = 86_400_000
POLICY, MS, BYTES = "cleanup.policy", "retention.ms", "retention.bytes"
LAG, TOMBSTONES = "min.compaction.lag.ms", "delete.retention.ms"
TIERED, OFFSETS = "remote.storage.enable", "offsets.retention.minutes"
CERTAIN, POSSIBLE = [True], [False]


def values(**given):
    return {key: str(value) for key, value in given.items() if value is not None}


@pytest.mark.parametrize(
    ("key", "old", "new", "policy", "expected"),
    [
        (MS, 2, 1, "delete", CERTAIN),
        (MS, -1, 2**63 - 1, " compact , delete", CERTAIN),
        (MS, 2, 1, None, POSSIBLE),
        (MS, 2, 1, "${env:POLICY}", POSSIBLE),
        (MS, None, 30 * DAY, "delete", POSSIBLE),
        (MS, 1, None, "delete", POSSIBLE),
        (MS, "${env:A}", "${env:B}", "delete", POSSIBLE),
        (MS, 1, 2**63, "delete", POSSIBLE),
        (MS, "${env:A}", "${env:A}", "delete", []),
        (MS, 2, 1, "compact", []),
        (MS, 2, 1, "", []),
        (MS, 1, " +1 ", "delete", []),
        (MS, None, -1, None, []),
        (BYTES, -5, 0, "delete", CERTAIN),
        (BYTES, 0, -5, "delete", []),
        (LAG, 2, 1, "compact", CERTAIN),
        (LAG, 2, -1, "compact", POSSIBLE),
        (LAG, 2, 1, "delete", []),
        (TOMBSTONES, 2, 1, "compact", CERTAIN),
        (TOMBSTONES, 1, 2, "compact", []),
        (OFFSETS, 2, 1, None, CERTAIN),
        (OFFSETS, 2, -1, None, POSSIBLE),
        (POLICY, "compact", "compact,delete", None, CERTAIN),
        (POLICY, "delete", "compact", None, CERTAIN),
        (POLICY, None, "delete", None, POSSIBLE),
        (POLICY, "delete", None, None, POSSIBLE),
        (POLICY, "compact,delete", "delete", None, []),
        (POLICY, None, "", None, []),
        (TIERED, " TRUE", "false", None, CERTAIN),
        (TIERED, "true", None, None, POSSIBLE),
        (TIERED, None, "false", None, POSSIBLE),
        (TIERED, "false", None, None, []),
        (TIERED, None, "true", None, []),
        ("local.retention.ms", 2, 1, "delete", []),
    ],
)
def test_a_loss_is_certain_only_if_all_that_it_depends_on_is_known(key, old, new, policy, expected):
    found = losses(values(**{POLICY: policy, key: old}), values(**{POLICY: policy, key: new}))
    assert [loss.is_certain for loss in found] == expected
    assert all(loss.key == key and "env:" not in loss.change + loss.effect for loss in found)


def test_a_loss_names_both_values_and_its_effect():
    [loss] = losses({MS: str(365 * DAY)}, {MS: str(30 * DAY)})
    assert loss.change == "30 days instead of 365 days"
    assert loss.effect == "brokers delete the records that are older than 30 days"


def test_a_default_counts_under_every_policy_because_a_topic_can_have_its_own():
    before, after = ({POLICY: "delete", TOMBSTONES: text} for text in "21")
    assert losses(before, after) == []
    assert [loss.is_certain for loss in losses_of_defaults(before, after)] == CERTAIN


@pytest.mark.parametrize(
    ("key", "number", "words"),
    [
        (MS, 0, "0 ms"),
        (MS, 168, "168 ms"),
        (MS, DAY, "1 day"),
        (MS, 36 * 3_600_000, "36 hours"),
        (MS, DAY + DAY // 2 + 1, "about 1.5 days"),
        (MS, -1, "no limit"),
        (OFFSETS, 10_080, "7 days"),
        (BYTES, 1, "1 byte"),
        (BYTES, 10**10, "about 9.3 GiB"),
    ],
)
def test_a_limit_is_described_in_a_fitting_unit(key, number, words):
    assert describe_limit(key, number) == words


@pytest.mark.parametrize(
    "properties",
    [
        {"log.retention.hours": "720"},
        {"log.retention.hours": "720", "log.retention.minutes": "5"},
        {"log.retention.hours": "720", "log.retention.minutes": "5", "log.retention.ms": "168"},
        {"log.retention.hours": "-1"},
    ],
)
def test_a_file_and_broker_properties_are_read_alike(properties):
    assert values_in_file(properties)[MS] == defaults_of(properties, {})[MS]


def test_a_whole_file_has_kafkas_defaults_but_a_placeholder_stays_unknown():
    in_empty_file = values_in_file({})
    assert all(in_empty_file[key] == TOPIC_KEYS[key].default for key in (POLICY, MS, BYTES, LAG, TOMBSTONES))
    found = losses_of_defaults(in_empty_file, values_in_file({"log.retention.hours": "${env:HOURS}"}))
    assert [loss.is_certain for loss in found] == POSSIBLE


# --- every key is classified

HARMLESS_TOPIC_KEYS = {
    "They apply only to new records.": "compression.type compression.gzip.level compression.lz4.level "
    "compression.zstd.level max.message.bytes max.decompressed.message.bytes message.format.version "
    "message.timestamp.type message.timestamp.after.max.ms message.timestamp.before.max.ms "
    "message.timestamp.difference.max.ms errors.deadletterqueue.group.enable",
    "They decide how soon brokers remove what the retention no longer keeps.": "segment.bytes segment.ms "
    "segment.jitter.ms segment.index.bytes internal.segment.bytes file.delete.delay.ms max.compaction.lag.ms "
    "min.cleanable.dirty.ratio",
    "They move records between tiers.": "local.retention.ms local.retention.bytes remote.copy.lag.ms "
    "remote.copy.lag.bytes remote.log.copy.disable",
    "It acts only when remote.storage.enable changes.": "remote.log.delete.on.disable",
    "They matter only in a failure.": "min.insync.replicas flush.ms flush.messages unclean.leader.election.enable",
    "They remove nothing.": "index.interval.bytes preallocate message.downconversion.enable "
    "leader.replication.throttled.replicas follower.replication.throttled.replicas",
}
HARMLESS_BROKER_KEYS = {
    "They decide how soon brokers remove what the retention no longer keeps.": (
        "log.cleaner.backoff.ms log.cleaner.dedupe.buffer.size log.cleaner.enable log.cleaner.io.buffer.load.factor "
        "log.cleaner.io.buffer.size log.cleaner.io.max.bytes.per.second log.cleaner.threads "
        "log.initial.task.delay.ms log.retention.check.interval.ms log.roll.hours log.roll.jitter.hours "
        "offsets.retention.check.interval.ms remote.log.manager.expiration.thread.pool.size "
        "share.coordinator.state.topic.prune.interval.ms "
    ),
    "They say where records are. A change can hide records from a broker, but deletes none.": (
        "log.dir log.dirs cordoned.* remote.* "
    ),
    "They apply only to new records or topics.": (
        "log.message.downconversion.enable log.message.format.version log.message.timestamp.difference.max.ms auto.* "
        "default.* errors.* "
    ),
    "They matter only in a failure.": (
        "log.dir.failure.timeout.ms log.flush.offset.checkpoint.interval.ms log.flush.scheduler.interval.ms "
        "log.flush.start.offset.checkpoint.interval.ms unclean.leader.election.interval.ms eligible.* "
    ),
    "They concern the requests with which a user deletes something.": (
        "delete.records.purgatory.purge.interval.requests delete.topic.enable "
    ),
    "They end tokens, idle producers and open transactions, and no committed record or offset.": (
        "delegation.token.expiry.check.interval.ms delegation.token.expiry.time.ms "
        "producer.id.expiration.check.interval.ms producer.id.expiration.ms "
        "transaction.abort.timed.out.transaction.cleanup.interval.ms "
        "transaction.remove.expired.transaction.cleanup.interval.ms transactional.id.expiration.ms "
    ),
    "They concern the metadata log, whose snapshots keep the state.": (
        "internal.metadata.delete.delay.millis metadata.max.retention.bytes metadata.max.retention.ms "
        "internal.metadata.* metadata.* controller.* "
    ),
    "They concern coordinators, and no retention.": (
        "add.* group.* offset.* offsets.* producer.* share.* transaction.* "
    ),
    "They concern connections, logins and permissions.": (
        "advertised.* alter.* authorizer.* client.* connection.* connections.* control.* create.* delegation.* "
        "early.* inter.* listener.* listeners* max.* password.* principal.* queued.* quota.* request.* sasl.* "
        "security.* socket.* ssl.* "
    ),
    "They concern processes, replication and metrics.": (
        "background.* broker.* config.* controlled.* fetch.* follower.* initial.* kafka.* leader.* metric.* "
        "metrics.* node.* num.* process.* replica.* replication.* reserved.* server.* telemetry.* unstable.* "
    ),
}
"""Names, and prefixes that end in `*`. The default of a topic config has the class of that config."""
SUSPECT_WORDS = re.compile(r"^log\.|retention|expir|delete|clean|compact|prune|remove")
"""A key with one of these words must be named in full."""
CLASSIFIED_BY_PREFIX = 336
"""Before you change this number, make sure that the reason for each new key's prefix is true of that key."""


def test_every_topic_config_can_lose_records_or_has_a_reason_why_it_cannot():
    assert sorted(TOPIC_KEYS) == sorted([*retention.TOPIC_KEYS, *" ".join(HARMLESS_TOPIC_KEYS.values()).split()])


def test_every_broker_config_can_lose_records_or_has_a_reason_why_it_cannot():
    synonyms = broker_keys.BROKER_SYNONYMS
    losing = {name for names in retention.PROPERTIES_OF.values() for name in names}
    assert {key for key, name in synonyms.items() if name in losing} == set(retention.TOPIC_KEYS) - {TIERED}

    known = {*broker_keys.DYNAMIC_KEYS, *broker_keys.STATIC_KEYS, *broker_keys.HARMLESS_KEYS, *PROPERTIES}
    listed = " ".join(HARMLESS_BROKER_KEYS.values()).split()
    assert losing <= known
    assert losing.isdisjoint(listed)
    prefixes = tuple(word.removesuffix("*") for word in listed if word.endswith("*"))
    unnamed = known - losing - set(synonyms.values()) - set(listed)
    assert sorted(name for name in unnamed if SUSPECT_WORDS.search(name) or not name.startswith(prefixes)) == []
    assert len(unnamed) == CLASSIFIED_BY_PREFIX


# --- what simulated brokers delete. They have no tiered storage, and committed offsets never expire there.

GRID = {
    POLICY: ["", "delete", "compact", "compact,delete"],
    MS: ["-1", "4000", "8000"],
    BYTES: ["-1", "400", "600"],
    LAG: ["0", "2000"],
    TOMBSTONES: ["100", "1000"],
}
CONFIGS = [dict(zip(GRID, texts, strict=True)) for texts in itertools.product(*GRID.values())]
WITNESSES = [
    [("a=1", 10_000), ("b=1", 6000), ("c=1", 0)],
    [("a=1", 3000), ("a=1", 2900), ("b", 2800), ("c=1", 1000), ("c=1", 900)],
    [(f"{key}=1", 0) for key in "abcdefghijk"],
]
"""Logs that the limits on age, compaction and size each shorten. A random log may lack the records for one of them."""


def random_log(chance, count, age_max_ms):
    """Pairs of a record and its age in ms. A record without `=` is a tombstone."""
    ages = sorted((chance.randrange(age_max_ms) for _ in range(count)), reverse=True)
    keys = "abcdefghijklmnopqrstuvwxyz"[: count * 2 // 3]
    return [(chance.choice(keys) + chance.choice(["=1", "=1", ""]), age) for age in ages]


async def kept_offsets(config, log):
    """Each record has a segment of its own, so that only the rules decide, and not where segments end."""
    settings = {broker_keys.BROKER_SYNONYMS[key]: text for key, text in config.items()}
    policy = Replicas([11], 0, settings)._policy(MetadataImage(), 11, "t")
    scene = CleanedScene(**policy._replace(segment_bytes=1)._asdict())
    for record, age_ms in log:
        scene.write(record, timestamp=NOW_MS - age_ms)
    await scene.cleaner.clean_logs()
    scene.now_ms += 500  # A tombstone survives its first compaction.
    await scene.cleaner.clean_logs()
    return scene.visible()


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
async def test_a_loss_is_reported_exactly_if_brokers_delete_more(seed):
    chance = random.Random(seed)
    logs = [*WITNESSES, random_log(chance, 12, 3000), random_log(chance, 12, 12_000)]
    kept = []
    for config in CONFIGS:
        kept.append({(number, offset) for number, log in enumerate(logs) for offset in await kept_offsets(config, log)})

    pairs = list(itertools.product(zip(CONFIGS, kept, strict=True), repeat=2))
    for (before, kept_before), (after, kept_after) in chance.sample(pairs, 4000):
        found = losses(before, after)
        assert all(loss.is_certain for loss in found)
        if kept_before <= kept_after:
            # Gaining `delete` counts even while nothing is limited, because a limit is often set next.
            only_gains_delete = [loss.key for loss in found] == [POLICY] and "beyond the retention" in found[0].effect
            assert not found or (only_gains_delete and after[MS] == after[BYTES] == "-1"), (before, after)
            continue
        assert found, (before, after)

        # To know less must never hide the loss. A setting that is missing on both sides has not changed.
        hidden = chance.choice(list(GRID))
        partly_before, partly_after = ({key: one[key] for key in GRID if key != hidden} for one in (before, after))
        assert losses(partly_before, after), (hidden, before, after)
        assert losses(before, partly_after), (hidden, before, after)
