"""The configs of Kafka's brokers of 3.9 to 4.4: their names, and the rule of each that can change at run time.

A rule has the type and range that Kafka declares for the key, and also the limits that a broker checks only when it
applies the value. tests/kafka/real/test_broker_configs.py compares the table with real brokers, and
tests/kafka/lab/compare_release.py with Kafka's jars.
"""

import ipaddress
import re
from collections.abc import Mapping
from enum import Enum, auto

import msgspec

from yakt.metadata.config_keys import (
    CORDONED_LOG_DIRS,
    INT_MAX,
    JAVA_BLANKS,
    LONG_MAX,
    TOPIC_KEYS,
    Check,
    any_text,
    boolean,
    int_from,
    long_from,
    no_empty_part,
    number_in,
    one_of,
    parse_double,
    split_list,
)
from yakt.metadata.rows import PROTOCOLS

BROKER_SYNONYMS = {
    "cleanup.policy": "log.cleanup.policy",
    "compression.type": "compression.type",
    "compression.gzip.level": "compression.gzip.level",
    "compression.lz4.level": "compression.lz4.level",
    "compression.zstd.level": "compression.zstd.level",
    "delete.retention.ms": "log.cleaner.delete.retention.ms",
    "file.delete.delay.ms": "log.segment.delete.delay.ms",
    "flush.messages": "log.flush.interval.messages",
    "flush.ms": "log.flush.interval.ms",
    "index.interval.bytes": "log.index.interval.bytes",
    "local.retention.bytes": "log.local.retention.bytes",
    "local.retention.ms": "log.local.retention.ms",
    "max.compaction.lag.ms": "log.cleaner.max.compaction.lag.ms",
    "max.decompressed.message.bytes": "max.decompressed.message.bytes",
    "max.message.bytes": "message.max.bytes",
    "message.timestamp.after.max.ms": "log.message.timestamp.after.max.ms",
    "message.timestamp.before.max.ms": "log.message.timestamp.before.max.ms",
    "message.timestamp.type": "log.message.timestamp.type",
    "min.cleanable.dirty.ratio": "log.cleaner.min.cleanable.ratio",
    "min.compaction.lag.ms": "log.cleaner.min.compaction.lag.ms",
    "min.insync.replicas": "min.insync.replicas",
    "preallocate": "log.preallocate",
    "remote.copy.lag.bytes": "log.remote.copy.lag.bytes",
    "remote.copy.lag.ms": "log.remote.copy.lag.ms",
    "retention.bytes": "log.retention.bytes",
    "retention.ms": "log.retention.ms",
    "segment.bytes": "log.segment.bytes",
    "segment.index.bytes": "log.index.size.max.bytes",
    "segment.jitter.ms": "log.roll.jitter.ms",
    "segment.ms": "log.roll.ms",
    "unclean.leader.election.enable": "unclean.leader.election.enable",
}
"""The broker config that gives a topic config its default (Kafka's ServerTopicConfigSynonyms)."""


class Scope(Enum):
    """Where a config can be set. A listener's configs start with `listener.name.NAME.`."""

    CLUSTER = auto()
    """For all brokers, or for one."""
    CLUSTER_OR_LISTENER = auto()
    """For all brokers or for one, with or without the prefix of a listener."""
    BROKER = auto()
    """For one broker, with or without the prefix of a listener."""
    LISTENER = auto()
    """For one broker, and only with the prefix of a listener."""


class BrokerKey(msgspec.Struct, frozen=True):
    """A config that brokers apply without a restart."""

    check: Check
    scope: Scope = Scope.CLUSTER
    check_in_3_9: Check | None = None
    """The rule of Kafka 3.9, if it accepts more than `check`."""
    list_default: str | None = None
    """For a list, the value that APPEND and SUBTRACT start from. None for other types."""
    threads: int | None = None
    """For the size of a thread pool, Kafka's default. A running broker at most halves or doubles such a size."""
    threads_in_3_9: int | None = None
    """The default of Kafka 3.9, if it differs from `threads`."""
    usual_max: int | None = None
    """The largest value that a broker accepts unless its file allows more."""


