"""The certificate of a node: which files are refused, and why."""

from pathlib import Path

import pytest

from yakt.net.credentials import Credentials, CredentialsError
from yakt.ops.certs import make_authority, make_certificates


@pytest.fixture(scope="module")
def certs(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("certs")
    make_authority(directory)
    make_certificates(directory, {1: ["host1"], 2: ["host2"]}, ["alice"])
    make_authority(directory / "other")
    (directory / "exposed.key").write_bytes((directory / "node1.key").read_bytes())
    (directory / "exposed.key").chmod(0o644)
    return directory


@pytest.mark.slow_variants(quick=2)
@pytest.mark.parametrize(
    ("certificate", "key", "authorities", "part", "message"),
    [
        ("absent.pem", "node1.key", "ca.pem", "certificate", 'absent.pem" cannot be read: No such file or directory; '),
        ("node1.pem", "exposed.key", "ca.pem", "key", 'exposed.key" may be read by others: chmod 600 '),
        ("node1.pem", "node2.key", "ca.pem", "key", 'node2.key" is not the key of "'),
        ("node1.key", "node1.key", "ca.pem", "certificate", 'node1.key" has no certificate in PEM form'),
        ("node1.pem", "node1.key", "ca.key", "authorities", 'ca.key" has no certificate in PEM form'),
        ("node1.pem", "node1.key", "other/ca.pem", "certificate", "it is not signed by a trusted CA"),
        ("alice.pem", "alice.key", "ca.pem", "certificate", "its extended key usage does not allow this"),
    ],
)
def test_files_that_cannot_be_used(
    certs: Path, certificate: str, key: str, authorities: str, part: str, message: str
) -> None:
    with pytest.raises(CredentialsError) as refused:
        Credentials(certs / certificate, certs / key, certs / authorities)
    assert refused.value.part == part
    assert message in str(refused.value)
