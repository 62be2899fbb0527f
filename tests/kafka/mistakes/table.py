"""The mistakes. Each changes one line of a correct file; `site.py` fills in the names in braces.

The file is a broker's, unless the line's key is NODES_ADVERTISED.
"""

from typing import NamedTuple

HEALTH, CHECK, CHECK_BROKERS, NODES_LOG, BROKERS_LOG = "health", "check", "check --bootstrap-server", "log", "own log"
EXPLAIN = "explain orders:0"
NODES_ADVERTISED = "advertised"
VOTERS = "controller.quorum.voters"
BOOTSTRAP = "controller.quorum.bootstrap.servers"
PROTOCOLS = "listener.security.protocol.map"
JAAS = "listener.name.controller.scram-sha-256.sasl.jaas.config"
FAILED = "Authentication failed"
SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule required"


class Mistake(NamedTuple):
    quorum: str
    """static, dynamic, or a static one with: the levels of 4.1, mTLS, or SASL_SSL."""
    line: str
    """The line that replaces the one with its key, or with the key in `replaces`."""
    source: str
    """Where the user looks. BROKERS_LOG is for a broker that never reaches a node."""
    words: str
    """What that source says. For BROKERS_LOG, troubleshooting.md has these words too."""
    setting: str = ""
    """What the source names, if that is not the line's key."""
    replaces: str = ""
    needs_real_broker: bool = False
    """A pretended broker has no port and no checks of its own file, and does not say why it ends a handshake.
    It also keeps only one connection for its fetches."""
    harms_oldest: bool = True
    """Whether the mistake keeps a broker of the oldest Kafka from serving, and not only one of the newest."""

    @property
    def key(self):
        return self.line.partition("=")[0]


def protocol(name):
    return f"{PROTOCOLS}=PLAINTEXT:PLAINTEXT,CONTROLLER:{name}"


def unheard(line, words, quorum="static"):
    return Mistake(quorum, line, BROKERS_LOG, words, needs_real_broker=True)


def of_brokers(line, words):
    return Mistake("static", line, CHECK_BROKERS, words, needs_real_broker=True)


MISTAKES = {
    # How a broker finds the quorum
    "bootstrap servers on a static quorum": Mistake(
        "static", f"{BOOTSTRAP}={{servers}}", HEALTH, "broker_not_joining", setting=VOTERS, replaces=VOTERS
    ),
    "voters counted from 0": Mistake("static", f"{VOTERS}={{voters_from_0}}", HEALTH, "broker_not_joining"),
    "voters in another order": Mistake("static", f"{VOTERS}={{rotated_voters}}", HEALTH, "broker_not_joining"),
    "only a follower": Mistake("static", f"{VOTERS}={{follower}}", CHECK, "broker_not_joining"),
    "only the leader": of_brokers(f"{VOTERS}={{leader}}", "broker_voters_differ"),
    "the ports of the peers": Mistake("static", f"{VOTERS}={{peer_voters}}", NODES_LOG, "[kafka]"),
    "the ports of the line protocol": Mistake("static", f"{VOTERS}={{line_voters}}", NODES_LOG, "[kafka]"),
    "bootstrap servers with the ports of the peers": Mistake(
        "dynamic", f"{BOOTSTRAP}={{peer_servers}}", NODES_LOG, "[kafka]"
    ),
    "ports where nothing listens": unheard(f"{VOTERS}={{closed_voters}}", "could not be established"),
    "voters without ids": unheard(f"{VOTERS}={{servers}}", "Each entry should be in the form"),
    "another listener name": Mistake("dynamic", "controller.listener.names=CTRL", HEALTH, "broker_not_joining"),
    "no listener name": unheard("controller.listener.names=", "controller.listener.names"),
    "the roles of a combined server": unheard("process.roles=broker,controller", "contains the 'controller' role"),
    "nodes that advertise an unreachable address in a dynamic quorum": Mistake(
        "dynamic", f"{NODES_ADVERTISED}={{unreachable}}", HEALTH, "broker_not_joining", needs_real_broker=True
    ),
    "nodes that advertise an unreachable address in a static quorum": Mistake(
        "static",
        f"{NODES_ADVERTISED}={{unreachable}}",
        NODES_LOG,
        "has not fetched",
        needs_real_broker=True,
        harms_oldest=False,  # A broker of Kafka 3.9 joins nevertheless.
    ),
    # Who the broker is
    "a voter's id on a static quorum": unheard("node.id=2", "must not be included in the set of voters"),
    "a voter's id on a dynamic quorum": Mistake("dynamic", "node.id={follower_id}", HEALTH, "broker_has_voter_id"),
    "another broker's id": Mistake("static", "node.id=12", HEALTH, "DUPLICATE_BROKER"),
    "another cluster's id": Mistake("static", "cluster.id=YW5vdGhlci1jbHVzdGVyLQ", CHECK, "INCONSISTENT_CLUSTER_ID"),
    "a release that is too old": Mistake(
        "4.1", "release=3.9.1", HEALTH, "metadata.version", setting="Kafka 4.1 or later"
    ),
    # How it serves
    "another broker's address": Mistake("static", "advertised.listeners={neighbour}", HEALTH, "broker_address_shared"),
    "an address where nothing listens": of_brokers(
        "advertised.listeners={closed_listener}", "broker_address_unreachable"
    ),
    "another broker's address for replication": Mistake(
        "static",
        "advertised.listeners={own_listener},{neighbours_replication}",
        EXPLAIN,
        "inter.broker.listener.name",
        needs_real_broker=True,
    ),
    "heartbeats further apart than a session": Mistake(
        "static", "broker.heartbeat.interval.ms={beyond_session_ms}", HEALTH, "broker_heartbeats_rare"
    ),
    "more replicas of offsets than brokers": of_brokers("offsets.topic.replication.factor=3", "offsets_topic_blocked"),
    # How it trusts the nodes, and they it
    "TLS to a listener without": Mistake("static", protocol("SSL"), NODES_LOG, "the client uses TLS"),
    "no TLS to a listener with": Mistake("mtls", protocol("PLAINTEXT"), NODES_LOG, "it does not use TLS"),
    "a login at a listener without": Mistake("mtls", protocol("SASL_SSL"), NODES_LOG, "has no SASL"),
    "no login at a listener with": Mistake("sasl", protocol("SSL"), NODES_LOG, "before the client has logged in"),
    "another CA in the truststore": Mistake(
        "mtls", "ssl.truststore.location={other}/ca.pem", NODES_LOG, "refuses this certificate", needs_real_broker=True
    ),
    "a key from another CA": Mistake(
        "mtls", "ssl.keystore.location={other}/broker11.keystore", NODES_LOG, "not signed by a trusted CA"
    ),
    "the key of a user": Mistake(
        "mtls", "ssl.keystore.location={certs}/alice.keystore", CHECK, "CLUSTER_AUTHORIZATION_FAILED"
    ),
    "no key": Mistake("mtls", "ssl.keystore.location=", CHECK, "CLUSTER_AUTHORIZATION_FAILED"),
    "a wrong password": Mistake(
        "sasl", f'{JAAS}={SCRAM} username="broker" password="x";', NODES_LOG, FAILED, setting="sasl.jaas.config"
    ),
    "an unknown user": Mistake(
        "sasl", f'{JAAS}={SCRAM} username="x" password="x";', NODES_LOG, FAILED, setting="sasl.jaas.config"
    ),
    "a mechanism without a password": Mistake(
        "sasl", "sasl.mechanism.controller.protocol=SCRAM-SHA-512", NODES_LOG, FAILED
    ),
}
