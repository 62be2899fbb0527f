"""Keys that the user has encrypted."""

import getpass
import re
import subprocess
import sys

import pytest

from tests.support.init_directories import ADMIN, CLUSTER, check_files_agree, files, init, is_trusted, rotate

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("in_cluster")]
PASSPHRASE = "pass: é $x"
NODES = {1: "n1", 2: "n2", 3: "n3"}


def encrypted(key):
    return subprocess.check_output(["openssl", "pkey", "-in", key, "-aes128", "-passout", f"pass:{PASSPHRASE}"])


def opens(key, passphrase):
    command = ["openssl", "pkey", "-in", key, "-passin", f"pass:{passphrase}"]
    return subprocess.run(command, capture_output=True, check=False).returncode == 0


def has_passphrase(key):
    return opens(key, PASSPHRASE) and not opens(key, "other")


@pytest.fixture
def answers(in_cluster, monkeypatch):
    """The CA's key is encrypted. The user types the items of this list at a terminal, and must be asked no more."""
    (ADMIN / "ca.key").write_bytes(encrypted(ADMIN / "ca.key"))
    typed = []
    monkeypatch.setattr(sys.stdin, "isatty", lambda: True)
    monkeypatch.setattr(getpass, "getpass", lambda _prompt: typed.pop(0))
    return typed


def test_the_new_ca_keeps_the_passphrase_and_each_task_asks_once(answers):
    answers += ["mistyped", PASSPHRASE, PASSPHRASE, PASSPHRASE]
    said = init("--rotate-ca trust")
    assert has_passphrase(ADMIN / "rotation/ca.key")
    after_trust = files()
    init("--rotate-ca trust")
    assert files() == after_trust

    said += init("--rotate-ca issue") + init("--rotate-ca finish") + init("--renew")
    assert answers == []
    assert "has none" not in said
    assert all(map(has_passphrase, [ADMIN / "ca.key", *ADMIN.glob("retired/*-ca.key")]))
    assert not any(PASSPHRASE.encode() in data for data in files().values())
    check_files_agree(NODES)


@pytest.mark.parametrize("typed", [[""], ["a", "b", "c"]])
def test_a_rotation_works_if_the_passphrase_is_lost(answers, typed):
    answers += typed
    assert "but the new one's has none" in init("--rotate-ca trust")
    assert answers == []


@pytest.mark.parametrize("stages", [["trust"], ["trust", "issue"]])
def test_without_a_terminal_the_printed_command_adds_the_passphrase(answers, stages, monkeypatch):
    monkeypatch.setattr(sys.stdin, "isatty", lambda: False)
    *_, said = (init(f"--rotate-ca {stage}") for stage in stages)
    [command] = re.findall(r"has none. To give it one, run: (openssl .* && mv \S+ \S+)", said)

    # In a session without a terminal, openssl reads its answers from the standard input.
    subprocess.run(command, shell=True, input=f"{PASSPHRASE}\n" * 2, text=True, start_new_session=True, check=True)
    monkeypatch.setattr(sys.stdin, "isatty", lambda: True)
    answers.append(PASSPHRASE)
    init("--rotate-ca issue")
    assert has_passphrase(ADMIN / "ca.key")
    assert (ADMIN / "ca.key").stat().st_mode & 0o077 == 0


def test_an_encrypted_key_store_stays_encrypted_until_a_rotation_warns_of_its_new_key():
    store = CLUSTER / "clients/shop/shop.pem"
    store.write_bytes(store.read_bytes().partition(b"-----BEGIN PRIVATE")[0] + encrypted(store))
    before = store.read_bytes()
    assert init("--update").startswith("No file has changed")
    init("--renew")
    assert store.read_bytes() != before
    assert has_passphrase(store)

    assert ["clients/shop/shop.pem had a passphrase" in said for said in rotate()] == [False, True, False]
    assert is_trusted(store, ADMIN / "ca.pem")
    check_files_agree(NODES)
