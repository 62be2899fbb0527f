"""Applies a task to the CA and the logins. `openssl` works on copies, so nothing here changes the cluster's files."""

import re
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

import attrs

from yakt.errors import ConfigError
from yakt.net.certificates import covers
from yakt.net.chain import format_time
from yakt.ops import certs
from yakt.ops.directory import pem
from yakt.ops.directory.broker_moves import Move
from yakt.ops.directory.layout import Layout, Rotation, refusal
from yakt.ops.directory.logins import (
    ADMIN,
    CA_FILE,
    CA_KEY_FILE,
    NEW_ADMIN,
    NEW_CA,
    NEW_CA_KEY,
    OLD_ADMIN,
    OLD_CA,
    PAGE_PASSWORD,
    PROMETHEUS,
    SERVER_LOGIN,
    Access,
    hosts_by_login,
)
from yakt.ops.directory.paths import ADMIN_DIRECTORY, MANIFEST, Files
from yakt.ops.directory.reading import ClusterDirectory
from yakt.ops.directory.recovery.old_backups import ROTATE, check_age
from yakt.ops.directory.templates import key_places
from yakt.ops.init.keys import passphrases
from yakt.ops.init.keys.advertised import advertised_hosts
from yakt.ops.init.keys.first_keys import new_password
from yakt.ops.init.tasks import Task


