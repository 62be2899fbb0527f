"""What the hosts and the quorum report at one moment. Pure."""

from collections.abc import Mapping, Sequence
from enum import StrEnum, auto

import attrs

from yakt.metadata.records import AccessControlEntryRecord
from yakt.ops.apply.goal import Release, Server, Setup


class Process(StrEnum):
    """What systemd says about a service."""

    RUNNING = auto()  # It may still be starting, or already stopping.
    FAILED = auto()  # systemd may be about to start it again.
    STOPPED = auto()


class Service(StrEnum):
    """Whether a host has the unit, and wants it to run."""

    MISSING = auto()
    ENABLED = auto()
    DISABLED = auto()
    MASKED = auto()
    RETIRED = auto()  # `yakt apply` itself has disabled it.


@attrs.frozen(kw_only=True)
class Directory:
    """A data directory. The defaults describe one that does not exist."""

    inode: str = ""
    meta: Mapping[str, str] | None = None
    """The contents of meta.properties."""
    has_metadata_log: bool = False
    has_partitions: bool = False
    stray_directory: str = ""
    """The name of a subdirectory that is not Kafka's, such as lost+found."""

    @property
    def has_data(self) -> bool:
        return self.has_metadata_log or self.has_partitions


@attrs.frozen(kw_only=True)
class Found:
    """What a host has of one server."""

    process: Process = Process.STOPPED
    service: Service = Service.MISSING
    setup: Setup = attrs.Factory(Setup)
    directories: Mapping[str, Directory] = attrs.Factory(dict)
    """Each directory that the installed or the wanted settings name."""
    is_stale: bool = False
    """Whether the process is older than its files or its software."""
    has_unread_settings: bool = False
    """Whether the settings have changed since the last start, so that they are not those with which it has run."""
    has_machine_record: bool = False
    has_stray_process: bool = False
    """Whether the server runs outside its service."""
    loops_without_settings: bool = False
    """Whether the process has only just started, with a settings file that does not exist. It cannot serve anybody."""
    has_own_start_steps: bool = False
    """Whether a broker's service has commands or mounts that can change which files Kafka finds."""
    release: Release | None = None
    replaced_packages: Sequence[str] = ()
    """What the wheels beside YAKt's would change in a node's venv, such as "h11 0.16.0 instead of 0.14.0"."""
    declined_packages: Sequence[str] = ()
    """Such changes that pip has already failed to make with the same wheels."""
    unfit_wheels: Sequence[str] = ()
    """The wheels beside YAKt's that are newer than the node's packages, but are for another Python or platform."""
    kafka_version: str = ""
    """That of the jars in /opt/kafka, such as 4.1.1; empty if it is unknown."""
    missing_files: Sequence[str] = ()
    """The stores and keytabs that the wanted settings name, and that neither the host nor the directory has."""
    newer_own_files: Sequence[str] = ()
    """The user's own files that have changed since the start of a running broker."""
    has_noexec_temporary_directory: bool = False
    lacks: Sequence[str] = ()
    """The software that the host needs."""

    @property
    def is_running(self) -> bool:
        return self.process == Process.RUNNING

    @property
    def has_data(self) -> bool:
        return any(directory.has_data for directory in self.directories.values())

    @property
    def has_partitions(self) -> bool:
        return any(directory.has_partitions for directory in self.directories.values())

    def names_cluster(self, server: Server, cluster_id: str) -> bool:
        """Whether the installed settings or a disk have this id."""
        on_disks = {directory.meta.get("cluster.id") for directory in self.directories.values() if directory.meta}
        return cluster_id in on_disks or cluster_id in self.setup.files.get(server.role.settings, "")


@attrs.frozen
class Voter:
    """A voter, as the leader sees it. The id of its directory is None if the leader has not learned it."""

    directory_id: str | None
    is_fetching: bool


@attrs.frozen
class Registration:
    """A registered broker. Each start gives it a new epoch."""

    epoch: int
    is_fenced: bool
    has_reached_leader: bool = True
    """A new leader takes every broker for alive until its session ends, even one that it refuses."""


@attrs.frozen(kw_only=True)
class Quorum:
    """The answers of a quorum that has a leader."""

    leader: int
    voters: Mapping[int, Voter]
    brokers: Mapping[int, Registration]
    tolerates: int

    def is_serving(self, broker_id: int) -> bool:
        """Whether the broker is registered and unfenced."""
        return broker_id in self.brokers and not self.brokers[broker_id].is_fenced


@attrs.frozen
class StoredDefaults:
    """The valid broker configs in the metadata log, which override the brokers' files."""

    of_all_brokers: Mapping[str, str] = attrs.Factory(dict)
    of_broker: Mapping[int, Mapping[str, str]] = attrs.Factory(dict)
    """Only of the brokers that were asked about."""


@attrs.frozen(kw_only=True)
class Facts:
    """One survey. `found` lacks the servers of skipped and unreachable hosts."""

    found: Mapping[Server, Found]
    unreachable: Mapping[str, str] = attrs.Factory(dict)
    """Why each of these hosts could not be inspected."""
    quorum: Quorum | None = None
    why_no_quorum: str = ""
    conflicts: Mapping[Server, str] = attrs.Factory(dict)
    """What nodes report about logs that contradict one another."""
    closed_ports: Mapping[Server, str] = attrs.Factory(dict)
    """Without a quorum: why this machine cannot connect to the line port of each of these running nodes."""
    metadata_level: int | None = None
    """The cluster's metadata.version. None if the quorum has not told, or if no broker changes."""
    stored: StoredDefaults | None = None
    """None if the quorum has not told."""
    cluster_acls: Sequence[AccessControlEntryRecord] | None = None
    """The ACLs that apply to the cluster. None if the quorum has not told, or if no server changes."""
