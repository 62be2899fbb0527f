"""The properties that Kafka's controllers read from their own files, and the settings of a node that replace them.

Setting such a property only in the brokers' files does not have the effect that its name promises.
"""

from yakt.metadata.broker_properties import ONLY_REPORTED, PROPERTIES

_POLICIES = "[[controller.topic_policies]]"
ONLY_OF_NODES = {
    "alter.config.policy.class.name": _POLICIES,
    "auto.leader.rebalance.enable": "auto_leader_rebalance in [controller]",
    "broker.session.timeout.ms": "broker_session_timeout_ms in [controller]",
    "create.topic.policy.class.name": _POLICIES,
    "delegation.token.expiry.check.interval.ms": "expiry_check_interval_ms in [tokens]",
    "delegation.token.expiry.time.ms": "expiry_time_ms in [tokens]",
    "delegation.token.max.lifetime.ms": "max_lifetime_ms in [tokens]",
    "delete.topic.enable": "topic_deletion in [controller]",
    "leader.imbalance.check.interval.seconds": "leader_rebalance_interval_ms in [controller]",
}
"""The properties that only the controller acts on, each with the node's setting."""
ALSO_OF_NODES = {
    "allow.everyone.if.no.acl.found": "allow_without_acl in [access]",
    "authorizer.class.name": "super_users in [access]",
    "controller.quorum.election.timeout.ms": "election_timeout_ms in [quorum]",
    "controller.quorum.fetch.timeout.ms": "fetch_timeout_ms in [quorum]",
    "default.replication.factor": "default_replication in [controller]",
    "delegation.token.master.key": "key_file in [tokens]",
    "delegation.token.secret.key": "key_file in [tokens]",
    "metadata.log.max.record.bytes.between.snapshots": "snapshot_bytes in [log]",
    "metadata.log.max.snapshot.interval.ms": "snapshot_interval_ms in [log]",
    "metadata.log.segment.bytes": "segment_bytes in [log]",
    "metadata.max.retention.bytes": "retention_bytes in [log]",
    "metadata.max.retention.ms": "retention_ms in [log]",
    "num.partitions": "default_partitions in [controller]",
    "remote.log.storage.system.enable": "tiered_storage in [controller]",
    "super.users": "super_users in [access]",
    **{
        name: "broker_properties in [controller]"
        for name in PROPERTIES.keys() - ONLY_REPORTED
        if name.startswith("group.")
    },
}
"""The properties that both the controller and the brokers act on, each for its own work. For example, a broker that has
`num.partitions` in its file uses that for the topics that it creates automatically."""
WITHOUT_SETTING = {
    "controller.quorum.auto.join.enable": "use QUORUM ADD",
    "eligible.leader.replicas.enable": "use FEATURE SET eligible.leader.replicas.version",
    "leader.imbalance.per.broker.percentage": "they elect every preferred leader that is in sync",
    "metadata.max.idle.interval.ms": "they always use 500 ms",
    "unclean.leader.election.interval.ms": "they always use five minutes",
}
"""The properties of the controller for which nodes have no setting, each with what applies instead."""


def advice_on_controller_key(key: str) -> str | None:
    """The warning for a stored broker config that belongs into the controller's file; None for any other key."""
    if key in ONLY_OF_NODES:
        return (
            f"{key} has no effect here or in the brokers' files, because the nodes decide it: set "
            f"{ONLY_OF_NODES[key]} in every node's file, and restart the nodes one at a time"
        )
    if key in ALSO_OF_NODES:
        return (
            f"{key} has no effect here: set {ALSO_OF_NODES[key]} in every node's file, and restart the nodes one at a "
            f"time; for their own part, brokers read {key} only from their files, when they start"
        )
    if key in WITHOUT_SETTING:
        return (
            f"{key} has no effect here or in the brokers' files, and nodes have no such setting: {WITHOUT_SETTING[key]}"
        )
    return None
