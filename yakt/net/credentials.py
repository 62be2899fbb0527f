"""The certificate that a running node uses, which can be replaced, and who its clients are.

New connections get the certificate of now. One that is open keeps what it began with, unless the authority that the
other side's certificate rests on is no longer believed: then it is ended.
"""

import ssl
import time
from pathlib import Path

from yakt.net.certificates import PrincipalRule, names_of, principal_of
from yakt.net.chain import time_problem
from yakt.net.node_certificate import Files, NodeCertificate
from yakt.net.pem_files import CredentialsError as CredentialsError
from yakt.net.tls_socket import TlsSocket


class Credentials:
    """Which node this is, as its certificate says, and who its clients are. Raises CredentialsError if the files cannot
    be used."""

    def __init__(
        self, certificate: Path, key: Path, authorities: Path, principal_rule: PrincipalRule = "subject"
    ) -> None:
        self._principal_rule = principal_rule
        self.files = Files(certificate, key, authorities)
        self.current = self.files.read()

    @property
    def for_clients(self) -> ssl.SSLContext:
        """For listeners that clients connect to, who may show a certificate."""
        return self.current.for_clients

    @property
    def for_passwords(self) -> ssl.SSLContext:
        """For listeners at which only a password counts: clients are not asked for a certificate."""
        return self.current.for_passwords

    def principal_of(self, client: TlsSocket) -> str:
        """Who a client is that has completed its handshake, such as `User:CN=alice`; "" if it showed no certificate."""
        certificate = client.certificate_der
        return "" if certificate is None else principal_of(certificate, self._principal_rule)

    @property
    def for_peers(self) -> ssl.SSLContext:
        """For nodes that connect to this one: TLS 1.3, with a certificate of both."""
        return self.current.for_peers

    @property
    def for_dialling(self) -> ssl.SSLContext:
        """The same for nodes that this one connects to. Who they are is checked by the caller."""
        return self.current.for_dialling

    @property
    def expires_at(self) -> float:
        """When the certificate or an authority in its chain expires, whichever is first, in seconds since 1970."""
        return min(link.expires_at for link in self.current.chain)

    @property
    def subject(self) -> str:
        """Whose certificate it is."""
        return self.current.subject

    @property
    def names(self) -> list[str]:
        """The hosts and nodes that the certificate is for."""
        return list(names_of(self.current.fields, "DNS", "IP Address", "URI"))

    @property
    def dns_names(self) -> list[str]:
        """The host names in the certificate that is in use now, wildcards included; `certificates.covers` compares."""
        return self.current.dns_names

    def trouble(self) -> str | None:
        """That the certificate or an authority in its chain is not valid, or expires soon; None while there is time."""
        return time_problem(self.current.chain, time.time())

    def replace(self, new: NodeCertificate) -> int:
        """Use this certificate from now on. Returns how many connections were ended, as their authority is gone."""
        old, self.current = self.current, new
        ended = 0
        for before, after in zip(old.contexts, new.contexts, strict=True):
            after.sockets = before.sockets
            if old.authorities - new.authorities and before.verify_mode != ssl.CERT_NONE:
                ended += sum(sock.end_unless_believed(new.authorities) for sock in list(after.sockets))
        return ended


def check_files(certificate: Path, key: Path, authorities: Path) -> None:
    """Raise CredentialsError if a node could not use these files."""
    Files(certificate, key, authorities).read()
