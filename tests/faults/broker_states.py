"""Compares what each broker answers with what the quorum's log says.

Both sides are sets of sentences, such as "user ann has mechanism 1", so a difference needs no further wording.
"""

from collections.abc import Iterable, Iterator

import attrs

from yakt.image.effective_configs import ConfigSource
from yakt.kafka import apis
from yakt.kafka.client import ClientSettings, KafkaError, connect
from yakt.kafka.messages import configs, replicas, security
from yakt.lab.broker.apis import DESCRIBE_USER_SCRAM_CREDENTIALS
from yakt.lab.broker.messages.descriptions import DescribeUserScramCredentialsRequest
from yakt.metadata import records
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG
from yakt.net.address import Address
from yakt.ops.brokers.broker_links import METADATA, SENDABLE

SHOWN = 5
_ANY = 1
"""The value of an ACL filter's field that matches everything."""


def logged_state(log: Iterable) -> set[str]:
    """The state after these records. It does not use YAKt's image, so that a fault there cannot hide itself."""
    state: dict[tuple, str] = {}
    names = {}
    for record in log:
        match record:
            case records.TopicRecord(name, topic_id):
                names[topic_id] = name
                state[TOPIC_CONFIG, name] = _topic(name, topic_id)
            case records.RemoveTopicRecord(topic_id):
                state = {key: text for key, text in state.items() if key[:2] != (TOPIC_CONFIG, names[topic_id])}
            case records.ConfigRecord(kind, name, key, None):
                state.pop((kind, name, key), None)
            case records.ConfigRecord(kind, name, key, value) if kind == TOPIC_CONFIG or not name:
                state[kind, name, key] = _config(name, key, value)
            case records.UserScramCredentialRecord(name, mechanism):
                state["user", name, mechanism] = _user(name, record)
            case records.RemoveUserScramCredentialRecord(name, mechanism):
                del state["user", name, mechanism]
            case records.AccessControlEntryRecord():
                state["acl", record.id] = _acl(record, record)
            case records.RemoveAccessControlEntryRecord():
                del state["acl", record.id]
    return set(state.values())


async def answered_state(broker_id: int, address: Address, settings: ClientSettings) -> set[str]:
    """Raises KafkaError. A request that is refused leaves its subject out, which then counts as a difference."""
    sendable = (*SENDABLE, apis.DESCRIBE_ACLS, DESCRIBE_USER_SCRAM_CREDENTIALS)
    state = set()
    async with connect(address, attrs.evolve(settings, role="broker", sendable=sendable)) as broker:
        topics = (await broker.ask(METADATA, replicas.MetadataRequest(None, False))).topics
        state.update(_topic(topic.name, topic.topic_id) for topic in topics)

        resources = [configs.DescribeConfigsResource(TOPIC_CONFIG, topic.name, None) for topic in topics]
        resources.append(configs.DescribeConfigsResource(BROKER_CONFIG, "", None))
        for result in (await broker.ask(apis.DESCRIBE_CONFIGS, configs.DescribeConfigsRequest(resources))).results:
            source = ConfigSource.TOPIC if result.resource_name else ConfigSource.CLUSTER
            own = [config for config in result.configs if config.config_source == source]
            state.update(_config(result.resource_name, config.name, config.value) for config in own)

        users = await broker.ask(DESCRIBE_USER_SCRAM_CREDENTIALS, DescribeUserScramCredentialsRequest(None))
        for result in users.results:
            state.update(_user(result.user, credential) for credential in result.credential_infos)

        rules = await broker.ask(
            apis.DESCRIBE_ACLS, security.DescribeAclsRequest(_ANY, None, _ANY, None, None, _ANY, _ANY)
        )
        for resource in rules.resources:
            state.update(_acl(resource, acl) for acl in resource.acls)
    if users.error_code or rules.error_code:
        raise KafkaError(f"broker {broker_id} refuses to describe its users or ACLs")
    return state


def differences(broker_id: int, answered: set[str], logged: set[str]) -> Iterator[str]:
    if surplus := sorted(answered - logged):
        yield f"broker {broker_id} says, unlike the log, that {'; '.join(surplus[:SHOWN])}"
    if missing := sorted(logged - answered):
        yield f"broker {broker_id} does not know that {'; '.join(missing[:SHOWN])}"


def _topic(name, topic_id) -> str:
    return f"topic {name} has the id {topic_id.hex()}"


def _config(name, key, value) -> str:
    return f"{f'topic {name}' if name else 'the cluster'} has {key}={value}"


def _user(name, credential) -> str:
    return f"user {name} has mechanism {credential.mechanism} with {credential.iterations} iterations"


def _acl(resource, acl) -> str:
    target = f"{resource.resource_type}/{resource.resource_name}"
    return f"{acl.principal} has permission {acl.permission_type} for operation {acl.operation} on {target}"