@attrs.define
class Keyring:
    """The certificates and keys, by their path in the administrator's directory. Methods raise ConfigError."""

    layout: Layout
    files: dict[str, str]
    days: int
    warnings: list[str] = attrs.Factory(list)
    unusable: set[str] = attrs.Factory(set)
    """The logins whose files must not be copied to the hosts."""
    access: Access = "normal"
    with_new_names: set[str] = attrs.Factory(set)
    """The logins whose certificates have gained a name that their files advertise."""
    copies: dict[str, str] = attrs.Factory(dict)
    """The certificate that each server has in its host's directory, by login."""
    _passphrases: dict[str, str | None] = attrs.field(factory=dict, init=False, repr=False)
    """The answer for each encrypted key that the user was asked about."""

    def add_logins(self, names: Sequence[str]) -> None:
        """Create logins of the layout."""
        hosts = hosts_by_login(self.layout)
        for name in names:
            self.files |= self._issue(name, hosts[name], self.files[CA_FILE], self.files[CA_KEY_FILE])

    def check_authority(self) -> None:
        """Refuse a CA that cannot sign."""
        if problem := self._pair_problem(certs.AUTHORITY):
            raise refusal(f"{problem}: put the right file back, or {ROTATE}")
        expires_at = self._describe(CA_FILE).expires_at
        if expires_at <= time.time():
            raise refusal(f"the CA in {self._path(CA_FILE)} has expired at {format_time(expires_at)}: {ROTATE}")
        if expires_at < time.time() + (self.days - 1) * 86400:
            self.warnings.append(
                f"All certificates end with the CA, at {format_time(expires_at)}. Before then, {ROTATE}."
            )

    def check_authority_for(self, move: Move) -> None:
        """Refuse a move without a CA that can sign. The advice to rotate the CA would meet the same refusal."""
        try:
            self.check_authority()
        except ConfigError as exc:
            broker_id = move.old.id
            advice = f"until the CA works, change {broker_id}@{move.new.host} back to {broker_id}@{move.old.host}"
            needed = refusal(f"broker {broker_id} needs a certificate for its move: {advice} in {MANIFEST}")
            raise ConfigError([*exc.problems, *needed.problems]) from None

    def complete(self, aliases: Mapping[str, list[str]], *, is_lenient: bool) -> None:
        """Check each login of the layout, and create those that are missing or are for another host."""
        for name, hosts in hosts_by_login(self.layout).items():
            self.complete_login(name, [*hosts, *aliases.get(name, ())], is_lenient=is_lenient)

    def complete_login(self, name: str, hosts: Sequence[str], *, is_lenient: bool) -> None:
        """Make sure that one login has a key, and a certificate for these hosts."""
        former_hosts = self._hosts_of_copy(name)
        if not {f"{name}.pem", f"{name}.key"} & self.files.keys():
            self.add_logins([name])
        elif problem := self._pair_problem(name):
            advice = f"put the right file back, or move {name}.pem and {name}.key away to get a new key"
            if not is_lenient:
                raise refusal(f"{problem}: {advice}")
            self.warnings.append(f"{problem}: {advice}.")
            self.unusable.add(name)
            return
        self._add_names(name, [*hosts, *former_hosts])

    def _hosts_of_copy(self, name: str) -> Sequence[str]:
        """The names in a host's certificate, if the administrator's is lost, or is an older one from a backup."""
        copy = self.copies.get(name, "")
        text = self.files.get(f"{name}.pem", "")
        if pem.certificates(copy)[:1] in ([], pem.certificates(text)[:1]) or pem.is_foreign(copy):
            return ()
        copied = certs.describe(copy)
        own = certs.describe(text)
        if copied is None or copied.subject != f"CN={name}":
            return ()
        return copied.hosts if own is None or own.begins_at <= copied.begins_at else ()

    def cover(self, advertised: Mapping[str, Sequence[str]]) -> None:
        """Add the hosts that the servers advertise to their certificates."""
        own_hosts = hosts_by_login(self.layout)
        for name, hosts in advertised.items():
            if "" in hosts:
                self.warnings.append(
                    f"The file of {name} does not tell the host of each advertised listener, so its certificate may "
                    "lack one. Write NAME://HOST:PORT in advertised.listeners, and run --update."
                )
            further = [host for host in hosts if host and host not in own_hosts[name]]
            if name not in self.unusable and self._add_names(name, further):
                self.with_new_names.add(name)

    def cover_new(self, advertised: Mapping[str, Sequence[str]]) -> bool:
        """Add hosts to the certificates of servers that do not run yet, and say whether any certificate has changed."""
        changed = [name for name, hosts in advertised.items() if self._add_names(name, hosts)]
        return bool(changed)

    def _add_names(self, name: str, hosts: Sequence[str]) -> bool:
        """Issue a certificate again if it lacks one of the hosts, and say whether it did. Its other names stay."""
        if not hosts:
            return False
        named = self._describe(f"{name}.pem").hosts
        lacking = [host for host in dict.fromkeys(hosts) if not any(covers(known, host) for known in named)]
        if not lacking:
            return False
        if pem.is_foreign(self.files[f"{name}.pem"]):
            problem = f"{self._path(name)}.pem is from another CA, and is not for {', '.join(lacking)}"
            self.warnings.append(f"{problem}. Replace it, or clients that connect there will reject it.")
            return False
        self.files |= self._issue(name, [*named, *lacking], self.files[CA_FILE], self.files[CA_KEY_FILE])
        return True

    def renew(self) -> None:
        """Extend all certificates of this CA, with the same keys."""
        names = self._logins()
        passphrase = self._passphrase(self.files[CA_FILE], self.files[CA_KEY_FILE])
        with self._scratch({name: text for name, text in self.files.items() if "/" not in name}) as scratch:
            renewed = certs.renew_certificates(scratch, self.days, passphrase=passphrase)
            self.files |= {f"{name}.pem": _read(scratch / f"{name}.pem") for name in renewed}
        for name in sorted(names - {*renewed, *self.unusable}):
            self.warnings.append(f"{self._path(name)}.pem is not renewed: it is from another CA, or lacks its key.")

    def note_expiry(self, former: Mapping[str, str], stage: Rotation) -> None:
        """Find out whether the brokers have lost their connections already."""
        # After a renewal by 0.8.0, the brokers may run with certificates that only the administrator's directory has.
        stores = [former.get(f"broker{broker.id}.pem", "") for broker in self.layout.brokers]
        authority = self.files.get(OLD_CA if stage == "issue" else CA_FILE, "")
        if _has_expired(authority) or all(map(_has_expired, stores)):
            self.access = "expired"

    def trust(self, last: Rotation, disk: Files) -> None:
        """Create the next CA, and trust it alongside the present one, whose key is not needed."""
        if last == "issue" and not self._pair_problem(certs.AUTHORITY):
            raise refusal("a rotation is in progress: end it with --rotate-ca finish before you start another")
        self._recover(disk)
        if last != "trust" or self._pair_problem(NEW_CA.removesuffix(".pem")):
            self._create_next_authority(is_restart=last in ("trust", "issue"))

        for name in (ADMIN, PROMETHEUS):
            if self._pair_problem(name):
                self.files |= self._issue(name, [], self.files[NEW_CA], self.files[NEW_CA_KEY])
        self.unusable = {name for name in hosts_by_login(self.layout) if self._pair_problem(name)}
        if self._describe(f"{ADMIN}.pem").issuer == self._describe(NEW_CA).subject:
            self.access = "nodes only"

    def issue(self) -> None:
        """Make the next CA the one that signs, and give every login a new key."""
        if problem := self._pair_problem(NEW_CA.removesuffix(".pem")):
            raise refusal(f"{problem}: put the right file back, or start again with --rotate-ca trust")
        old_issuers = {found.subject for found in map(certs.describe, self._old_authorities()) if found}
        new = self.files[NEW_CA]
        self.files[CA_FILE] = new + "".join(
            other for other in pem.certificates(self.files.get(CA_FILE, "")) if other != new
        )
        self.files[CA_KEY_FILE] = self.files.pop(NEW_CA_KEY)
        self.files.pop(NEW_ADMIN, None)

        # If the administrator's key was lost or stolen, a broker's shows later whether the old CA is still trusted.
        stores = (self.files.get(f"broker{broker.id}.pem", "") for broker in self.layout.brokers)
        if old_login := next((store for store in stores if pem.keys(store) and not pem.is_foreign(store)), None):
            self.files.setdefault(OLD_ADMIN, old_login)

        needed = hosts_by_login(self.layout)
        for name in sorted({*needed, *self._logins()}):
            text = self.files.get(f"{name}.pem", "")
            old = certs.describe(text)
            is_from_old_ca = old is not None and old.issuer in old_issuers and old.subject == f"CN={name}"
            if is_from_old_ca or (name in needed and not pem.is_foreign(text)):
                hosts = dict.fromkeys([*needed.get(name, ()), *(old.hosts if old else ()), *self._hosts_of_copy(name)])
                self.files |= self._issue(name, list(hosts), new, self.files[CA_KEY_FILE])
            else:
                self.warnings.append(f"{self._path(name)}.pem is not from `yakt`, so replace it and its key yourself.")

    def finish(self) -> None:
        """Stop trusting the old CA."""
        old = self._old_authorities()
        self.files[CA_FILE] = "".join(kept for kept in pem.certificates(self.files[CA_FILE]) if kept not in old)
        self.files[PAGE_PASSWORD] = new_password()

    def _old_authorities(self) -> list[str]:
        if not (old := pem.certificates(self.files.get(OLD_CA, ""))):
            raise refusal(f"{self._path(OLD_CA)} is missing: copy the old CA's certificate from {CA_FILE} into it")
        return old

    def _create_next_authority(self, *, is_restart: bool) -> None:
        trusted = pem.certificates(self.files[CA_FILE])
        abandoned = self.files.get(OLD_CA, "") + self.files.get(NEW_CA, "") if is_restart else ""
        self.files[OLD_CA] = trusted[0] + abandoned
        self.files.pop(OLD_ADMIN, None)
        if not self._pair_problem(ADMIN) and self._describe(f"{ADMIN}.pem").issuer == self._describe(CA_FILE).subject:
            self.files[OLD_ADMIN] = pem.certificates(self.files[f"{ADMIN}.pem"])[0] + self.files[f"{ADMIN}.key"]

        with self._scratch({}) as scratch:
            certs.make_authority(scratch)
            self.files[NEW_CA] = _read(scratch / CA_FILE)
            self.files[NEW_CA_KEY] = _read(scratch / CA_KEY_FILE)
        self.files[CA_FILE] = "".join(trusted) + self.files[NEW_CA]
        self._keep_passphrase()
        self.files[NEW_ADMIN] = self._issue(ADMIN, [], self.files[NEW_CA], self.files[NEW_CA_KEY])[f"{ADMIN}.pem"]

    def _keep_passphrase(self) -> None:
        """Encrypt the next CA's key like the present one's. A rotation also works if the passphrase is lost."""
        note = "The new CA's key gets the passphrase of the old one. If you have lost it, press Enter.\n"
        passphrase = self._passphrase(self.files[CA_FILE], self.files.get(CA_KEY_FILE, ""), note)
        if passphrase is not None:
            self.files[NEW_CA_KEY] = certs.encrypt_key(self.files[NEW_CA_KEY], passphrase)
            self._passphrases[self.files[NEW_CA_KEY]] = passphrase

    def _passphrase(self, authority: str, key: str, note: str = "") -> str | None:
        """The passphrase of a CA's key. None if the key has none, or if openssl must ask for it."""
        if pem.is_encrypted(key) and key not in self._passphrases:
            prompt = f"{note}Passphrase of the CA's key: "
            self._passphrases[key] = passphrases.ask(prompt, lambda typed: self._is_pair(authority, key, typed))
        return self._passphrases.get(key)

    def _recover(self, disk: Files) -> None:
        """Take lost files from the hosts' directories."""
        for path in key_places(self.layout):
            if path in disk:
                self.files.setdefault(path.name, disk[path])
                for key in pem.keys(disk[path]):
                    self.files.setdefault(f"{path.stem}.key", key)
        self._describe(CA_FILE)

    def _issue(self, name: str, hosts: Sequence[str], authority: str, key: str) -> dict[str, str]:
        server = SERVER_LOGIN.fullmatch(name) if hosts else None
        nodes = {int(server[2]): hosts} if server and server[1] == "node" else {}
        brokers = {int(server[2]): hosts} if server and server[1] == "broker" else {}
        users = [] if server else [name]
        cluster_id = self.layout.cluster_id
        passphrase = self._passphrase(authority, key)
        with self._scratch({CA_FILE: authority, CA_KEY_FILE: key}) as scratch:
            certs.make_certificates(
                scratch, nodes, users, brokers=brokers, cluster_id=cluster_id, days=self.days, passphrase=passphrase
            )
            issued = {file: _read(scratch / file) for file in (f"{name}.pem", f"{name}.key")}

        # Kafka reads a certificate and its key from one file.
        if brokers or name in (ADMIN, *self.layout.clients) or pem.keys(self.files.get(f"{name}.pem", "")):
            issued[f"{name}.pem"] += issued[f"{name}.key"]
        return issued

    def _logins(self) -> set[str]:
        return {found[1] for file in self.files if (found := re.fullmatch(r"([^/]+)\.pem", file))} - {certs.AUTHORITY}

    def _pair_problem(self, name: str) -> str | None:
        certificate = f"{name}.pem"
        key = f"{name}.key"
        for file in (certificate, key):
            if file not in self.files:
                return f"{self._path(file)} is missing"
        if key in (CA_KEY_FILE, NEW_CA_KEY) and pem.is_encrypted(self.files[key]):
            return None  # Only signing needs the passphrase, and `certs` compares the two before it signs.
        if not self._is_pair(self.files[certificate], self.files[key]):
            return f"{self._path(key)}: is not the key of {certificate}, or one of them is damaged or encrypted"
        return None

    def _is_pair(self, certificate: str, key: str, passphrase: str = "") -> bool:
        with self._scratch({"certificate": certificate, "key": key}) as scratch:
            return certs.is_pair(scratch / "certificate", scratch / "key", passphrase)

    def _describe(self, file: str) -> certs.Description:
        if (description := certs.describe(self.files.get(file, ""))) is None:
            raise refusal(f"{self._path(file)} is missing or damaged: copy it from a host or from a backup")
        return description

    def _path(self, file: str) -> Path:
        return self.layout.directory / ADMIN_DIRECTORY / file

    @contextmanager
    def _scratch(self, files: Mapping[str, str]) -> Iterator[Path]:
        with tempfile.TemporaryDirectory() as scratch:
            for name, text in files.items():
                Path(scratch, name).write_text(text, "utf-8", "surrogateescape")
            try:
                yield Path(scratch)
            except ConfigError as exc:
                # The user knows neither the scratch directory, nor that `yakt certs` does this work.
                problem = exc.problems[0].removeprefix("yakt certs: ")
                raise refusal(problem.replace(scratch, str(self._path("")))) from None


