"""The settings with which a client connects to a test cluster, under the names that its library uses."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

LIBRARIES = ("confluent-kafka", "kafka-python", "aiokafka", "java")


def client_config(
    library: str, servers: str, protocol: str, certs: Path, user: str, password: str, mechanism: str
) -> dict[str, Any]:
    """The directory `certs` has the CA certificate and, for the protocol SSL, the user's. Raises ValueError."""
    ca, certificate, key = (str(certs / name) for name in ("ca.pem", f"{user}.pem", f"{user}.key"))
    has_tls, has_certificate = protocol.endswith("SSL"), protocol == "SSL"
    login: Mapping[str, Any]
    tls: Mapping[str, Any] = {}
    own: Mapping[str, Any] = {}
    base = {"bootstrap.servers": servers, "security.protocol": protocol}
    match library:
        case "confluent-kafka":
            login = {"sasl.mechanism": mechanism, "sasl.username": user, "sasl.password": password}
            tls, own = {"ssl.ca.location": ca}, {"ssl.certificate.location": certificate, "ssl.key.location": key}
        case "java":
            module = "plain.PlainLoginModule" if mechanism == "PLAIN" else "scram.ScramLoginModule"
            name, secret = (text.replace("\\", "\\\\").replace('"', '\\"') for text in (user, password))
            jaas = f'org.apache.kafka.common.security.{module} required username="{name}" password="{secret}";'
            login = {"sasl.mechanism": mechanism, "sasl.jaas.config": jaas}
            tls = {"ssl.truststore.type": "PEM", "ssl.truststore.location": ca}
            if has_certificate:
                both = certs / f"{user}.keystore"  # Java reads a key and its certificate from one file
                both.write_bytes(Path(key).read_bytes() + Path(certificate).read_bytes())
                own = {"ssl.keystore.type": "PEM", "ssl.keystore.location": str(both)}
        case "kafka-python" | "aiokafka":
            base = {"bootstrap_servers": servers, "security_protocol": protocol}
            login = {"sasl_mechanism": mechanism, "sasl_plain_username": user, "sasl_plain_password": password}
            if has_tls:
                import ssl  # this import is slow

                tls = {"ssl_context": (context := ssl.create_default_context(cafile=ca))}
                if has_certificate:
                    context.load_cert_chain(certificate, key)
        case _:
            raise ValueError(f"there is no library {library!r}; choose one of {', '.join(LIBRARIES)}")
    return {
        **base,
        **(login if "SASL" in protocol else {}),
        **(tls if has_tls else {}),
        **(own if has_certificate else {}),
    }
