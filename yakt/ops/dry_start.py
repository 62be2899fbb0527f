"""What `yakt serve` would refuse on this machine, found by a dry run that changes and locks nothing.

The steps are those of `yakt.server.node.run`: the packages for HTTP, the data directory, its log, and the listeners.
"""

import glob
import os
import socket
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from yakt.config.exposure import lockout_warning, port_warnings
from yakt.config.password_file import read_password
from yakt.config.settings import Config
from yakt.errors import CodecError, DamagedDirectoryError, StorageError
from yakt.ids import Uuid
from yakt.image.unsupported_features import feature_levels, obstacles_in, unsupported_features
from yakt.logfiles.files import LogFileError, UnreadableError
from yakt.logfiles.state import load_image
from yakt.net.address import Address
from yakt.net.listening import explain_listen_error
from yakt.quoting import shell_path
from yakt.repair.exchange import announced_exchange
from yakt.repair.identity import identity_for_repair, is_worth_trying, may_be_damage
from yakt.repair.survey import survey
from yakt.server.bootstrap import read_bootstrap
from yakt.server.damaged_directory import with_advice
from yakt.server.http_packages import missing_packages_problem
from yakt.server.listeners import NOT_HERE
from yakt.server.settings import access_rules
from yakt.storage import format as fmt
from yakt.storage.dry_run_files import DryRunFiles
from yakt.storage.store import open_store

ATTEMPTS = 5
"""How many times the files of a running node are read before we report that they change too fast to check."""


def owner_of(directory: Path) -> tuple[str, int] | None:
    """The cluster id and node id in the directory's meta.properties; None if that is missing or cannot be read."""
    with suppress(OSError, CodecError):
        properties = fmt.parse_meta_properties((directory / fmt.META_PROPERTIES).read_bytes())
        return properties.cluster_id, properties.node_id
    return None


def is_in_use(directory: Path) -> bool:
    """Whether a process holds the directory's lock.

    Even a brief attempt to take the lock could make a node that starts at that moment refuse its directory. So Linux is
    asked for its list of locks, and other systems whether the process that the lock file names exists.
    """
    lock, locks = directory / fmt.LOCK, Path("/proc/locks")
    with suppress(OSError, ValueError, OverflowError):
        if locks.exists():
            inode = f":{lock.stat().st_ino} "
            return any("FLOCK" in line and inode in line for line in locks.read_text(encoding="ascii").splitlines())
        os.kill(int(lock.read_text(encoding="ascii")), 0)
        return True
    return False


def data_problems(config: Config, file: Path) -> list[str]:
    """Why a node would refuse its data directory, or why that is not known.

    A running node changes its files while they are read, which can look like damage. Real damage is found in the same
    place again, so a problem counts only if two attempts in a row find it. A running node is not an error: this check
    is most useful before a restart.
    """
    before = None
    for _ in range(ATTEMPTS):
        refusal = _store_refusal(config, file)
        found = [] if refusal is None else [refusal]
        if refusal is None or owner_of(config.node.data) not in (None, (config.cluster.id, config.node.id)):
            found += _log_problems(config)  # These errors would appear next, once a wrong id is corrected.
        if not found or found == before:
            return found
        before = found
    return [f"{config.node.data} could not be checked, because its files keep changing: try again"]


def _store_refusal(config: Config, file: Path) -> str | None:
    files = DryRunFiles(config.node.data)
    voters = {voter.id: str(voter.address) for voter in config.cluster.voters}
    try:
        open_store(files, config.cluster.id, config.node.id, lambda: Uuid(os.urandom(16)), voters=voters)
    except DamagedDirectoryError as exc:
        return _with_repair(with_advice(exc, config, file), config)
    except StorageError as exc:
        is_forbidden = isinstance(exc.__cause__, PermissionError)
        return (
            f"{exc}; if the node runs as another user, check as that user"
            if is_forbidden
            else _with_repair(exc, config)
        )
    finally:
        files.release()
    return None


def _with_repair(refusal: StorageError, config: Config) -> str:
    """The message of a refusal, which also says whether a start would try to repair the log."""
    files = DryRunFiles(config.node.data)
    identity = identity_for_repair(files, config.cluster.id, config.node.id) if may_be_damage(refusal) else None
    with suppress(StorageError):
        if identity is not None and announced_exchange(files) is not None:
            return f"{config.node.data}: a repair of the log was interrupted, and a start will complete it"
        if identity is not None and is_worth_trying(survey(files, identity.election.epoch), refusal):
            return (
                "the log is damaged, and a start will try to repair it from this node's snapshots and from the other "
                f"nodes. The following advice applies only if that fails. {refusal}"
            )
    return str(refusal)


def _log_problems(config: Config) -> list[str]:
    directory = config.node.data
    if not any((directory / fmt.LOG_DIRECTORY).glob("*.log")):
        return []
    try:
        image = load_image(directory)
    except (LogFileError, UnreadableError) as exc:
        return [f"the log cannot be replayed: {exc}; see yakt log {shell_path(directory)} --verify"]
    return [*unsupported_features(feature_levels(image)), *obstacles_in(image)]


def start_warnings(config: Config) -> Iterator[str]:
    """Warn of the ports, of how a new cluster would start, and if no client could log in to it. A node that already
    has a log checks the last itself, against its real users.
    """
    yield from port_warnings(config)
    if glob.glob("*.log", root_dir=config.node.data / fmt.LOG_DIRECTORY):
        return

    bootstrap = read_bootstrap(config)
    yield from bootstrap.warnings
    rules = access_rules(config)
    has_formatted_admin = any(rules.is_super_user(f"User:{user.name}") for user in bootstrap.credentials)
    if not has_formatted_admin and (lockout := lockout_warning(config)) is not None:
        yield f"unless the cluster has passwords already, {lockout}"
    if config.access.first_password_file is not None:
        try:
            read_password(config.access.first_password_file)
        except ValueError as exc:
            yield f"on this machine: {exc} @ $.access.first_password_file"


def machine_problems(config: Config, *, held_by_kafka: bool = False) -> Iterator[str]:
    """Why this machine could not serve the listeners, each with its place in the file.

    The ports of a node that runs are in use by that node, so then only the hosts are tried. With `held_by_kafka`,
    the same applies to the Kafka port, which the node will take over from a controller that still runs.
    """
    if config.http is not None and (missing := missing_packages_problem()):
        yield missing
    is_running = is_in_use(config.node.data)
    for name, listener in config.listeners.items():
        is_held = is_running or (held_by_kafka and name == "kafka")
        if error := _bind_error(listener.listen._replace(port=0) if is_held else listener.listen):
            yield f"{explain_listen_error(error, listener.listen)} @ $.{name}.listen"


def _bind_error(address: Address) -> OSError | None:
    """Why no address of the host can be bound, or why one is in use. The probe never listens, so it cannot block a node
    from starting.
    """
    try:
        found = socket.getaddrinfo(address.host, address.port, type=socket.SOCK_STREAM)
    except OSError as exc:
        return exc
    if address.host == "::":  # A node also serves IPv4 there.
        found += socket.getaddrinfo("0.0.0.0", address.port, type=socket.SOCK_STREAM)
    errors = []
    for family, _, _, _, place in found:
        try:
            with socket.socket(family) as probe:
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                probe.bind(place)
        except OSError as exc:
            if exc.errno not in NOT_HERE:
                return exc
            errors.append(exc)
    return errors[-1] if len(errors) == len(found) else None