# --- Rules for single values. Their messages never repeat the value, because HEALTH shows them to anybody.

_ANY_LONG = long_from(-LONG_MAX - 1)
_SHORT = number_in("SHORT", -(2**15), 2**15 - 1)
_CLASS_NAME = re.compile(r"(?!\d)[\w$]+(\.(?!\d)[\w$]+)*")
_LISTENER = re.compile(r"(.+)://\[?[0-9a-zA-Z%._:-]*\]?:([0-9]{1,5})")


def _double(value: str) -> str | None:
    return "Not a number of type DOUBLE" if parse_double(value) is None else None


def _retention_ms(value: str) -> str | None:
    wrong = _ANY_LONG(value)
    if wrong is None and int(value.strip(JAVA_BLANKS)) == 0:
        return "Value must be at least 1, or -1 for no limit"
    return wrong


def _class_name(value: str) -> str | None:
    return None if _CLASS_NAME.fullmatch(value) else "Not the name of a Java class"


def _class_names(value: str) -> str | None:
    return next(filter(None, map(_class_name, split_list(value))), None)


def _listeners(value: str) -> str | None:
    found = [_LISTENER.fullmatch(part) for part in split_list(value)]
    names = {one[1].upper() for one in found if one is not None and int(one[2]) <= 65_535}
    is_valid = 0 < len(names) == len(found)
    return None if is_valid else "Value must be a list of NAME://HOST:PORT, each with a name of its own"


def _pairs(value: str) -> list[tuple[str, str]]:
    """The parts of a list such as `a:1,b:2`, each split at its last colon."""
    parts = (part.rpartition(":") for part in split_list(value.rstrip(",")))
    return [(name.strip(JAVA_BLANKS), item.strip(JAVA_BLANKS)) for name, _, item in parts]


def _protocol_map(value: str) -> str | None:
    pairs = _pairs(value)
    if pairs and all(name and protocol.upper() in PROTOCOLS for name, protocol in pairs):
        return None
    return f"Value must be a list of NAME:PROTOCOL, with the protocols {', '.join(PROTOCOLS)}"


def _is_host(text: str) -> bool:
    if ":" not in text:
        return re.fullmatch(r"[0-9a-zA-Z%._-]+", text) is not None
    try:
        ipaddress.IPv6Address(text.strip("[]"))
    except ValueError:
        return False
    return True


def _connection_overrides(value: str) -> str | None:
    is_valid = all(_is_host(host) and int_from(-INT_MAX - 1)(count) is None for host, count in _pairs(value))
    return None if is_valid else "Value must be a list of HOST:COUNT"


# --- The keys


def _each(names: str, key: BrokerKey) -> dict[str, BrokerKey]:
    return dict.fromkeys(names.split(), key)


