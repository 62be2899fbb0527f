"""The requests of the steps, made from rows of the image."""

from collections import defaultdict

from tests.bench.bulk.controllers import Frame
from yakt.kafka import apis
from yakt.kafka.messages import brokers, configs, security, topics
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG

TIMEOUT_MS = 60_000
ASSIGNED_MAX = 2250
"""Kafka's limit for one AssignReplicasToDirs."""


def grouped(items, key):
    groups = defaultdict(list)
    for item in items:
        groups[key(item)].append(item)
    return groups


def chunks(items, size):
    return [items[start : start + size] for start in range(0, len(items), size)]


def create_topic(name, layout, *pairs):
    assignments = tuple(topics.CreatableReplicaAssignment(*partition) for partition in enumerate(layout))
    return topics.CreatableTopic(name, -1, -1, assignments, tuple(topics.CreatableTopicConfig(*one) for one in pairs))


def create_topics(wanted):
    return Frame.of(apis.CREATE_TOPICS, topics.CreateTopicsRequest(tuple(wanted), TIMEOUT_MS))


def create_partitions(names, count):
    wanted = tuple(topics.CreatePartitionsTopic(name, count) for name in names)
    return Frame.of(apis.CREATE_PARTITIONS, topics.CreatePartitionsRequest(wanted, TIMEOUT_MS))


def delete_topics(names):
    wanted = tuple(map(topics.DeleteTopicState, names))
    return Frame.of(apis.DELETE_TOPICS, topics.DeleteTopicsRequest(wanted, timeout_ms=TIMEOUT_MS))


def set_topic_configs(names, pairs):
    return _set_configs(TOPIC_CONFIG, names, pairs)


def set_cluster_configs(pairs):
    return _set_configs(BROKER_CONFIG, [""], pairs)


def _set_configs(resource_type, names, pairs):
    changes = tuple(configs.IncrementalAlterConfig(key, 0, value) for key, value in pairs.items())
    resources = tuple(configs.IncrementalAlterConfigsResource(resource_type, name, changes) for name in names)
    return Frame.of(apis.INCREMENTAL_ALTER_CONFIGS, configs.IncrementalAlterConfigsRequest(resources))


def alter_isrs(rows, new_isr, epochs, size=None):
    """By leader, its requests of `size` partitions each, or its one request. `new_isr` is a function of the row."""

    def partition(row):
        members = tuple(brokers.AlterPartitionBrokerState(member, epochs[member]) for member in new_isr(row))
        return brokers.AlterPartitionPartition(
            row.partition, row.leader_epoch, new_isr_with_epochs=members, partition_epoch=row.partition_epoch
        )

    def request(leader, some):
        by_topic = grouped(some, lambda row: row.topic_id).items()
        changed = tuple(brokers.AlterPartitionTopic(topic, tuple(map(partition, own))) for topic, own in by_topic)
        return Frame.of(apis.ALTER_PARTITION, brokers.AlterPartitionRequest(leader, epochs[leader], changed))

    return {
        leader: [request(leader, some) for some in chunks(led, size or len(led))]
        for leader, led in grouped(rows, lambda row: row.leader).items()
    }


def elect(rows, *, unclean=False):
    by_topic = grouped(rows, lambda row: row.topic).items()
    named = tuple(
        topics.ElectLeadersTopicPartitions(topic, tuple(row.partition for row in own)) for topic, own in by_topic
    )
    return Frame.of(apis.ELECT_LEADERS, topics.ElectLeadersRequest(int(unclean), named, TIMEOUT_MS))


def reassign(rows, replicas):
    """`replicas` is a function of the row. Its result None cancels a reassignment."""
    wanted = tuple(
        topics.ReassignableTopic(
            topic, tuple(topics.ReassignablePartition(row.partition, replicas(row)) for row in own)
        )
        for topic, own in grouped(rows, lambda row: row.topic).items()
    )
    request = topics.AlterPartitionReassignmentsRequest(TIMEOUT_MS, topics=wanted)
    return Frame.of(apis.ALTER_PARTITION_REASSIGNMENTS, request)


def assign_to_directory(rows, broker, epoch, directory):
    def request(some):
        assigned = tuple(
            brokers.AssignReplicasToDirsTopic(
                topic, tuple(brokers.AssignReplicasToDirsPartition(row.partition) for row in own)
            )
            for topic, own in grouped(some, lambda row: row.topic_id).items()
        )
        directories = (brokers.AssignReplicasToDirsDirectory(directory, assigned),)
        return Frame.of(apis.ASSIGN_REPLICAS_TO_DIRS, brokers.AssignReplicasToDirsRequest(broker, epoch, directories))

    return [request(some) for some in chunks(rows, ASSIGNED_MAX)]


def create_acls(count):
    """Each of `count` users may READ a topic."""
    acls = tuple(security.AclCreation(2, f"app-{user}", 3, f"User:app-{user}", "*", 3, 3) for user in range(count))
    return Frame.of(apis.CREATE_ACLS, security.CreateAclsRequest(acls))


def delete_acls():
    """One filter for all ACLs of topics."""
    wanted = security.DeleteAclsFilter(2, None, 1, None, None, 1, 1)
    return Frame.of(apis.DELETE_ACLS, security.DeleteAclsRequest((wanted,)))


def alter_quotas(count, *, remove=False):
    change = (configs.AlterClientQuotasOp("producer_byte_rate", 1_000_000.0, remove),)
    entries = tuple(
        configs.AlterClientQuotasEntry((configs.AlterClientQuotasEntity("user", f"app-{user}"),), change)
        for user in range(count)
    )
    return Frame.of(apis.ALTER_CLIENT_QUOTAS, configs.AlterClientQuotasRequest(entries))
