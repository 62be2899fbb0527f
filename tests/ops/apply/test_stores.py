"""Binary stores that Java's keytool has written are judged as a broker would read them."""

import os

import pytest

from tests.support.login_servers import SECRET, make_stores
from yakt.ops.apply.checks.stores import problems
from yakt.ops.apply.goal import Setup
from yakt.ops.directory.installation import BROKER

pytestmark = pytest.mark.external
PATH = BROKER.config / "apps.store"
KEY_PASSWORD = "hunter2key"


def test_only_a_store_that_a_broker_could_not_open_has_a_problem(certs, tmp_path):
    make_stores(tmp_path, certs)

    def problem(name, store="ssl.keystore", password=SECRET, key_password=KEY_PASSWORD):
        settings = {f"{store}.location": str(PATH), f"{store}.password": password, "ssl.key.password": key_password}
        files = {PATH: os.fsdecode((tmp_path / name).read_bytes())}
        return problems(Setup(files=files, own_paths=[PATH], properties={"listeners": "SSL://:1", **settings})).get(
            PATH
        )

    assert problem("alice.jks") is None
    assert problem("alice.p12") is None
    assert problem("alice.jks", key_password="${env:KEY}") is None
    assert problem("trust.jks", "ssl.truststore") is None
    assert problem("trust.jks", "ssl.truststore", password="") is None
    assert "check listener.name.ssl.ssl.keystore.password" in problem("alice.jks", password="wrong")
    assert "check listener.name.ssl.ssl.key.password" in problem("alice.jks", key_password="")
    assert "has no private key" in problem("trust.jks")