def apply_to_keys(task: Task, directory: ClusterDirectory, after: Layout, *, is_lenient: bool) -> Keyring:
    """The keys after the task. `is_lenient` turns an unusable login into a warning. Raises ConfigError."""
    before, disk, moves = directory.layout, directory.files, directory.moves
    keyring = Keyring(after, dict(directory.keys), task.days, copies=_copies_of_servers(after, disk, moves))
    check_age(after.directory, disk, [path for path in key_places(after) if path.name == CA_FILE], after.rotation)

    # Any task carries out a move, because the next run could no longer tell that there was one.
    advertised = advertised_hosts(after, disk, moves)
    for move in moves:
        login = f"broker{move.new.id}"
        keyring.check_authority_for(move)
        keyring.complete_login(login, [move.new.host, *filter(None, advertised[login])], is_lenient=False)

    if task.option == "--add":
        keyring.check_authority()
        existing = hosts_by_login(before)
        keyring.add_logins([name for name in hosts_by_login(after) if name not in existing])
        return keyring

    for node_id in after.removed_ids:
        keyring.files.pop(f"node{node_id}.pem", None)
        keyring.files.pop(f"node{node_id}.key", None)

    if task.stage == "trust":
        keyring.trust(before.rotation, disk)
    elif task.stage == "issue" and before.rotation == "trust":
        keyring.issue()
        keyring.cover(advertised)
    else:
        keyring.check_authority()
        keyring.complete(task.aliases, is_lenient=is_lenient)
        keyring.cover(advertised)

    if task.stage == "finish" and before.rotation == "issue":
        keyring.finish()
    elif task.option == "--renew":
        keyring.renew()
    elif task.option == "--update":
        keyring.files.setdefault(PAGE_PASSWORD, new_password())
    keyring.note_expiry(directory.keys, task.stage)
    if keyring.access == "expired" and task.option not in ("--renew", "--rotate-ca"):
        keyring.warnings.append("The certificates have expired: renew them with --renew.")
    return keyring


def _copies_of_servers(layout: Layout, disk: Files, moves: Sequence[Move]) -> dict[str, str]:
    paths = [*key_places(layout), *(Path(move.old.host, f"broker{move.old.id}.pem") for move in moves)]
    certificates = (path for path in paths if path.suffix == ".pem" and SERVER_LOGIN.fullmatch(path.stem))
    return {path.stem: disk[path] for path in certificates if path in disk}


def _has_expired(text: str) -> bool:
    description = certs.describe(text)
    return description is not None and description.expires_at <= time.time()


def _read(path: Path) -> str:
    return path.read_text("utf-8", "surrogateescape")
