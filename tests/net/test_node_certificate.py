"""A node's files as companies and Kubernetes hand them out: chains, their times, and mounted secrets."""

import time
from pathlib import Path

import pytest

from tests.support.company import DAY_S, Issued, mount, new_root, openssl
from yakt.net import node_certificate
from yakt.net.chain import Link, time_problem
from yakt.net.credentials import Credentials, CredentialsError

HOST = "n0.yakt.example"


@pytest.fixture(scope="module")
def root(tmp_path_factory: pytest.TempPathFactory) -> Issued:
    return new_root(tmp_path_factory.mktemp("company"))


def days_left(credentials: Credentials) -> int:
    return round((credentials.expires_at - time.time()) / DAY_S)


def test_an_intermediate_that_expires_first_counts_wherever_it_is(root: Issued) -> None:
    soon = root.authority("policy", days=2.2)
    issuing = soon.authority("issuing")
    node = issuing.issue(HOST, days=20)
    alone = node.files(root, soon, issuing)._replace(certificate=node.pem)
    for files, file in ((node.files(), node.chain), (node.files(issuing), node.chain), (alone, alone.authorities)):
        credentials = Credentials(*files)
        assert days_left(credentials) == 2
        trouble = str(credentials.trouble())
        assert trouble.startswith("""the intermediate CA of this node's certificate ("policy") expires at""")
        assert f"in 2 days: replace {file} (" in trouble


def test_a_root_above_an_intermediate_counts(tmp_path: Path) -> None:
    credentials = Credentials(*new_root(tmp_path, days=3).authority("issuing").issue(HOST).files())
    assert days_left(credentials) == 3
    assert str(credentials.trouble()).startswith("""the root CA of this node's certificate ("root") expires at""")


def test_an_authority_of_the_same_name_counts_only_with_the_same_key(tmp_path: Path) -> None:
    old = new_root(tmp_path, days=3)
    renewed, other_key = new_root(tmp_path, key_of=old), new_root(tmp_path)
    node = old.issue(HOST, days=50)
    assert days_left(Credentials(*node.files(old, renewed))) == 50
    assert days_left(Credentials(*node.files(other_key, old))) == 3
    assert days_left(Credentials(*other_key.issue(HOST, days=50).files(old, other_key))) == 50


def test_a_node_starts_with_a_certificate_out_of_its_time_and_says_so(root: Issued) -> None:
    assert "has expired at" in str(Credentials(*root.authority("issuing", days=-1).issue(HOST).files()).trouble())
    assert "is not valid before" in str(Credentials(*root.issue(HOST, begins_in_s=3600).files()).trouble())


def test_an_intermediate_alone_is_believed_but_not_its_siblings(root: Issued) -> None:
    ours, theirs = root.authority("ours"), root.authority("theirs")
    node = ours.issue(HOST).files(ours).read()
    assert ours.issue(HOST).files().read().refusal_by(node) is None
    assert "it is not signed by a trusted CA" in str(theirs.issue(HOST).files().read().refusal_by(node))


def test_a_missing_intermediate_is_named(root: Issued) -> None:
    node = root.authority("issuing").issue(HOST)
    with pytest.raises(CredentialsError, match="or append the missing intermediate certificates to it"):
        node.files()._replace(certificate=node.pem).read()


@pytest.mark.slow
def test_a_mounted_secret_with_a_key_in_pkcs1(root: Issued, tmp_path: Path) -> None:
    node = root.authority("issuing").issue("*.yakt.example", key="rsa:2048")
    openssl(tmp_path, "rsa -traditional -out pkcs1 -in", node.key)
    files = mount(tmp_path / "secret", node.files()._replace(key=tmp_path / "pkcs1"))
    assert files.read().is_accepted_at(HOST)
    files.key.chmod(0o644)
    with pytest.raises(CredentialsError, match=r"may be read by others: .* mode 0440 \(in Kubernetes: defaultMode"):
        files.read()


@pytest.mark.slow_variants
@pytest.mark.parametrize("swap_at", range(4))
def test_a_secret_that_is_swapped_while_it_is_read_is_read_again(
    root: Issued, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, swap_at: int
) -> None:
    """Otherwise some listeners would keep the old certificate."""
    files, new = mount(tmp_path, root.issue("old.example").files()), root.issue("new.example").files()
    load, calls = node_certificate.load_certificate, iter(range(100))

    def load_and_swap(*arguments: object) -> None:
        load(*arguments)
        if next(calls) == swap_at:
            mount(tmp_path, new)

    monkeypatch.setattr(node_certificate, "load_certificate", load_and_swap)
    read = files.read()
    assert read.dns_names == ["new.example"]
    assert read.is_accepted_at("new.example")
    assert read.state_of_files == files.state()


def test_an_authority_that_is_valid_since_the_year_1_does_not_stop_a_start() -> None:
    """Programs in Go write that if they are given no time."""
    fields = {"subject": (), "issuer": (), "notBefore": "Jan  1 00:00:00 1 GMT", "notAfter": "Dec 31 23:59:59 9999 GMT"}
    assert time_problem([Link.of(fields, Path("ca.crt"))], time.time()) is None
