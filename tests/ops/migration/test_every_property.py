"""Each property of Kafka's changes the node's file, is reported, or is listed here as having no effect on a controller.

A property that the translation reads and then drops fails these tests, and so does one that a new release adds.
"""

import itertools
import re
from pathlib import PurePath

import pytest

from yakt.errors import ConfigError
from yakt.metadata.broker_keys import DYNAMIC_KEYS, HARMLESS_KEYS, STATIC_KEYS
from yakt.ops.migration.kafka_properties import Stored, Translation
from yakt.ops.migration.property_advice import FOR_BROKERS

KEYS = sorted({*STATIC_KEYS, *DYNAMIC_KEYS, *HARMLESS_KEYS, "super.users", "allow.everyone.if.no.acl.found"})
SERVER = {
    "node.id": "1",
    "controller.quorum.voters": "1@k1:9093",
    "controller.listener.names": "CTRL",
    "listeners": "CTRL://:9093",
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "sasl.enabled.mechanisms": "SCRAM-SHA-256",
    "sasl.mechanism.controller.protocol": "SCRAM-SHA-256",
    "ssl.keystore.type": "PEM",
    "ssl.keystore.location": "keystore",
    "ssl.truststore.type": "PEM",
    "ssl.truststore.location": "truststore",
}
VALUES = ("12345", "true", "CTRL://k9:1", "")

ONLY_FOR_BROKERS = r"""
(add\.partitions|alter\.log\.dirs|controlled\.shutdown|delete\.records|errors|fetch|follower|group|inter\.broker|log
 |offsets?|producer|remote|replica|replication|share|telemetry|transaction|transactional)\..*
| auto\.create\.topics\.enable | broker\.(heartbeat\.interval\.ms|rack) | cordoned\.log\.dirs | initial\.broker\..*
| leader\.replication\..* | max\.(incremental\.fetch|request\.partition)\..* | num\.replica\..* | .*\.inter\.broker\..*
| controller\.socket\.timeout\.ms
"""
ONLY_WITH_ZOOKEEPER = r"""
broker\.id\.generation\.enable | reserved\.broker\.max\.id | control\.plane\..* | password\.encoder\..*
| leader\.imbalance\.per\.broker\.percentage
"""
FOR_THE_JAVA_PROCESS = r"""
.*\.threads(\.per\.data\.dir)? | auto\.include\.jmx\.reporter | early\.start\.listeners | server\.max\.startup\..*
| queued\.max\.requests | request\.timeout\.ms | socket\.(connection|listen|receive|send)\..*
| ssl\.(protocol|secure\.random\..*|allow\..*|\w+store\.password) | sasl\.(jaas\.config|login\..*)
"""
UNUSED_BY_THIS_SERVER = r"""
broker\.id | controller\.quorum\.bootstrap\.servers | sasl\.(kerberos|oauthbearer)\..* | delegation\..*\.ms
"""
NO_EFFECT = f"{ONLY_FOR_BROKERS}|{ONLY_WITH_ZOOKEEPER}|{FOR_THE_JAVA_PROCESS}|{UNUSED_BY_THIS_SERVER}"
UNUSED_BY_PROTOCOL = {"SSL": r"sasl\..*", "SASL_SSL": r"ssl\.client\.auth"}


def outcome(roles, protocol, more):
    """The node's tables, and what the operator is told, except that a property is only for brokers."""
    properties = SERVER | {"process.roles": roles, "listener.security.protocol.map": f"CTRL:{protocol}"} | more
    try:
        translation = Translation(properties, "f")
        translation.translate(Stored("id", {}, frozenset(), frozenset(), PurePath("/")))
    except ConfigError as exc:
        return exc.problems
    told = {key: advice for key, advice in translation.left.items() if advice not in FOR_BROKERS}
    return translation.tables, translation.data, told, translation.obstacles, translation.warnings


@pytest.mark.parametrize(("roles", "protocol"), [("controller", "SSL"), ("broker,controller", "SASL_SSL")])
def test_every_property_that_affects_a_controller_is_obeyed_or_reported(roles, protocol):
    without = outcome(roles, protocol, {})
    no_effect = re.compile(f"{NO_EFFECT}|{UNUSED_BY_PROTOCOL[protocol]}", re.VERBOSE)
    keys = list(itertools.filterfalse(no_effect.fullmatch, KEYS))
    keys += [f"listener.name.ctrl.{key}" for key in keys if key.startswith(("ssl.", "sasl.enabled", "connections."))]
    dropped = [key for key in keys if all(outcome(roles, protocol, {key: value}) == without for value in VALUES)]
    assert dropped == []


@pytest.mark.parametrize(
    ("protocol", "key", "values"),
    [
        ("SSL", "ssl.client.auth", "none requested required"),
        ("SASL_SSL", "listener.name.ctrl.ssl.client.auth", "none requested required"),
        ("SSL", "ssl.enabled.protocols", "TLSv1.2,TLSv1.3 TLSv1.3 TLSv1.2 TLSv1.1,TLSv1.3 TLSv1.1"),
        ("SASL_SSL", "sasl.enabled.mechanisms", "SCRAM-SHA-256 SCRAM-SHA-256,SCRAM-SHA-512 SCRAM-SHA-256,OAUTHBEARER"),
        ("SASL_SSL", "sasl.mechanism.controller.protocol", "SCRAM-SHA-256 SCRAM-SHA-512"),
    ],
)
def test_values_that_admit_different_clients_are_told_apart(protocol, key, values):
    for first, second in itertools.combinations(values.split(), 2):
        assert outcome("controller", protocol, {key: first}) != outcome("controller", protocol, {key: second})
