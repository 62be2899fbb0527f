"""Stores that Java's keytool has written, whole and damaged."""

import random
from collections import Counter
from pathlib import Path

import pytest

from tests.support.login_servers import SECRET, keytool, make_stores
from yakt.net.pem_files import CredentialsError
from yakt.ops.command_config.key_stores import tls_context

pytestmark = pytest.mark.external
KEYSTORE = {"ssl.truststore.location": "trust.jks", "ssl.keystore.location": "alice.jks"}


@pytest.fixture(scope="module")
def stores(certs, tmp_path_factory):
    directory = tmp_path_factory.mktemp("stores")
    make_stores(directory, certs)
    return directory


@pytest.fixture(autouse=True)
def _beside_the_stores(stores, monkeypatch):
    monkeypatch.chdir(stores)


@pytest.mark.parametrize("key", ["ssl.truststore.password", "ssl.keystore.password", "ssl.key.password"])
def test_the_wrong_one_of_three_passwords_is_named(key):
    right = {"ssl.truststore.password": SECRET, "ssl.keystore.password": SECRET, "ssl.key.password": "hunter2key"}
    assert len(tls_context(KEYSTORE | right).get_ca_certs()) == 1
    with pytest.raises(ValueError, match=f"another password.*: check {key}") as raised:
        tls_context(KEYSTORE | right | {key: "hunter2wrong"})
    assert "hunter2" not in str(raised.value)


def test_the_issuer_of_a_key_in_a_truststore_is_not_trusted():
    counts = tls_context({"ssl.truststore.location": "alice.jks"}).cert_store_stats()
    assert (counts["x509"], counts["x509_ca"]) == (1, 0)


def test_an_rsa_key_has_the_password_of_its_store_by_default(capsys):
    keytool(".", f"-genkeypair -keystore rsa.jks -storetype JKS -keyalg RSA -dname CN=a -keypass {SECRET}")
    tls_context(KEYSTORE | {"ssl.keystore.location": "rsa.jks", "ssl.keystore.password": SECRET})
    assert capsys.readouterr().err == ""


def test_the_advice_for_a_jceks_key_converts_it():
    keytool(".", "-importkeystore -srckeystore alice.p12 -destkeystore old.jceks -deststoretype JCEKS")
    properties = KEYSTORE | {"ssl.keystore.password": SECRET}
    with pytest.raises(ValueError, match="JCEKS") as raised:
        tls_context(properties | {"ssl.keystore.location": "old.jceks"})
    keytool(".", str(raised.value).partition("keytool ")[2])
    tls_context(properties | {"ssl.keystore.location": "old.converted.p12"})


@pytest.mark.parametrize("name", ["alice.jks", "alice.p12"])
def test_a_store_that_is_cut_anywhere_is_called_truncated(name):
    data = Path(name).read_bytes()
    for size in range(7, len(data)):
        Path("cut").write_bytes(data[:size])
        with pytest.raises(ValueError, match="cut is truncated"):
            tls_context({"ssl.truststore.location": "cut"})


def test_random_damage_gives_a_message_or_a_usable_store():
    """Without the store's password there is no integrity check, so the damage reaches the key and OpenSSL."""
    chance = random.Random(1)
    whole = Path("alice.jks").read_bytes()
    outcomes = Counter()
    for _ in range(1000):
        data = bytearray(whole)
        at = chance.randrange(chance.choice([80, len(data)]))
        junk = chance.choice([b"\xff" * 4, b"\0", b"\x80", chance.randbytes(2)])
        data[at : at + chance.choice([0, len(junk), len(junk)])] = junk
        Path("damaged").write_bytes(data)
        try:
            tls_context(KEYSTORE | {"ssl.keystore.location": "damaged", "ssl.key.password": "hunter2key"})
        except (ValueError, CredentialsError) as exc:
            outcomes[str(exc).split()[0].strip('"')] += 1
    assert {"damaged", "the"} <= outcomes.keys() <= {"damaged", "the", "a"}
