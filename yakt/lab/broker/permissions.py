"""Which operation on which resource each API needs, as at Kafka's brokers. Pure.

Handlers name only the resource, with `Call.authorize` or `Call.may`; the operation comes from `RULES`. The decision is
that of `yakt.image.access`. A request that brokers forward is authorized by the controller, by the same rules.
"""

from collections.abc import Mapping
from typing import NamedTuple

from yakt.image.access import Viewer
from yakt.kafka import apis as forwarded
from yakt.kafka.apis import Api
from yakt.kafka.error_codes import ErrorCode
from yakt.lab.broker import apis
from yakt.metadata.acls import CLUSTER_NAME, OPERATIONS, RESOURCE_TYPES
from yakt.metadata.permissions import Need

TOPIC, GROUP, CLUSTER, TRANSACTIONAL_ID = "topic", "group", "cluster", "transactional-id"
"""The types of resources."""
ERRORS = {
    TOPIC: ErrorCode.TOPIC_AUTHORIZATION_FAILED,
    GROUP: ErrorCode.GROUP_AUTHORIZATION_FAILED,
    CLUSTER: ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
    TRANSACTIONAL_ID: ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
}
NOT_ASKED = -(2**31)
"""In place of authorized operations that the client has not asked for."""


class Rule(NamedTuple):
    """An operation that a client needs on each resource of this type that its request names or its response shows.

    A permission for `or_on_cluster` on the cluster will do instead. With `when`, only some requests need it.
    """

    operation: str
    resource: str
    or_on_cluster: str = ""
    when: str = ""

    def need(self, name: str = CLUSTER_NAME) -> Need:
        """What the rule asks for the resource with this name."""
        return Need(OPERATIONS[self.operation], RESOURCE_TYPES[self.resource], name, OPERATIONS.get(self.or_on_cluster))


AUTO_CREATION = Rule("CREATE", TOPIC, "CREATE", when="it creates the topic")
IDEMPOTENCE = Rule("IDEMPOTENT_WRITE", CLUSTER, when="there is no transactional id, and no topic may be written")
_AS_BROKER = Rule("CLUSTER_ACTION", CLUSTER, when="it has the form that brokers send; then nothing else is needed")
_READ_TOPIC, _WRITE_TOPIC, _DESCRIBE_TOPIC = (Rule(one, TOPIC) for one in ("READ", "WRITE", "DESCRIBE"))
_READ_GROUP, _DELETE_GROUP, _DESCRIBE_GROUP = (Rule(one, GROUP) for one in ("READ", "DELETE", "DESCRIBE"))
_WRITE_ID, _DESCRIBE_ID = (Rule(one, TRANSACTIONAL_ID) for one in ("WRITE", "DESCRIBE"))
_ALTER_CLUSTER, _DESCRIBE_CLUSTER = (Rule(one, CLUSTER) for one in ("ALTER", "DESCRIBE"))
_DESCRIBE_CONFIGS, _ALTER_CONFIGS = (
    tuple(Rule(one, resource) for resource in (TOPIC, GROUP, CLUSTER)) for one in ("DESCRIBE_CONFIGS", "ALTER_CONFIGS")
)

