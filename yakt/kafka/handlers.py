"""Which function answers which API. The functions have the names of Kafka's APIs.

A handler takes a request and a `RequestContext`, and returns either the response or, for everything that only the
active controller decides, a `Plan`. ApiVersions, Envelope, Fetch and FetchSnapshot are answered in
`yakt.kafka.dispatch`.
"""

from collections.abc import Callable
from typing import Any, TypeAlias

from yakt.kafka import acls, apis, brokers, cluster, configs, partitions, quotas, scram, tokens, topics, voters
from yakt.kafka.request_context import RequestContext

Handler: TypeAlias = Callable[[Any, RequestContext], Any]

HANDLERS: dict[int, Handler] = {
    apis.CREATE_TOPICS.key: topics.create_topics,
    apis.DELETE_TOPICS.key: topics.delete_topics,
    apis.DESCRIBE_ACLS.key: acls.describe_acls,
    apis.CREATE_ACLS.key: acls.create_acls,
    apis.DELETE_ACLS.key: acls.delete_acls,
    apis.DESCRIBE_CONFIGS.key: configs.describe_configs,
    apis.ALTER_CONFIGS.key: configs.alter_configs,
    apis.CREATE_PARTITIONS.key: topics.create_partitions,
    apis.CREATE_DELEGATION_TOKEN.key: tokens.create_delegation_token,
    apis.RENEW_DELEGATION_TOKEN.key: tokens.renew_delegation_token,
    apis.EXPIRE_DELEGATION_TOKEN.key: tokens.expire_delegation_token,
    apis.DESCRIBE_DELEGATION_TOKEN.key: tokens.describe_delegation_token,
    apis.ELECT_LEADERS.key: partitions.elect_leaders,
    apis.INCREMENTAL_ALTER_CONFIGS.key: configs.incremental_alter_configs,
    apis.ALTER_PARTITION_REASSIGNMENTS.key: partitions.alter_partition_reassignments,
    apis.LIST_PARTITION_REASSIGNMENTS.key: partitions.list_partition_reassignments,
    apis.ALTER_CLIENT_QUOTAS.key: quotas.alter_client_quotas,
    apis.ALTER_USER_SCRAM_CREDENTIALS.key: scram.alter_user_scram_credentials,
    apis.DESCRIBE_QUORUM.key: cluster.describe_quorum,
    apis.ALTER_PARTITION.key: brokers.alter_partition,
    apis.UPDATE_FEATURES.key: cluster.update_features,
    apis.DESCRIBE_CLUSTER.key: cluster.describe_cluster,
    apis.BROKER_REGISTRATION.key: brokers.broker_registration,
    apis.BROKER_HEARTBEAT.key: brokers.broker_heartbeat,
    apis.UNREGISTER_BROKER.key: brokers.unregister_broker,
    apis.ALLOCATE_PRODUCER_IDS.key: brokers.allocate_producer_ids,
    apis.CONTROLLER_REGISTRATION.key: cluster.controller_registration,
    apis.ASSIGN_REPLICAS_TO_DIRS.key: brokers.assign_replicas_to_dirs,
    apis.ADD_RAFT_VOTER.key: voters.add_raft_voter,
    apis.REMOVE_RAFT_VOTER.key: voters.remove_raft_voter,
    apis.UPDATE_RAFT_VOTER.key: voters.update_raft_voter,
    apis.UNREGISTER_CONTROLLER.key: cluster.unregister_controller,
}
"""The handler of each API, by API key."""
