"""TLS and logins for every server and client. Where `certs` may be None, that stands for a cluster without them."""

from collections.abc import Mapping
from pathlib import Path

from tests.faults.schedule import BROKERS, CONTROLLERS
from tests.kafka.real.secure_cluster import CLIENT_WITH_PASSWORD, PASSWORDS, filled_in, secure_broker
from yakt.lab.dev.brokers import BrokerProcess
from yakt.ops.certs import make_authority, make_certificates

_MECHANISM = "SCRAM-SHA-512"
_USERS = ("admin", "broker")
_SUPER_USERS = {"super.users": "User:admin;User:broker"}
WITHOUT_LOGINS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}
"""Kafka's servers store and describe ACLs only if they have an authorizer."""
USER_COMMANDS = (
    *(f'SCRAM SET {user} password="{PASSWORDS[user]}" mechanism={_MECHANISM}' for user in _USERS),
    "ACL ADD cluster/ principal=User:broker operation=CLUSTER_ACTION",
    "ACL ADD topic/__ pattern=PREFIXED principal=User:broker operation=CREATE",
)


def create_certificates(certs: Path, hosts: Mapping[int, str], cluster_id: str) -> None:
    nodes, brokers = ({one: [hosts[one]] for one in group} for group in (CONTROLLERS, BROKERS))
    make_authority(certs)
    make_certificates(certs, nodes, ["admin"], brokers=brokers, cluster_id=cluster_id)


def node_settings(certs: Path, number: int) -> list[str]:
    own = certs / f"node{number}"
    return [
        f'[tls]\ncertificate = "{own}.pem"\nkey = "{own}.key"\nauthorities = "{certs}/ca.pem"\n',
        '[access]\nrequired = true\nsuper_users = ["User:admin", "User:CN=admin"]\n',
        '[kafka]\nprotocol = "SASL_SSL"\n',
    ]


def controller_properties(certs: Path, number: int) -> dict[str, str]:
    """Kafka's controllers use PLAIN, because they cannot read SCRAM credentials before they have a quorum."""
    store = certs / f"node{number}.keystore"
    store.write_text("".join(store.with_suffix(suffix).read_text() for suffix in (".key", ".pem")))
    module = "org.apache.kafka.common.security.plain.PlainLoginModule"
    password = PASSWORDS["broker"]
    return {
        "listener.security.protocol.map": "CONTROLLER:SASL_SSL",
        "sasl.enabled.mechanisms": "PLAIN",
        "sasl.mechanism.controller.protocol": "PLAIN",
        "listener.name.controller.plain.sasl.jaas.config": (
            f'{module} required username="broker" password="{password}" user_broker="{password}";'
        ),
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": str(store),
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": f"{certs}/ca.pem",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        **_SUPER_USERS,
    }


def format_users(certs: Path | None) -> list[str]:
    """The arguments with which `kafka-storage.sh format` creates the users."""
    return [f"--add-scram={_MECHANISM}=[name={user},password={PASSWORDS[user]}]" for user in _USERS if certs]


def secure(broker: BrokerProcess, certs: Path, is_on_kafka: bool) -> None:
    secure_broker(broker, certs, "PLAIN" if is_on_kafka else _MECHANISM)
    if is_on_kafka:
        broker.more |= _SUPER_USERS


def admin_files(certs: Path | None) -> dict[str, Path]:
    return {"ca": certs / "ca.pem", "cert": certs / "admin.pem", "key": certs / "admin.key"} if certs else {}


def java_properties(certs: Path | None) -> str:
    return filled_in(CLIENT_WITH_PASSWORD, {"…": PASSWORDS["admin"], "certs/": f"{certs}/"}) if certs else ""


def librdkafka_settings(certs: Path | None) -> dict[str, str]:
    settings = {
        "security.protocol": "SASL_SSL",
        "sasl.mechanism": _MECHANISM,
        "sasl.username": "admin",
        "sasl.password": PASSWORDS["admin"],
        "ssl.ca.location": f"{certs}/ca.pem",
    }
    return settings if certs else {}