RULES: Mapping[Api, tuple[Rule, ...]] = {
    apis.API_VERSIONS: (),
    apis.SASL_HANDSHAKE: (),
    apis.SASL_AUTHENTICATE: (),
    apis.DESCRIBE_CLUSTER: (),
    # Topics and records.
    apis.METADATA: (_DESCRIBE_TOPIC, AUTO_CREATION),
    apis.DESCRIBE_TOPIC_PARTITIONS: (_DESCRIBE_TOPIC,),
    apis.PRODUCE: (_WRITE_TOPIC, Rule("WRITE", TRANSACTIONAL_ID, when="a batch is transactional")),
    apis.FETCH: (_READ_TOPIC, _AS_BROKER),
    apis.LIST_OFFSETS: (_DESCRIBE_TOPIC,),
    apis.OFFSET_FOR_LEADER_EPOCH: (Rule("DESCRIBE", TOPIC, "CLUSTER_ACTION"),),
    apis.DELETE_RECORDS: (Rule("DELETE", TOPIC),),
    apis.DESCRIBE_PRODUCERS: (_READ_TOPIC,),
    # Groups and their offsets.
    apis.FIND_COORDINATOR: (_DESCRIBE_GROUP, _DESCRIBE_ID),
    apis.JOIN_GROUP: (_READ_GROUP,),
    apis.SYNC_GROUP: (_READ_GROUP,),
    apis.HEARTBEAT: (_READ_GROUP,),
    apis.LEAVE_GROUP: (_READ_GROUP,),
    apis.CONSUMER_GROUP_HEARTBEAT: (_READ_GROUP, _DESCRIBE_TOPIC),
    apis.SHARE_GROUP_HEARTBEAT: (),
    apis.LIST_GROUPS: (Rule("DESCRIBE", GROUP, "DESCRIBE"),),
    apis.DESCRIBE_GROUPS: (_DESCRIBE_GROUP,),
    apis.CONSUMER_GROUP_DESCRIBE: (_DESCRIBE_GROUP, _DESCRIBE_TOPIC),
    apis.DELETE_GROUPS: (_DELETE_GROUP,),
    apis.OFFSET_COMMIT: (_READ_GROUP, _READ_TOPIC),
    apis.OFFSET_FETCH: (_DESCRIBE_GROUP, _DESCRIBE_TOPIC),
    apis.OFFSET_DELETE: (_DELETE_GROUP, _READ_TOPIC),
    # Transactions.
    apis.INIT_PRODUCER_ID: (Rule("WRITE", TRANSACTIONAL_ID, when="there is one"), IDEMPOTENCE),
    apis.ADD_PARTITIONS_TO_TXN: (_WRITE_ID, _WRITE_TOPIC, _AS_BROKER),
    apis.ADD_OFFSETS_TO_TXN: (_WRITE_ID, _READ_GROUP),
    apis.TXN_OFFSET_COMMIT: (_WRITE_ID, _READ_GROUP, _READ_TOPIC),
    apis.END_TXN: (_WRITE_ID,),
    apis.WRITE_TXN_MARKERS: (Rule("ALTER", CLUSTER, "CLUSTER_ACTION"),),
    apis.DESCRIBE_TRANSACTIONS: (_DESCRIBE_ID, _DESCRIBE_TOPIC),
    apis.LIST_TRANSACTIONS: (_DESCRIBE_ID,),
    # Administration that a broker answers.
    apis.DESCRIBE_CONFIGS: _DESCRIBE_CONFIGS,
    apis.LIST_CONFIG_RESOURCES: (Rule("DESCRIBE_CONFIGS", CLUSTER),),
    apis.DESCRIBE_CLIENT_QUOTAS: (Rule("DESCRIBE_CONFIGS", CLUSTER),),
    apis.DESCRIBE_ACLS: (_DESCRIBE_CLUSTER,),
    apis.DESCRIBE_LOG_DIRS: (_DESCRIBE_CLUSTER,),
    apis.DESCRIBE_USER_SCRAM_CREDENTIALS: (_DESCRIBE_CLUSTER,),
    # Administration that it forwards.
    apis.CREATE_TOPICS: (Rule("CREATE", TOPIC, "CREATE"),),
    apis.DELETE_TOPICS: (Rule("DELETE", TOPIC, "DELETE"),),
    forwarded.CREATE_PARTITIONS: (Rule("ALTER", TOPIC),),
    forwarded.ALTER_CONFIGS: _ALTER_CONFIGS,
    forwarded.INCREMENTAL_ALTER_CONFIGS: _ALTER_CONFIGS,
    forwarded.ALTER_CLIENT_QUOTAS: (Rule("ALTER_CONFIGS", CLUSTER),),
    forwarded.LIST_PARTITION_REASSIGNMENTS: (_DESCRIBE_CLUSTER,),
    forwarded.DESCRIBE_QUORUM: (_DESCRIBE_CLUSTER,),
    apis.CREATE_ACLS: (_ALTER_CLUSTER,),
    apis.DELETE_ACLS: (_ALTER_CLUSTER,),
    forwarded.ELECT_LEADERS: (_ALTER_CLUSTER,),
    forwarded.ALTER_PARTITION_REASSIGNMENTS: (_ALTER_CLUSTER,),
    forwarded.ALTER_USER_SCRAM_CREDENTIALS: (_ALTER_CLUSTER,),
    forwarded.UPDATE_FEATURES: (_ALTER_CLUSTER,),
    forwarded.UNREGISTER_BROKER: (_ALTER_CLUSTER,),
    forwarded.UNREGISTER_CONTROLLER: (_ALTER_CLUSTER,),
    forwarded.ADD_RAFT_VOTER: (_ALTER_CLUSTER,),
    forwarded.REMOVE_RAFT_VOTER: (_ALTER_CLUSTER,),
}
"""Every API that simulated brokers offer."""

_OPERATIONS_ON = {
    TOPIC: ("READ", "WRITE", "CREATE", "DELETE", "ALTER", "DESCRIBE", "DESCRIBE_CONFIGS", "ALTER_CONFIGS"),
    GROUP: ("READ", "DELETE", "DESCRIBE", "DESCRIBE_CONFIGS", "ALTER_CONFIGS"),
    CLUSTER: ("CREATE", "ALTER", "DESCRIBE", "CLUSTER_ACTION", "DESCRIBE_CONFIGS", "ALTER_CONFIGS", "IDEMPOTENT_WRITE"),
}


def rule_for(api: Api, resource: str) -> Rule:
    """The API's first rule for this type of resource. Raises LookupError, so a missing rule lets nobody in."""
    for rule in RULES[api]:
        if rule.resource == resource:
            return rule
    raise LookupError(f"{api.name} has no rule for a {resource}")


def authorized_operations(viewer: Viewer, resource: str, name: str = CLUSTER_NAME) -> int:
    """A bit for each operation that the client may do (KIP-430). For the cluster, none unless it may describe it."""
    if resource == CLUSTER and not viewer.may(_DESCRIBE_CLUSTER.need()):
        return 0
    return sum(1 << OPERATIONS[one] for one in _OPERATIONS_ON[resource] if viewer.may(Rule(one, resource).need(name)))
