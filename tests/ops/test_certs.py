"""`yakt certs`: what it makes can be used, is not readable by others, and is never overwritten."""

import os
import shutil
import ssl
import subprocess
from pathlib import Path

import pytest

from yakt.cli import main
from yakt.ids import NodeId
from yakt.net.certificates import name_problem
from yakt.net.credentials import Credentials


def credentials(directory: Path, name: str) -> Credentials:
    return Credentials(directory / f"{name}.pem", directory / f"{name}.key", directory / "ca.pem")


@pytest.mark.slow
def test_new_add_and_renew(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    certs = tmp_path / "certs"
    assert main(["certs", "new", str(certs), "1=host1,10.0.0.1", "2=::1", "--user", "alice", "--days", "5"]) == 0
    assert sorted(path.name for path in certs.glob("*.key")) == ["alice.key", "ca.key", "node1.key", "node2.key"]
    assert {path.stat().st_mode & 0o777 for path in certs.glob("*.key")} == {0o600}
    before = credentials(certs, "node1")
    assert before.subject == "CN=node1"
    assert "the certificate of this node expires at" in str(before.trouble())

    everything = {path: path.read_bytes() for path in certs.iterdir()}
    assert main(["certs", "new", str(certs), "3=host3"]) == 1
    assert main(["certs", "add", str(certs), "3=host3", "1=host1"]) == 1
    assert "node1.pem: already exists; " in capsys.readouterr().err
    assert {path: path.read_bytes() for path in certs.iterdir()} == everything

    assert main(["certs", "add", str(certs), "3=host3"]) == 0
    assert main(["certs", "renew", str(certs)]) == 0
    assert credentials(certs, "node3").trouble() is None
    before.replace(before.files.read())
    assert before.trouble() is None
    assert before.names == ["host1", "10.0.0.1"]


def test_a_half_rotated_ca_is_explained(tmp_path, capsys):
    old, new = tmp_path / "old", tmp_path / "new"
    for directory in (old, new):
        assert main(["certs", "new", str(directory), "1=host1"]) == 0
    (old / "ca.pem").write_text((new / "ca.pem").read_text() + (old / "ca.pem").read_text())
    before = {path: path.read_bytes() for path in old.iterdir()}
    for words in (["renew", str(old)], ["add", str(old), "2=host2"]):
        assert main(["certs", *words]) == 1
        assert f"{old}/ca.key: is not the key of the first CA in {old}/ca.pem" in capsys.readouterr().err
    assert {path: path.read_bytes() for path in old.iterdir()} == before
    shutil.copy(new / "ca.key", old)
    assert main(["certs", "renew", str(old)]) == 1
    assert "node1.key: another CA has signed" in capsys.readouterr().err
    assert main(["certs", "add", str(old), "2=host2"]) == 0


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["host1"], '"host1" is not ID=HOST, such as 1=host1; leave out ports'),
        (["1=host1:7101"], '"1=host1:7101" is not ID=HOST'),
        (["1=a", "1=b"], "node 1 is named twice"),
        ([], "no node was specified"),
        (["1=a", "--user", "ca"], '"ca" cannot be a user'),
        (["1=a", "--user", "../x"], '"../x" cannot be a user'),
        (["1=a", "--days", "0"], "--days 0 is not between 1 and 3650"),
        (["1=a", "--cluster", "ä"], "--cluster ä is not a cluster id"),
    ],
)
def test_wrong_words_make_nothing(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], words: list[str], message: str
) -> None:
    assert main(["certs", "new", str(tmp_path / "certs"), *words]) == 1
    assert message in capsys.readouterr().err
    assert not (tmp_path / "certs").exists()


def test_the_certificate_of_a_broker_is_not_valid_for_a_node(tmp_path: Path) -> None:
    assert main(["certs", "new", str(tmp_path), "1=host1", "--broker", "11=host1", "--cluster", "abc"]) == 0

    def speaks_for(name: str, node: int) -> bool:
        certificate = ssl._ssl._test_decode_cert(str(tmp_path / f"{name}.pem"))
        return name_problem(certificate, "abc", NodeId(node), {"host1"}) is None

    assert speaks_for("node1", 1)
    assert not speaks_for("broker11", 1)
    assert not speaks_for("broker11", 11)
    assert "host1" in credentials(tmp_path, "broker11").names


def test_renew_leaves_alone_what_the_authority_has_not_signed(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    ours, theirs = tmp_path / "ours", tmp_path / "theirs"
    assert main(["certs", "new", str(ours), "1=host1.", "--user", "bob"]) == 0
    assert main(["certs", "new", str(theirs), "--user", "eve"]) == 0
    for name, source in {
        "eve.pem": theirs / "eve.pem",
        "eve.key": theirs / "eve.key",
        "bob.key": theirs / "eve.key",
        "alone.key": theirs / "eve.key",
        "copy.pem": ours / "ca.pem",
        "copy.key": ours / "ca.key",
    }.items():
        shutil.copy(source, ours / name)
    (ours / "node1.pem").write_text((ours / "node1.pem").read_text() + (ours / "ca.pem").read_text())
    (ours / "ca.pem").write_text((ours / "ca.pem").read_text() + (theirs / "ca.pem").read_text())  # believed, too
    before = {path.name: path.read_text() for path in ours.iterdir()}
    capsys.readouterr()
    assert main(["certs", "renew", str(ours)]) == 0
    assert [path.name for path in ours.iterdir() if path.read_text() != before[path.name]] == ["node1.pem"]
    assert (ours / "node1.pem").read_text().count("BEGIN CERTIFICATE") == 2
    assert credentials(ours, "node1").dns_names == ["host1"]
    assert f"eve.key: not renewed, because another CA has signed {ours}/eve.pem" in capsys.readouterr().out


def test_curves_are_named_with_an_openssl_that_would_write_out_their_parameters(tmp_path, monkeypatch):
    """The script gives OpenSSL the default of macOS's LibreSSL."""
    openssl = shutil.which("openssl") or pytest.skip("openssl is not installed")
    script = tmp_path / "openssl"
    script.write_text(
        "#!/bin/sh\n"
        'case "$*" in *ec_param_enc*) ;; *-newkey*) set -- "$@" -pkeyopt ec_param_enc:explicit ;; esac\n'
        f'exec {openssl} "$@"\n'
    )
    script.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    assert main(["certs", "new", str(tmp_path / "certs"), "1=host1"]) == 0
    for name in ("ca.pem", "node1.pem"):
        assert b"prime256v1" in subprocess.check_output([openssl, "x509", "-text", "-in", tmp_path / "certs" / name])
