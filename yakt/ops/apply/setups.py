"""Reads the id, the data directories and the CAs from a server's files, whether wanted or installed."""

import threading
from collections.abc import Mapping
from pathlib import Path

import tomli

from yakt.ops.apply.goal import Authority, Setup
from yakt.ops.setup import certs
from yakt.ops.setup.init import broker_files, pem
from yakt.ops.setup.init.formats import decoded
from yakt.ops.setup.init.installation import BROKER, NODE, Role
from yakt.ops.setup.init.key_copies import digest
from yakt.ops.setup.init.logins import CA_FILE

_DESCRIBING = threading.Lock()
"""All hosts have the same CAs. Their threads take turns, so that only the first one starts openssl."""


def setup_of(role: Role, files: Mapping[Path, str]) -> Setup:
    """What cannot be read is left out. An installed file may be of another release, so it is not validated."""
    settings = files.get(role.settings, "")
    server_id, directories = _of_node(settings) if role == NODE else _of_broker(settings)
    authorities = [_authority(text) for text in pem.certificates(files.get(role.config / CA_FILE, ""))]
    return Setup(files=files, id=server_id, directories=directories, authorities=authorities)


def _of_node(text: str) -> tuple[int | None, list[str]]:
    try:
        node = tomli.loads(decoded(text))["node"]
        return int(node["id"]), [str(NODE.state / node["data"])]
    except (ValueError, KeyError, TypeError, RecursionError):
        return None, []


def _of_broker(text: str) -> tuple[int | None, list[str]]:
    properties = broker_files.properties_in(text)
    paths = filter(None, [properties.get("metadata.log.dir"), *broker_files.directories(properties)])
    return broker_files.id_in(text), list(dict.fromkeys(str(BROKER.state / path) for path in paths))


def _authority(certificate: str) -> Authority:
    with _DESCRIBING:
        description = None if pem.is_foreign(certificate) else certs.describe(certificate)
    return Authority(digest(certificate), None if description is None else description.begins_at)
