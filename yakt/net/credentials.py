"""The certificate of a node, its key and the authorities that it believes: read from files, and again when they change.

A connection keeps what it began with. New ones get what the files say now. Files that do not fit together, as while
they are being replaced, change nothing until they do.
"""

import contextlib
import ssl
import stat
import time
from pathlib import Path
from typing import Any, Literal, NoReturn, TypeAlias

import msgspec

from yakt.net.certificates import PrincipalRule, explain_tls_error, names_of, principal_of, subject_of
from yakt.net.tls_socket import TlsSocket

Part: TypeAlias = Literal["certificate", "key", "authorities"]

SOON_S = 14 * 86400
"""So long before its end, a certificate counts as soon expiring."""
_IGNORE_TIME = ssl.VerifyFlags(0x200000)
"""OpenSSL's X509_V_FLAG_NO_CHECK_TIME, which the `ssl` module does not name."""
_SHARE_WITH_GROUP = (
    "let it belong to root and a group of the node, with mode 0440 (in Kubernetes: defaultMode: 0440 in the volume of "
    "the secret, and an fsGroup)"
)


class CredentialsError(Exception):
    """What is wrong with one of the files, and what to do. `part` is its key in the table [tls]."""

    def __init__(self, part: Part, message: str) -> None:
        super().__init__(message)
        self.part: Part = part


class _Loaded(msgspec.Struct, frozen=True):
    """What the files contain. The contexts are for `ssl.SSLContext.wrap_socket`."""

    clients: ssl.SSLContext
    peers: ssl.SSLContext
    dialling: ssl.SSLContext
    certificate: dict[str, Any]
    subject: str
    expires_at: float
    authority_expires_at: float | None


