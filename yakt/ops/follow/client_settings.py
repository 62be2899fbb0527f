"""Reads the file that Kafka's tools take as --command-config: whether to use TLS, and as whom to log in."""

import re
from collections.abc import Mapping
from pathlib import Path

from yakt.errors import CodecError, YaktError
from yakt.kafka.client import ClientSettings, SaslUser
from yakt.kafka.sasl import PLAIN
from yakt.metadata.rows import PROTOCOLS
from yakt.metadata.scram import SCRAM_MECHANISMS
from yakt.net.pem_files import SIZE_MAX, CredentialsError
from yakt.ops.follow.key_stores import tls_context
from yakt.storage.format import parse_properties

MECHANISMS = (PLAIN, *SCRAM_MECHANISMS.values())
_JAAS_OPTION = re.compile(r"""([\w.-]+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)'|([^\s;]+))""")


def load_client_settings(path: Path) -> ClientSettings:
    """Read the file, and the stores that it names. Other keys are ignored. Raises YaktError and OSError."""
    with path.open("rb") as file:
        data = file.read(SIZE_MAX)
    try:
        properties = {key: value.strip() for key, value in parse_properties(data).items()}
        protocol = properties.get("security.protocol", "PLAINTEXT").upper()
        if protocol not in PROTOCOLS:
            raise ValueError(f"security.protocol is {protocol[:40]!r}: choose one of {', '.join(PROTOCOLS)}")
        return ClientSettings(
            tls_context(properties) if protocol.endswith("SSL") else None,
            _user(properties) if protocol.startswith("SASL_") else None,
        )
    except (ValueError, CodecError, CredentialsError) as exc:
        raise YaktError(f"{path}: {exc}") from None


def _user(properties: Mapping[str, str]) -> SaslUser:
    mechanism = properties.get("sasl.mechanism", "GSSAPI")
    if mechanism not in MECHANISMS:
        raise ValueError(
            f"the mechanism {mechanism[:40]} is not supported: set sasl.mechanism to {_either(MECHANISMS)}"
        )
    options = {
        key: re.sub(r"\\(.)", r"\1", "".join(value))
        for key, *value in _JAAS_OPTION.findall(properties.get("sasl.jaas.config", ""))
    }
    if not options.get("username") or not options.get("password"):
        raise ValueError('sasl.jaas.config names no user: it has to end with username="…" password="…";')
    return SaslUser(mechanism, options["username"], options["password"])


def _either(words: tuple[str, ...]) -> str:
    return f"{', '.join(words[:-1])} or {words[-1]}"
