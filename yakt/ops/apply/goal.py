"""What the directory and the command's options ask for."""

from collections.abc import Mapping, Sequence
from pathlib import Path

import attrs

from yakt.config.settings import Config
from yakt.ops.directory.installation import BROKER, NODE, Role


@attrs.frozen(cache_hash=True)
class Server:
    """A node or a broker on one host."""

    role: Role
    id: int
    host: str

    def __str__(self) -> str:
        return f"{self.host}: {self.role.name} {self.id}"


@attrs.frozen
class Authority:
    """A trusted CA. `begins_at` is None unless YAKt has created it."""

    digest: str
    begins_at: float | None


@attrs.frozen(kw_only=True)
class Setup:
    """A server's files by their paths on its host, and what they say."""

    files: Mapping[Path, str] = attrs.field(factory=dict, repr=False)
    id: int | None = None
    directories: Sequence[str] = ()
    """The data directories. The first has the metadata log."""
    authorities: Sequence[Authority] = ()
    """The CAs in `ca.pem`. The first has signed the server's certificate."""
    own_paths: Sequence[Path] = ()
    """The files that are the user's own, such as another listener's key store."""
    config: Config | None = attrs.field(default=None, repr=False)
    """A node's settings. None if this release cannot read them."""
    properties: Mapping[str, str] = attrs.field(factory=dict, repr=False)
    """A broker's settings, as Kafka reads them."""
    certificates: Mapping[str, bytes] = attrs.field(factory=dict, repr=False)
    """The first certificate in each of a broker's PEM files, in DER form, by the file's path."""

    @property
    def has_tiered_storage(self) -> bool:
        """A value from a config provider is unknown here, so it counts."""
        return self.properties.get("remote.log.storage.system.enable", "false").strip().lower() != "false"


@attrs.frozen
class Release:
    """A build of YAKt. Two builds can have the same version."""

    version: str
    digest: str


@attrs.frozen(kw_only=True)
class Goal:
    """The state that a run shall reach, and what the user allows on the way."""

    cluster_id: str
    servers: Mapping[Server, Setup]
    removed_ids: frozenset[int] = frozenset()
    departures: Sequence[Server] = ()
    """The removed nodes, and the moved brokers on their old hosts."""
    stage: str = ""
    """The rotation's stage, as the ledger records it."""
    retiring_authorities: frozenset[str] = frozenset()
    """The digests of the CAs that the last rotation replaces."""
    own_authorities: frozenset[str] = frozenset()
    """The digests of the CAs that YAKt has created for this cluster, and that are in use."""
    administrator: bytes | None = attrs.field(default=None, repr=False)
    """The certificate with which the run logs in, in DER form."""
    release: Release | None = None
    accept: frozenset[str] = frozenset()
    """The settings whose change is intended, although it looks like a slip."""
    skip: frozenset[str] = frozenset()
    overwrite: frozenset[str] = frozenset()
    empty_disk: frozenset[str] = frozenset()

    @property
    def nodes(self) -> list[Server]:
        return [server for server in self.servers if server.role == NODE]

    @property
    def brokers(self) -> list[Server]:
        return [server for server in self.servers if server.role == BROKER]
