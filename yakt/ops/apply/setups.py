"""Reads what a server's files say, whether they are wanted or installed."""

import ssl
import threading
from collections.abc import Mapping
from pathlib import Path

import tomli

from yakt.config.file import parse_config
from yakt.config.settings import Config
from yakt.errors import ConfigError
from yakt.net.certificates import subject_of
from yakt.ops import certs
from yakt.ops.apply.goal import Authority, Setup
from yakt.ops.directory import broker_files, pem
from yakt.ops.directory.formats import decoded, digest
from yakt.ops.directory.installation import BROKER, NODE, Role
from yakt.ops.directory.logins import CA_FILE

_DESCRIBING = threading.Lock()
"""All hosts have the same CAs. Their threads take turns, so that only the first one starts openssl."""


def setup_of(role: Role, files: Mapping[Path, str]) -> Setup:
    """What cannot be read is left out. An installed file may be of another release, so it is not validated."""
    settings = files.get(role.settings, "")
    authorities = [_authority(text) for text in pem.certificates(files.get(role.config / CA_FILE, ""))]
    if role == NODE:
        node_id, data = _of_node(settings)
        return Setup(files=files, id=node_id, directories=data, authorities=authorities, config=_config(settings))

    properties = broker_files.as_kafka_reads(settings)
    directories = filter(None, [properties.get("metadata.log.dir"), *broker_files.directories(properties)])
    in_files = {str(path): first_certificate(text) for path, text in files.items() if path.suffix == ".pem"}
    return Setup(
        files=files,
        id=broker_files.id_in(settings),
        directories=list(dict.fromkeys(str(BROKER.state / path) for path in directories)),
        authorities=authorities,
        properties=properties,
        certificates={path: certificate for path, certificate in in_files.items() if certificate is not None},
    )


def first_certificate(text: str) -> bytes | None:
    """The first certificate of a PEM text in DER form; None if it has none whose subject can be read."""
    try:
        certificate = ssl.PEM_cert_to_DER_cert(pem.certificates(text)[0])
        subject_of(certificate)
    except (ValueError, IndexError, StopIteration):
        return None
    return certificate


def _config(text: str) -> Config | None:
    try:
        return parse_config(decoded(text), NODE.settings.name)
    except (ConfigError, ValueError):
        return None


def _of_node(text: str) -> tuple[int | None, list[str]]:
    try:
        node = tomli.loads(decoded(text))["node"]
        return int(node["id"]), [str(NODE.state / node["data"])]
    except (ValueError, KeyError, TypeError, RecursionError):
        return None, []


def _authority(certificate: str) -> Authority:
    with _DESCRIBING:
        description = None if pem.is_foreign(certificate) else certs.describe(certificate)
    return Authority(digest(certificate), None if description is None else description.begins_at)
