"""What a node, its ports and its clients must know of each command and query, besides the permission that it needs.

Every set of commands elsewhere is derived from `PROPERTIES`, and a test names any command that has no entry.
"""

from collections.abc import Callable, Mapping
from typing import Any, Literal, TypeAlias

import msgspec

from yakt.metadata import commands as c
from yakt.metadata import queries as q

ROWS_MAX = 10_000
"""The most rows of a page, and the most records that `check=true` usually shows."""
Way: TypeAlias = Literal["write", "query", "admin"]
"""A write is decided by the leader, a query is answered from an image, and an admin command by `yakt.node.admin`."""


class Properties(msgspec.Struct, frozen=True, gc=False):
    """The properties of one class of commands."""

    way: Way
    changes: bool = False
    """Whether the command changes something. If so, a retry is safe only with a request id, and the sender is always
    told the result.
    """
    is_forwarded: bool = False
    """Whether a follower forwards the command to the leader. Commands are forwarded as lines, so it must have a line
    form.
    """
    is_slow: bool = False
    """Whether the command may wait for something other than the log, regardless of its arguments."""
    is_costly: bool = False
    """Whether deciding the command takes milliseconds, so that other clients must be served between two such
    commands.
    """
    may_split: bool = False
    """Whether very many records are written as several operations, of which a failover may keep only the first ones."""
    waits: Callable[[Any], bool] | None = None
    """Returns whether the arguments of a command ask it to wait."""
    rows: Callable[[Any], int] | None = None
    """Returns the number of rows to expect in the answer, for commands that can return many."""


def _limit(command: Any) -> int:
    return int(command.limit)


_WRITE = Properties("write", changes=True, is_forwarded=True)
_KAFKA_WRITE = Properties("write", changes=True)  # Kafka's clients find the leader themselves
_SPLIT_WRITE = msgspec.structs.replace(_WRITE, may_split=True)
_QUERY = Properties("query")
_LIST = Properties("query", rows=_limit)
_AT_ONCE = Properties("admin")
_SLOW = Properties("admin", is_slow=True)
_SLOW_LIST = Properties("admin", is_slow=True, rows=_limit)
_LEADER_QUESTION = Properties("admin", is_forwarded=True, is_slow=True)
_ACTION = Properties("admin", changes=True, is_slow=True)

PROPERTIES: Mapping[type, Properties] = {
    c.CreateTopic: _WRITE,
    c.DeleteTopic: _WRITE,
    c.AddPartitions: _WRITE,
    c.CreatePartition: _WRITE,
    c.DeletePartition: _WRITE,
    c.ReassignPartition: _WRITE,
    c.CancelReassignment: _WRITE,
    c.ElectLeader: _WRITE,
    c.ElectPreferredLeaders: msgspec.structs.replace(_SPLIT_WRITE, is_costly=True),
    c.AlterIsr: _WRITE,
    c.SetConfigs: _WRITE,
    c.DeleteConfigs: _WRITE,
    c.AlterQuota: _WRITE,
    c.DeleteQuotas: _WRITE,
    c.SetScramCredential: msgspec.structs.replace(_WRITE, is_costly=True),
    c.DeleteScramCredentials: _WRITE,
    c.AddAcls: _WRITE,
    c.DeleteAcls: _WRITE,
    c.DeleteToken: _WRITE,
    c.SetFeatures: _WRITE,
    c.RegisterBroker: _SPLIT_WRITE,
    c.HeartbeatBroker: _SPLIT_WRITE,
    c.ChangeBroker: _WRITE,
    c.UnregisterBroker: _SPLIT_WRITE,
    c.FenceBroker: _SPLIT_WRITE,
    c.DemoteBroker: _SPLIT_WRITE,
    c.PromoteBroker: _WRITE,
    c.AllocateProducerIds: _WRITE,
    c.RegisterProducer: _WRITE,
    c.DeleteProducer: _WRITE,
    c.AddVoter: msgspec.structs.replace(_WRITE, is_slow=True),  # waits for the node to catch up
    c.RemoveVoter: _WRITE,
    c.DeleteTopicById: _KAFKA_WRITE,
    c.AlterPartitions: msgspec.structs.replace(_KAFKA_WRITE, may_split=True),
    c.AssignDirectories: msgspec.structs.replace(_KAFKA_WRITE, may_split=True),
    c.AlterConfigs: _KAFKA_WRITE,
    c.UpsertScramCredential: _KAFKA_WRITE,
    c.CreateToken: _KAFKA_WRITE,
    c.RenewToken: _KAFKA_WRITE,
    c.ExpireToken: _KAFKA_WRITE,
    c.RegisterKafkaBroker: msgspec.structs.replace(_KAFKA_WRITE, may_split=True),
    c.RegisterController: _KAFKA_WRITE,
    c.UnregisterController: _KAFKA_WRITE,
    c.Batch: _KAFKA_WRITE,
    q.ShowSummary: _QUERY,
    q.ShowBroker: _QUERY,
    q.ShowProducer: _QUERY,
    q.ListFeatures: _QUERY,
    q.ListControllers: _QUERY,
    q.FindUuids: _QUERY,
    q.FindTopicsWith: _QUERY,
    q.FindChange: _QUERY,
    q.CheckPermissions: _QUERY,
    # Only a broker can have any number of configs.
    q.GetConfigs: Properties("query", rows=lambda query: 1000 if query.entity.kind == "broker" else 5),
    q.ShowTopic: _LIST,
    q.ListTopics: _LIST,
    q.ListPartitions: _LIST,
    q.ListBrokers: _LIST,
    q.ListProducers: _LIST,
    q.ListQuotas: _LIST,
    q.ListScramCredentials: _LIST,
    q.ListAcls: _LIST,
    q.ListTokens: _LIST,
    q.FetchChanges: Properties(
        "query",
        waits=lambda fetch: fetch.wait_ms > 0 or fetch.broker is not None,
        rows=lambda fetch: ROWS_MAX if fetch.since is None else fetch.limit,  # the whole state is not cut into pages
    ),
    q.ShowStatus: _AT_ONCE,
    q.Explain: msgspec.structs.replace(_AT_ONCE, is_forwarded=True),  # A follower asks the leader about brokers.
    q.ListSnapshots: _AT_ONCE,
    q.ShowHealth: _SLOW,
    q.FindTimes: _SLOW,
    q.FindOffset: _SLOW,
    q.Blame: _SLOW,
    q.VerifySnapshot: _SLOW,
    q.ReadSnapshot: _SLOW,
    q.ReadLog: _SLOW_LIST,
    q.ReadHistory: _SLOW_LIST,
    q.Compare: _SLOW_LIST,
    q.ShowTimeline: Properties("admin", is_slow=True, rows=lambda query: query.parts),
    q.WhatIfDown: _SLOW_LIST,
    q.WhatIfEach: _SLOW_LIST,
    q.CheckCluster: _SLOW,
    q.ShowQuorum: _LEADER_QUESTION,
    q.ShowFigures: _LEADER_QUESTION,
    q.TransferLeadership: msgspec.structs.replace(_ACTION, is_forwarded=True),
    q.ReplaceVoter: _ACTION,
    q.EnsureVoter: _ACTION,
    q.CreateSnapshot: _ACTION,
}
"""By the class of the command or query."""


def commands_that(test: Callable[[Properties], object]) -> frozenset[type]:
    """The classes whose properties pass a test."""
    return frozenset(command for command, properties in PROPERTIES.items() if test(properties))


CHANGING = commands_that(lambda properties: properties.changes)
