"""What a tenant has, and the requests that are measured. Each request leaves the cluster as large as it was."""

import itertools
from collections.abc import Callable

from msgspec.structs import replace

from tests.bench.tenants.controller import BROKERS, Controller
from yakt.kafka import apis
from yakt.kafka.messages import configs, security, topics
from yakt.metadata.acls import ALLOW, ANY, GROUP_TYPE, LITERAL, MATCH, OPERATIONS, PREFIXED, TOPIC_TYPE

Load = Callable[[Controller, str], object]
"""Sends requests about the tenant with this name."""
TOPICS, ACLS = 5, 20
_CONFIGS = {"retention.ms": "3600000", "cleanup.policy": "delete", "max.message.bytes": "2000000"}
_VALUES = itertools.count(1_000_000)
"""No record is written for a value that stays the same."""


def name_of(number: int) -> str:
    """Tenants are not created in the order of their names."""
    return f"tenant-{number * 618_033 % 1_000_000:06}"


def _password(tenant):
    upsertion = security.ScramCredentialUpsertion(tenant, 1, 4096, next(_VALUES).to_bytes(16), bytes(32))
    return security.AlterUserScramCredentialsRequest(upsertions=(upsertion,))


def _quota(tenant):
    entity = (configs.AlterClientQuotasEntity("user", tenant),)
    changes = (configs.AlterClientQuotasOp("producer_byte_rate", float(next(_VALUES))),)
    return configs.AlterClientQuotasRequest((configs.AlterClientQuotasEntry(entity, changes),))


def _topics(tenant, suffixes=range(TOPICS)):
    given = tuple(topics.CreatableTopicConfig(*config) for config in _CONFIGS.items())
    created = tuple(topics.CreatableTopic(f"{tenant}.{suffix}", 1, 3, configs=given) for suffix in suffixes)
    return topics.CreateTopicsRequest(created, timeout_ms=60_000)


def _acls(tenant):
    resources = {(TOPIC_TYPE, f"{tenant}.{n}", LITERAL): ("READ", "WRITE", "DESCRIBE") for n in range(TOPICS)}
    resources[TOPIC_TYPE, f"{tenant}.", PREFIXED] = ("CREATE", "DELETE", "ALTER_CONFIGS")
    resources[GROUP_TYPE, f"{tenant}.", PREFIXED] = ("READ", "DESCRIBE")
    creations = (
        security.AclCreation(*resource, f"User:{tenant}", "*", OPERATIONS[operation], ALLOW)
        for resource, operations in resources.items()
        for operation in operations
    )
    return security.CreateAclsRequest(tuple(creations))


def create(controller: Controller, numbers: range, batch: int) -> None:
    """Four requests for each `batch` tenants."""
    batches = [list(map(name_of, numbers[start : start + batch])) for start in range(0, len(numbers), batch)]
    for start in range(0, len(batches), len(BROKERS)):
        for api, request_of, field in (
            (apis.ALTER_USER_SCRAM_CREDENTIALS, _password, "upsertions"),
            (apis.ALTER_CLIENT_QUOTAS, _quota, "entries"),
            (apis.CREATE_TOPICS, _topics, "topics"),
            (apis.CREATE_ACLS, _acls, "creations"),
        ):
            together = batches[start : start + len(BROKERS)]
            controller.forward(api, [_joined(list(map(request_of, tenants)), field) for tenants in together])


def _joined(requests, field):
    return replace(requests[0], **{field: tuple(item for request in requests for item in getattr(request, field))})


def _add_and_delete_acl(controller, tenant):
    acl = (TOPIC_TYPE, f"{tenant}.new", LITERAL, f"User:{tenant}", "*", OPERATIONS["READ"], ALLOW)
    controller.forward(apis.CREATE_ACLS, [security.CreateAclsRequest((security.AclCreation(*acl),))])
    [response] = controller.forward(apis.DELETE_ACLS, [security.DeleteAclsRequest((security.DeleteAclsFilter(*acl),))])
    assert len(response.filter_results[0].matching_acls) == 1


def _count_acls(controller, name=None, pattern=ANY, principal=None):
    request = security.DescribeAclsRequest(ANY, name, pattern, principal, None, ANY, ANY)
    return sum(len(resource.acls) for resource in controller.ask(apis.DESCRIBE_ACLS, request).resources)


def _describe_user(controller, tenant):
    count = _count_acls(controller, principal=f"User:{tenant}")
    assert count == ACLS, f"{controller.system} describes {count} ACLs of {tenant}"


def _describe_topic(controller, tenant):
    assert _count_acls(controller, f"{tenant}.0", MATCH) == 8


def _authorize_after_change(controller, tenant):
    """Only `allow_without_acl` lets the tenant create this topic."""
    _add_and_delete_acl(controller, tenant)
    request = topics.CreateTopicsRequest((topics.CreatableTopic("free", 1, 3),), timeout_ms=60_000, validate_only=True)
    controller.forward(apis.CREATE_TOPICS, [request], tenant)


def _change_settings(controller, tenant):
    controller.forward(apis.ALTER_USER_SCRAM_CREDENTIALS, [_password(tenant)])
    controller.forward(apis.ALTER_CLIENT_QUOTAS, [_quota(tenant)])
    change = configs.IncrementalAlterConfig("retention.ms", 0, str(next(_VALUES)))
    resource = configs.IncrementalAlterConfigsResource(2, f"{tenant}.0", (change,))
    controller.forward(apis.INCREMENTAL_ALTER_CONFIGS, [configs.IncrementalAlterConfigsRequest((resource,))], tenant)


def _create_and_delete_topic(controller, tenant):
    controller.forward(apis.CREATE_TOPICS, [_topics(tenant, ["new"])], tenant)
    deletion = topics.DeleteTopicsRequest((topics.DeleteTopicState(f"{tenant}.new"),), timeout_ms=60_000)
    controller.forward(apis.DELETE_TOPICS, [deletion], tenant)


def _line(text: str, *, has_rows: bool = True) -> Load:
    def ask(controller, tenant):
        assert bool(controller.lines.ask_line(text.replace("NAME", tenant)).rows) == has_rows, text

    return ask


ACL_REQUESTS: dict[str, Load] = {
    "add and delete an ACL": _add_and_delete_acl,
    "describe a user's ACLs": _describe_user,
    "describe a topic's ACLs (MATCH)": _describe_topic,
}
KAFKA_REQUESTS: dict[str, Load] = {
    **ACL_REQUESTS,
    "change ACLs, then authorize": _authorize_after_change,
    "set password, quota and config": _change_settings,
    "create and delete a topic": _create_and_delete_topic,
}
_LINES = (
    "ACL LIST topic/NAME.0",
    "QUOTA LIST user=NAME",
    "SCRAM LIST user=NAME",
    "TOPIC LIST match=NAME.*",
    "HISTORY user/NAME",
    "HISTORY topic/NAME.0",
)
REQUESTS: dict[str, Load] = {**KAFKA_REQUESTS, **{text: _line(text) for text in _LINES}}
SCANS: dict[str, Load] = {
    "describe all ACLs": lambda controller, _: _count_acls(controller),
    **{text: _line(text, has_rows=False) for text in ("ACL LIST host=::1", "ACL DELETE host=::1")},
    **{text: _line(text) for text in ("QUOTA LIST limit=10000", "SCRAM LIST limit=10000", "CHECK")},
}