K = BrokerKey
_POSITIVE = int_from(1)
_GROUP_KINDS = ("consumer", "share", "streams")
DYNAMIC_KEYS: Mapping[str, BrokerKey] = {
    # The defaults of topics have the rule of the topic's config, except for the three that follow them.
    **{name: K(TOPIC_KEYS[topic_key].check) for topic_key, name in BROKER_SYNONYMS.items()},
    "log.cleanup.policy": K(TOPIC_KEYS["cleanup.policy"].check, list_default="delete"),
    "log.retention.ms": K(_retention_ms),
    "log.segment.bytes": K(TOPIC_KEYS["segment.bytes"].check, check_in_3_9=int_from(14)),
    "log.message.downconversion.enable": K(boolean),
    "log.message.timestamp.difference.max.ms": K(long_from(0)),
    # Thread pools
    "background.threads": K(_POSITIVE, threads=10),
    "log.cleaner.threads": K(_POSITIVE, threads=1),
    "num.io.threads": K(_POSITIVE, threads=8),
    "num.network.threads": K(_POSITIVE, Scope.CLUSTER_OR_LISTENER, threads=3),
    "num.recovery.threads.per.data.dir": K(_POSITIVE, threads=2, threads_in_3_9=1),
    "num.replica.fetchers": K(_POSITIVE, threads=1),
    "remote.log.manager.copier.thread.pool.size": K(_POSITIVE, threads=10),
    "remote.log.manager.expiration.thread.pool.size": K(_POSITIVE, threads=10),
    "remote.log.manager.follower.thread.pool.size": K(_POSITIVE, threads=2),
    "remote.log.reader.threads": K(_POSITIVE, threads=10),
    # The log cleaner. Each of its threads needs more than 1 MiB of the buffer.
    "log.cleaner.backoff.ms": K(long_from(0)),
    "log.cleaner.dedupe.buffer.size": K(long_from(2**20 + 1)),
    "log.cleaner.io.buffer.size": K(int_from(0)),
    **_each("log.cleaner.io.buffer.load.factor log.cleaner.io.max.bytes.per.second", K(_double)),
    # Replication and tiered storage
    **_each(
        "follower.replication.throttled.rate leader.replication.throttled.rate "
        "replica.alter.log.dirs.io.max.bytes.per.second",
        K(long_from(0)),
    ),
    **_each(
        "remote.list.offsets.request.timeout.ms remote.log.index.file.cache.total.size.bytes "
        "remote.log.manager.copy.max.bytes.per.second remote.log.manager.fetch.max.bytes.per.second",
        K(long_from(1)),
    ),
    "remote.fetch.max.wait.ms": K(_POSITIVE),
    "follower.fetch.last.tiered.offset.enable": K(boolean),
    CORDONED_LOG_DIRS: K(no_empty_part, Scope.BROKER, list_default=""),
    # Coordinators
    **{f"group.{kind}.assignment.interval.ms": K(int_from(0), usual_max=15_000) for kind in _GROUP_KINDS},
    **{f"{kind}.coordinator.cached.buffer.max.bytes": K(int_from(2**19)) for kind in ("group", "share")},
    **{f"group.{kind}.assignor.offload.enable": K(boolean) for kind in _GROUP_KINDS},
    "errors.deadletterqueue.auto.create.topics.enable": K(boolean),
    "errors.deadletterqueue.topic.name.prefix": K(any_text),
    "producer.id.expiration.ms": K(_POSITIVE),
    "transaction.partition.verification.enable": K(boolean),
    # Plug-ins
    "config.providers": K(any_text, list_default=""),
    "metric.reporters": K(_class_names, list_default="org.apache.kafka.common.metrics.JmxReporter"),
    **_each("principal.builder.class ssl.engine.factory.class", K(_class_name, Scope.BROKER)),
    # Listeners
    **_each("max.connection.creation.rate max.connections", K(_POSITIVE, Scope.CLUSTER_OR_LISTENER)),
    "max.connections.per.ip": K(int_from(0)),
    "max.connections.per.ip.overrides": K(_connection_overrides),
    "listeners": K(_listeners, Scope.BROKER, list_default="PLAINTEXT://:9092"),
    "listener.security.protocol.map": K(_protocol_map, Scope.BROKER),
    # SASL
    "sasl.enabled.mechanisms": K(no_empty_part, Scope.BROKER, any_text, "GSSAPI"),
    "sasl.kerberos.principal.to.local.rules": K(no_empty_part, Scope.BROKER, any_text, "DEFAULT"),
    "sasl.kerberos.min.time.before.relogin": K(_ANY_LONG, Scope.BROKER),
    **_each("sasl.login.refresh.buffer.seconds sasl.login.refresh.min.period.seconds", K(_SHORT, Scope.BROKER)),
    **_each(
        "sasl.kerberos.ticket.renew.jitter sasl.kerberos.ticket.renew.window.factor "
        "sasl.login.refresh.window.factor sasl.login.refresh.window.jitter",
        K(_double, Scope.BROKER),
    ),
    **_each(
        "sasl.jaas.config sasl.kerberos.kinit.cmd sasl.kerberos.service.name sasl.mechanism.inter.broker.protocol",
        K(any_text, Scope.BROKER),
    ),
    # TLS
    "ssl.cipher.suites": K(no_empty_part, Scope.BROKER, any_text, ""),
    "ssl.enabled.protocols": K(no_empty_part, Scope.BROKER, any_text, "TLSv1.2,TLSv1.3"),
    "ssl.client.auth": K(one_of("required", "requested", "none"), Scope.BROKER),
    **_each(
        "ssl.endpoint.identification.algorithm ssl.keymanager.algorithm ssl.protocol ssl.provider "
        "ssl.secure.random.implementation ssl.trustmanager.algorithm",
        K(any_text, Scope.BROKER),
    ),
    **_each(
        "ssl.key.password ssl.keystore.certificate.chain ssl.keystore.key ssl.keystore.location ssl.keystore.password "
        "ssl.keystore.type ssl.truststore.certificates ssl.truststore.location ssl.truststore.password "
        "ssl.truststore.type",
        K(any_text, Scope.LISTENER),
    ),
}

