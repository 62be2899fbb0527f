"""Certificates as a company's authority issues them, made by the program `openssl`."""

import itertools
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path

import attrs

from yakt.config.file import parse_config
from yakt.config.settings import Config
from yakt.net.node_certificate import Files

DAY_S = 86400
EC = "ec -pkeyopt ec_paramgen_curve:prime256v1"
_SETTINGS = """\
[ca]
default_ca = own
[own]
database = index
new_certs_dir = .
rand_serial = yes
policy = names
[names]
commonName = supplied
[extensions]
"""
_numbers = itertools.count()


def openssl(directory: Path, words: str, *more: object) -> None:
    """Run openssl in this directory."""
    subprocess.run(["openssl", *words.split(), *map(str, more)], cwd=directory, check=True, capture_output=True)


@attrs.frozen
class Issued:
    """A certificate and its key, in a directory of their own. `above` is the authority that has signed it."""

    directory: Path
    above: "Issued | None" = None

    @property
    def pem(self) -> Path:
        return self.directory / "own.pem"

    @property
    def key(self) -> Path:
        return self.directory / "own.key"

    @property
    def chain(self) -> Path:
        """A file with the certificate and its intermediate authorities."""
        return self.directory / "chain.pem"

    @property
    def root(self) -> "Issued":
        return self if self.above is None else self.above.root

    def files(self, *believed: "Issued") -> Files:
        """For a node that believes these authorities; by default its root."""
        authorities = self.directory / f"believed{next(_numbers)}.pem"
        authorities.write_text("".join(one.pem.read_text() for one in believed or [self.root]))
        return Files(self.chain, self.key, authorities)

    def authority(self, name: str, days: float = 100) -> "Issued":
        """An intermediate authority."""
        return self._issue(name, "basicConstraints = critical, CA:TRUE\nkeyUsage = keyCertSign", days)

    def issue(
        self, *hosts: str, days: float = 50, begins_in_s: float = -3 * DAY_S, digest: str = "sha256", key: str = EC
    ) -> "Issued":
        """A certificate without extended key usages, as cert-manager's are by default; without hosts, for alice."""
        names = ", ".join(f"{'IP' if host[0].isdigit() else 'DNS'}:{host}" for host in hosts)
        extensions = f"subjectAltName = {names}" if hosts else "basicConstraints = CA:FALSE"
        return self._issue("node" if hosts else "alice", extensions, days, begins_in_s, digest, key)

    def issue_for_server(self, host: str) -> "Issued":
        """A certificate that no client can use, as public authorities issue them."""
        return self._issue("server", f"subjectAltName = DNS:{host}\nextendedKeyUsage = serverAuth", 50)

    def _issue(
        self,
        name: str,
        extensions: str,
        days: float,
        begins_in_s: float = -3 * DAY_S,
        digest: str = "sha256",
        key: str = EC,
    ) -> "Issued":
        made = Issued(_new_directory(self.directory), self)
        (made.directory / "settings").write_text(f"{_SETTINGS}{extensions}\n")
        (made.directory / "index").touch()
        begin, end = (time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() + s)) for s in (begins_in_s, days * DAY_S))
        openssl(made.directory, f"req -new -newkey {key} -nodes -keyout own.key -out request -subj /CN={name}")
        openssl(
            made.directory,
            f"ca -batch -notext -config settings -extensions extensions -in request -out own.pem -md {digest}",
            *("-cert", self.pem, "-keyfile", self.key, "-startdate", begin, "-enddate", end),
        )
        made.chain.write_text(made.pem.read_text() + ("" if self.above is None else self.chain.read_text()))
        return made


def new_root(directory: Path, name: str = "root", days: int = 1000, *, key_of: Issued | None = None) -> Issued:
    """An authority as a plain `openssl req -x509` makes it: without a key usage."""
    made = Issued(_new_directory(directory))
    key = f"-newkey {EC} -nodes -keyout own.key" if key_of is None else f"-key {key_of.key}"
    openssl(made.directory, f"req -x509 {key} -subj /CN={name} -days {days} -out own.pem")
    return made


def mount(directory: Path, files: Sequence[Path]) -> Files:
    """Put a certificate, its key and authorities into a directory as Kubernetes does with a secret, or swap them."""
    directory.mkdir(exist_ok=True)
    data = directory / f"..{next(_numbers)}"
    data.mkdir()
    links = Files(directory / "tls.crt", directory / "tls.key", directory / "ca.crt")
    for link, file in zip(links, files, strict=True):
        (data / link.name).write_bytes(file.read_bytes())
        (data / link.name).chmod(0o400)
        if not link.is_symlink():
            link.symlink_to(f"..data/{link.name}")
    (directory / "..data_tmp").symlink_to(data.name)
    (directory / "..data_tmp").replace(directory / "..data")
    return links


def config_text(node: int, files: Files, *, voters: int = 3, advertised: str = "") -> str:
    """The file of a node of a cluster whose voters are at n0.yakt.example and so on."""
    host = f"n{node}.yakt.example"
    named = ", ".join(f'{{ id = {one}, address = "n{one}.yakt.example:7101" }}' for one in range(voters))
    return f"""
        cluster = {{ id = "company", voters = [{named}] }}
        node = {{ id = {node}, data = "data{node}" }}
        peer = {{ listen = "0.0.0.0:7101"{f', advertised = "{host}:7101"' if node >= voters else ""} }}
        line = {{ listen = "127.0.0.1:7201", advertised = "{advertised or host}:7201" }}
        tls = {{ certificate = "{files.certificate}", key = "{files.key}", authorities = "{files.authorities}" }}
    """


def company_config(node: int, files: Files, *, voters: int = 3, advertised: str = "") -> Config:
    """See `config_text`."""
    return parse_config(config_text(node, files, voters=voters, advertised=advertised), "node.toml")


def _new_directory(parent: Path) -> Path:
    directory = parent / f"issued{next(_numbers)}"
    directory.mkdir()
    return directory
