"""The settings that each node sends in its hello, so that CHECK at any node can judge the whole quorum."""

from collections.abc import Iterable

import msgspec

from yakt.config.exposure import ports_without_login, ports_without_tls
from yakt.config.settings import Config
from yakt.controller.policies import is_protected
from yakt.metadata.findings import NodeProfile
from yakt.metadata.recommended import INTERNAL_TOPICS
from yakt.peer.messages import Identity


def encode_profile(config: Config) -> str:
    """The `profile` of this node's hello."""
    controller = config.controller
    profile = NodeProfile(
        ports_without_tls=ports_without_tls(config),
        ports_without_login=ports_without_login(config),
        requires_login=config.access.required,
        has_anonymous_super_user="User:ANONYMOUS" in config.super_users,
        allows_without_acl=config.access.allow_without_acl,
        has_metrics=config.http is not None,
        default_replication=controller.default_replication,
        allows_unclean_elections=controller.unclean_leader_election,
        detects_crashes=controller.detect_broker_crashes,
        demotes_brokers=bool(controller.demote_brokers_on),
        protects_internal_topics=all(is_protected(controller.topic_policies, topic) for topic in INTERNAL_TOPICS),
    )
    return msgspec.json.encode(profile).decode()


def decode_profiles(hellos: Iterable[Identity]) -> dict[int, NodeProfile | None]:
    """The profile of each node, or None if its release sends none that this one can read."""
    profiles: dict[int, NodeProfile | None] = {}
    for hello in hellos:
        try:
            profiles[hello.node_id] = msgspec.json.decode(hello.profile, type=NodeProfile)
        except (msgspec.DecodeError, RecursionError):
            profiles[hello.node_id] = None
    return profiles