_NEW_IN_4_4 = """
errors.deadletterqueue.auto.create.topics.enable errors.deadletterqueue.topic.name.prefix
group.consumer.assignor.offload.enable group.share.assignor.offload.enable group.streams.assignor.offload.enable
log.remote.copy.lag.bytes log.remote.copy.lag.ms max.decompressed.message.bytes
"""
NEW_IN_4_4 = frozenset(_NEW_IN_4_4.split())
"""The keys of the table that brokers before 4.4 do not have."""
_NEW_IN_4 = """
config.providers cordoned.log.dirs follower.fetch.last.tiered.offset.enable group.consumer.assignment.interval.ms
group.coordinator.cached.buffer.max.bytes group.share.assignment.interval.ms group.streams.assignment.interval.ms
remote.list.offsets.request.timeout.ms remote.log.manager.copier.thread.pool.size
remote.log.manager.expiration.thread.pool.size remote.log.manager.follower.thread.pool.size remote.log.reader.threads
share.coordinator.cached.buffer.max.bytes
"""
NEW_IN_4 = NEW_IN_4_4.union(_NEW_IN_4.split())
"""The keys of the table that brokers of 3.9 cannot change at run time."""
REMOVED_IN_4 = frozenset({"log.message.downconversion.enable", "log.message.timestamp.difference.max.ms"})
"""The keys of the table that only brokers of 3.9 have."""