class Credentials:
    """Which node this is, as its certificate says, and who its clients are. Raises CredentialsError if the files cannot
    be used."""

    def __init__(
        self, certificate: Path, key: Path, authorities: Path, principal_rule: PrincipalRule = "subject"
    ) -> None:
        self._principal_rule = principal_rule
        self._files: dict[Part, Path] = {"certificate": certificate, "key": key, "authorities": authorities}
        self._loaded = self._load()

    @property
    def for_clients(self) -> ssl.SSLContext:
        """For listeners that clients connect to, who may show a certificate."""
        return self._loaded.clients

    def principal_of(self, client: TlsSocket) -> str:
        """Who a client is that has completed its handshake, such as `User:CN=alice`; "" if it showed no certificate."""
        certificate = client.certificate_der
        return "" if certificate is None else principal_of(certificate, self._principal_rule)

    @property
    def for_peers(self) -> ssl.SSLContext:
        """For nodes that connect to this one: TLS 1.3, with a certificate of both."""
        return self._loaded.peers

    @property
    def for_dialling(self) -> ssl.SSLContext:
        """The same for nodes that this one connects to. Who they are is checked by the caller."""
        return self._loaded.dialling

    @property
    def expires_at(self) -> float:
        """When the certificate expires, in seconds since 1970."""
        return self._loaded.expires_at

    @property
    def subject(self) -> str:
        """Whose certificate it is."""
        return self._loaded.subject

    @property
    def names(self) -> list[str]:
        """The hosts and nodes that the certificate is for."""
        return list(names_of(self._loaded.certificate, "DNS", "IP Address", "URI"))

    @property
    def dns_names(self) -> list[str]:
        """The host names in the certificate that is in use now, wildcards included; `certificates.covers` compares."""
        return list(names_of(self._loaded.certificate, "DNS"))

    def trouble(self) -> str | None:
        """That the certificate or its authority has expired, or will soon; None while there is time."""
        ends = [("the certificate", self._files["certificate"], self._loaded.expires_at)]
        if self._loaded.authority_expires_at is not None:
            ends.append(("the authority", self._files["authorities"], self._loaded.authority_expires_at))
        name, file, at = min(ends, key=lambda end: end[2])
        left_s = at - time.time()
        if left_s > SOON_S:
            return None
        day = time.strftime("%Y-%m-%d %H:%M", time.gmtime(at))
        when = f"has expired at {day} UTC" if left_s <= 0 else f"expires at {day} UTC, in {_duration(left_s)}"
        return f"{name} of this node {when}: replace {file}; no restart is needed"

    def reload(self) -> None:
        """Read the files again. Raises CredentialsError, and then nothing has changed."""
        self._loaded = self._load()

    def state_of_files(self) -> object:
        """Differs when a file was written or replaced; also where it is a link to one in another directory."""
        states: list[tuple[int, int, int] | None] = []
        for path in self._files.values():
            try:
                found = path.stat()
            except OSError:
                states.append(None)
            else:
                states.append((found.st_ino, found.st_mtime_ns, found.st_size))
        return states

    def _load(self) -> _Loaded:
        for part, path in self._files.items():
            _check_file(part, path)
        clients = self._context(ssl.PROTOCOL_TLS_SERVER)
        clients.verify_mode = ssl.CERT_OPTIONAL
        clients.num_tickets = 0  # each connection shows its certificate anew
        clients.options |= ssl.OP_IGNORE_UNEXPECTED_EOF  # who has ended without a word still gets the replies
        peers = self._context(ssl.PROTOCOL_TLS_SERVER)
        dialling = self._context(ssl.PROTOCOL_TLS_CLIENT)
        dialling.check_hostname = False
        for context in (peers, dialling):
            context.verify_mode = ssl.CERT_REQUIRED
            context.minimum_version = ssl.TLSVersion.TLSv1_3
        peers.num_tickets = 0
        certificate, subject = self._examine(peers, dialling)
        issuer = certificate["issuer"]
        ends = [_end_of(one) for one in dialling.get_ca_certs() if one["subject"] == issuer]
        return _Loaded(clients, peers, dialling, certificate, subject, _end_of(certificate), max(ends, default=None))

    def _context(self, protocol: int) -> ssl.SSLContext:
        context = ssl.SSLContext(protocol)
        certificate, key, authorities = self._files["certificate"], self._files["key"], self._files["authorities"]
        try:
            context.load_verify_locations(authorities)
        except ssl.SSLError:
            raise CredentialsError("authorities", f'"{authorities}" has no certificate in PEM form') from None
        try:
            context.load_cert_chain(certificate, key, _refuse_passphrase)
        except _EncryptedKeyError:
            raise CredentialsError(
                "key", f'"{key}" needs a passphrase, which nobody types at a start: remove it (openssl pkey)'
            ) from None
        except ssl.SSLError as exc:
            if exc.reason == "KEY_VALUES_MISMATCH":
                raise CredentialsError("key", f'"{key}" is not the key of "{certificate}"') from None
            part: Part = "key" if "BEGIN CERTIFICATE" in certificate.read_text(errors="replace") else "certificate"
            what = "private key" if part == "key" else "certificate"
            raise CredentialsError(part, f'"{self._files[part]}" has no {what} in PEM form') from None
        return context

    def _examine(self, accepting: ssl.SSLContext, dialling: ssl.SSLContext) -> tuple[dict[str, Any], str]:
        """The node's own certificate and its subject, as another node sees it that believes the same authorities.

        Both ends of a handshake in memory have it, so it is also tried whether its key usage allows both. Only its time
        does not matter: a node with an expired certificate starts, and says so.
        """
        flags = dialling.verify_flags
        for context in (accepting, dialling):
            context.verify_flags |= _IGNORE_TIME
        there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
        client = dialling.wrap_bio(back, there)
        server = accepting.wrap_bio(there, back, server_side=True)
        try:
            for end in (client, server, client, server):
                with contextlib.suppress(ssl.SSLWantReadError):
                    end.do_handshake()
        except ssl.SSLError as exc:
            path = self._files["certificate"]
            why = explain_tls_error(exc)
            raise CredentialsError("certificate", f'"{path}" would be refused by the other nodes: {why}') from None
        for context in (accepting, dialling):
            context.verify_flags = flags
        found, der = client.getpeercert(), client.getpeercert(binary_form=True)
        assert found is not None
        assert der is not None
        return dict(found), subject_of(der)


def check_files(certificate: Path, key: Path, authorities: Path) -> None:
    """Raise CredentialsError if a node could not use these files."""
    Credentials(certificate, key, authorities)


class _EncryptedKeyError(Exception):
    """OpenSSL has asked for a passphrase."""


def _refuse_passphrase() -> NoReturn:
    raise _EncryptedKeyError


def _check_file(part: Part, path: Path) -> None:
    """Whether it can be read, and whether nobody else may read a key."""
    try:
        with path.open("rb"):
            pass
        mode = path.stat()
    except OSError as exc:
        advice = "; `yakt certs new` makes certificates for a trial" if isinstance(exc, FileNotFoundError) else ""
        if isinstance(exc, PermissionError) and part == "key":
            advice = f"; give it to the node's user, or {_SHARE_WITH_GROUP}"
        raise CredentialsError(part, f'"{path}" cannot be read: {exc.strerror}{advice}') from None
    # A key of root's may be shared with a group, as systems that hand out keys do it.
    exposed = stat.S_IRWXO if mode.st_uid == 0 else stat.S_IRWXG | stat.S_IRWXO
    if part == "key" and mode.st_mode & exposed:
        raise CredentialsError(
            "key", f'"{path}" may be read by others: chmod 600 {path} if it is the node\'s own, or {_SHARE_WITH_GROUP}'
        )


def _end_of(certificate: dict[str, Any]) -> float:
    return float(ssl.cert_time_to_seconds(certificate["notAfter"]))


def _duration(seconds: float) -> str:
    if seconds >= 2 * 86400:
        return f"{seconds // 86400:.0f} days"
    return f"{seconds // 3600:.0f} hours"