_NAMES = """
add.partitions.to.txn.retry.backoff.max.ms add.partitions.to.txn.retry.backoff.ms advertised.listeners
alter.config.policy.class.name alter.log.dirs.replication.quota.window.num
alter.log.dirs.replication.quota.window.size.seconds authorizer.class.name auto.create.topics.enable
auto.include.jmx.reporter auto.leader.rebalance.enable background.threads broker.heartbeat.interval.ms broker.id
broker.id.generation.enable broker.rack broker.session.timeout.ms client.quota.callback.class compression.gzip.level
compression.lz4.level compression.type compression.zstd.level config.providers connection.failed.authentication.delay.ms
connections.max.idle.ms connections.max.reauth.ms control.plane.listener.name controlled.shutdown.enable
controlled.shutdown.max.retries controlled.shutdown.retry.backoff.ms controller.listener.names
controller.performance.always.log.threshold.ms controller.performance.sample.period.ms
controller.quorum.append.linger.ms controller.quorum.auto.join.enable controller.quorum.bootstrap.servers
controller.quorum.election.backoff.max.ms controller.quorum.election.timeout.ms controller.quorum.fetch.max.bytes
controller.quorum.fetch.snapshot.max.bytes controller.quorum.fetch.timeout.ms controller.quorum.request.timeout.ms
controller.quorum.retry.backoff.ms controller.quorum.voters controller.quota.window.num
controller.quota.window.size.seconds controller.socket.timeout.ms cordoned.log.dirs create.topic.policy.class.name
default.replication.factor delegation.token.expiry.check.interval.ms delegation.token.expiry.time.ms
delegation.token.max.lifetime.ms delete.records.purgatory.purge.interval.requests delete.topic.enable
early.start.listeners eligible.leader.replicas.enable errors.deadletterqueue.auto.create.topics.enable
errors.deadletterqueue.topic.name.prefix fetch.max.bytes fetch.purgatory.purge.interval.requests
follower.fetch.last.tiered.offset.enable follower.replication.throttled.rate group.consumer.assignment.interval.ms
group.consumer.assignor.offload.enable group.consumer.assignors group.consumer.heartbeat.interval.ms
group.consumer.max.assignment.interval.ms group.consumer.max.heartbeat.interval.ms group.consumer.max.session.timeout.ms
group.consumer.max.size group.consumer.migration.policy group.consumer.min.assignment.interval.ms
group.consumer.min.heartbeat.interval.ms group.consumer.min.session.timeout.ms group.consumer.regex.refresh.interval.ms
group.consumer.session.timeout.ms group.coordinator.append.linger.ms group.coordinator.background.threads
group.coordinator.cached.buffer.max.bytes group.coordinator.new.enable group.coordinator.rebalance.protocols
group.coordinator.threads group.initial.rebalance.delay.ms group.max.session.timeout.ms group.max.size
group.min.session.timeout.ms group.share.assignment.interval.ms group.share.assignor.offload.enable
group.share.assignors group.share.delivery.count.limit group.share.dlq.manager.class.name group.share.enable
group.share.heartbeat.interval.ms group.share.initialize.retry.interval.ms group.share.max.assignment.interval.ms
group.share.max.delivery.count.limit group.share.max.groups group.share.max.heartbeat.interval.ms
group.share.max.partition.max.record.locks group.share.max.record.lock.duration.ms group.share.max.session.timeout.ms
group.share.max.share.sessions group.share.max.size group.share.min.assignment.interval.ms
group.share.min.delivery.count.limit group.share.min.heartbeat.interval.ms group.share.min.partition.max.record.locks
group.share.min.record.lock.duration.ms group.share.min.session.timeout.ms group.share.partition.max.record.locks
group.share.persister.class.name group.share.record.lock.duration.ms group.share.session.timeout.ms
group.streams.acceptable.recovery.lag group.streams.assignment.interval.ms group.streams.assignor.offload.enable
group.streams.assignors group.streams.heartbeat.interval.ms group.streams.initial.rebalance.delay.ms
group.streams.max.assignment.interval.ms group.streams.max.heartbeat.interval.ms group.streams.max.session.timeout.ms
group.streams.max.size group.streams.max.standby.replicas group.streams.max.warmup.replicas
group.streams.min.assignment.interval.ms group.streams.min.heartbeat.interval.ms group.streams.min.session.timeout.ms
group.streams.min.task.offset.interval.ms group.streams.num.standby.replicas group.streams.num.warmup.replicas
group.streams.rack.aware.assignment.tags group.streams.session.timeout.ms group.streams.task.offset.interval.ms
group.streams.topology.description.plugin.class initial.broker.registration.timeout.ms inter.broker.listener.name
inter.broker.protocol.version internal.metadata.delete.delay.millis internal.metadata.log.segment.bytes
internal.metadata.max.batch.size.in.bytes kafka.metrics.polling.interval.secs kafka.metrics.reporters
leader.imbalance.check.interval.seconds leader.imbalance.per.broker.percentage leader.replication.throttled.rate
listener.security.protocol.map listeners log.cleaner.backoff.ms log.cleaner.dedupe.buffer.size
log.cleaner.delete.retention.ms log.cleaner.enable log.cleaner.io.buffer.load.factor log.cleaner.io.buffer.size
log.cleaner.io.max.bytes.per.second log.cleaner.max.compaction.lag.ms log.cleaner.min.cleanable.ratio
log.cleaner.min.compaction.lag.ms log.cleaner.threads log.cleanup.policy log.dir log.dir.failure.timeout.ms log.dirs
log.flush.interval.messages log.flush.interval.ms log.flush.offset.checkpoint.interval.ms
log.flush.scheduler.interval.ms log.flush.start.offset.checkpoint.interval.ms log.index.interval.bytes
log.index.size.max.bytes log.initial.task.delay.ms log.local.retention.bytes log.local.retention.ms
log.message.downconversion.enable log.message.format.version log.message.timestamp.after.max.ms
log.message.timestamp.before.max.ms log.message.timestamp.difference.max.ms log.message.timestamp.type log.preallocate
log.remote.copy.lag.bytes log.remote.copy.lag.ms log.retention.bytes log.retention.check.interval.ms log.retention.hours
log.retention.minutes log.retention.ms log.roll.hours log.roll.jitter.hours log.roll.jitter.ms log.roll.ms
log.segment.bytes log.segment.delete.delay.ms max.connection.creation.rate max.connections max.connections.per.ip
max.connections.per.ip.overrides max.decompressed.message.bytes max.incremental.fetch.session.cache.slots
max.request.partition.size.limit message.max.bytes metadata.log.dir metadata.log.max.record.bytes.between.snapshots
metadata.log.max.snapshot.interval.ms metadata.log.segment.bytes metadata.log.segment.min.bytes metadata.log.segment.ms
metadata.max.idle.interval.ms metadata.max.retention.bytes metadata.max.retention.ms metric.reporters
metrics.num.samples metrics.recording.level metrics.sample.window.ms min.insync.replicas node.id num.io.threads
num.network.threads num.partitions num.recovery.threads.per.data.dir num.replica.alter.log.dirs.threads
num.replica.fetchers offset.metadata.max.bytes offsets.commit.required.acks offsets.commit.timeout.ms
offsets.load.buffer.size offsets.retention.check.interval.ms offsets.retention.minutes offsets.topic.compression.codec
offsets.topic.num.partitions offsets.topic.replication.factor offsets.topic.segment.bytes
password.encoder.cipher.algorithm password.encoder.iterations password.encoder.key.length
password.encoder.keyfactory.algorithm principal.builder.class process.roles producer.id.expiration.check.interval.ms
producer.id.expiration.ms producer.purgatory.purge.interval.requests queued.max.request.bytes queued.max.requests
quota.window.num quota.window.size.seconds remote.fetch.max.wait.ms remote.list.offsets.request.timeout.ms
remote.log.index.file.cache.total.size.bytes remote.log.index.file.cache.ttl.ms
remote.log.manager.copier.thread.pool.size remote.log.manager.copy.max.bytes.per.second
remote.log.manager.copy.quota.window.num remote.log.manager.copy.quota.window.size.seconds
remote.log.manager.expiration.thread.pool.size remote.log.manager.fetch.max.bytes.per.second
remote.log.manager.fetch.quota.window.num remote.log.manager.fetch.quota.window.size.seconds
remote.log.manager.follower.thread.pool.size remote.log.manager.task.interval.ms
remote.log.manager.task.retry.backoff.max.ms remote.log.manager.task.retry.backoff.ms
remote.log.manager.task.retry.jitter remote.log.manager.thread.pool.size remote.log.metadata.custom.metadata.max.bytes
remote.log.metadata.manager.class.name remote.log.metadata.manager.class.path remote.log.metadata.manager.impl.prefix
remote.log.metadata.manager.listener.name remote.log.reader.max.pending.tasks remote.log.reader.threads
remote.log.storage.manager.class.name remote.log.storage.manager.class.path remote.log.storage.manager.impl.prefix
remote.log.storage.system.enable replica.alter.log.dirs.io.max.bytes.per.second replica.fetch.backoff.ms
replica.fetch.max.bytes replica.fetch.min.bytes replica.fetch.response.max.bytes replica.fetch.wait.max.ms
replica.high.watermark.checkpoint.interval.ms replica.lag.time.max.ms replica.selector.class
replica.socket.receive.buffer.bytes replica.socket.timeout.ms replication.quota.window.num
replication.quota.window.size.seconds request.timeout.ms reserved.broker.max.id sasl.client.callback.handler.class
sasl.enabled.mechanisms sasl.kerberos.kinit.cmd sasl.kerberos.min.time.before.relogin
sasl.kerberos.principal.to.local.rules sasl.kerberos.service.name sasl.kerberos.ticket.renew.jitter
sasl.kerberos.ticket.renew.window.factor sasl.login.callback.handler.class sasl.login.class
sasl.login.connect.timeout.ms sasl.login.read.timeout.ms sasl.login.refresh.buffer.seconds
sasl.login.refresh.min.period.seconds sasl.login.refresh.window.factor sasl.login.refresh.window.jitter
sasl.login.retry.backoff.max.ms sasl.login.retry.backoff.ms sasl.mechanism.controller.protocol
sasl.mechanism.inter.broker.protocol sasl.oauthbearer.allow.unverified.audience sasl.oauthbearer.allow.unverified.issuer
sasl.oauthbearer.assertion.algorithm sasl.oauthbearer.assertion.claim.aud sasl.oauthbearer.assertion.claim.exp.seconds
sasl.oauthbearer.assertion.claim.iss sasl.oauthbearer.assertion.claim.jti.include
sasl.oauthbearer.assertion.claim.nbf.seconds sasl.oauthbearer.assertion.claim.sub sasl.oauthbearer.assertion.file
sasl.oauthbearer.assertion.private.key.file sasl.oauthbearer.assertion.template.file
sasl.oauthbearer.client.credentials.client.id sasl.oauthbearer.clock.skew.seconds sasl.oauthbearer.expected.audience
sasl.oauthbearer.expected.issuer sasl.oauthbearer.jwks.endpoint.refresh.ms
sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms sasl.oauthbearer.jwks.endpoint.retry.backoff.ms
sasl.oauthbearer.jwks.endpoint.url sasl.oauthbearer.jwt.retriever.class sasl.oauthbearer.jwt.validator.class
sasl.oauthbearer.scope sasl.oauthbearer.scope.claim.name sasl.oauthbearer.sub.claim.name
sasl.oauthbearer.token.endpoint.url sasl.server.callback.handler.class sasl.server.max.receive.size
security.inter.broker.protocol security.providers server.max.startup.time.ms share.coordinator.append.linger.ms
share.coordinator.cached.buffer.max.bytes share.coordinator.cold.partition.snapshot.interval.ms
share.coordinator.load.buffer.size share.coordinator.snapshot.update.records.per.snapshot
share.coordinator.state.topic.compression.codec share.coordinator.state.topic.min.isr
share.coordinator.state.topic.num.partitions share.coordinator.state.topic.prune.interval.ms
share.coordinator.state.topic.replication.factor share.coordinator.state.topic.segment.bytes share.coordinator.threads
share.coordinator.write.timeout.ms share.fetch.purgatory.purge.interval.requests socket.connection.setup.timeout.max.ms
socket.connection.setup.timeout.ms socket.listen.backlog.size socket.receive.buffer.bytes socket.request.max.bytes
socket.send.buffer.bytes ssl.allow.dn.changes ssl.allow.san.changes ssl.cipher.suites ssl.client.auth
ssl.enabled.protocols ssl.endpoint.identification.algorithm ssl.engine.factory.class ssl.keymanager.algorithm
ssl.keystore.location ssl.keystore.type ssl.principal.mapping.rules ssl.protocol ssl.provider
ssl.secure.random.implementation ssl.trustmanager.algorithm ssl.truststore.location ssl.truststore.type
telemetry.max.bytes transaction.abort.timed.out.transaction.cleanup.interval.ms transaction.max.timeout.ms
transaction.partition.verification.enable transaction.remove.expired.transaction.cleanup.interval.ms
transaction.state.log.load.buffer.size transaction.state.log.min.isr transaction.state.log.num.partitions
transaction.state.log.replication.factor transaction.state.log.segment.bytes transaction.two.phase.commit.enable
transactional.id.expiration.ms unclean.leader.election.enable unclean.leader.election.interval.ms
unstable.api.versions.enable unstable.feature.versions.enable
"""
HARMLESS_KEYS = frozenset(_NAMES.split())
"""The names of the configs of brokers, except those of the type PASSWORD and those for ZooKeeper."""
_STATIC_PASSWORDS = """
delegation.token.master.key delegation.token.secret.key password.encoder.old.secret password.encoder.secret
sasl.oauthbearer.assertion.private.key.passphrase sasl.oauthbearer.client.credentials.client.secret
"""
STATIC_KEYS = HARMLESS_KEYS.union(_STATIC_PASSWORDS.split()).difference(DYNAMIC_KEYS)
"""The configs that brokers read only from their files."""
