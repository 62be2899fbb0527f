"""Binary stores that Java's keytool has written are judged as a broker would read them."""

import os
import shlex
import subprocess

import pytest

from tests.support.login_servers import SECRET, make_stores
from yakt.ops.apply.checks.stores import problems
from yakt.ops.apply.goal import Setup
from yakt.ops.command_config.key_stores import tls_context
from yakt.ops.directory.installation import BROKER

pytestmark = pytest.mark.external
PATH = BROKER.config / "apps.store"
KEY_PASSWORD = "hunter2key"
# keytool itself gives a PKCS12 store's keys the password of the store.
PROTECT_KEY = """
class Protect {
    public static void main(String[] words) throws Exception {
        var password = words[1].toCharArray();
        var store = java.security.KeyStore.getInstance(new java.io.File(words[0]), password);
        var alias = store.aliases().nextElement();
        var chain = store.getCertificateChain(alias);
        store.setKeyEntry(alias, store.getKey(alias, password), words[2].toCharArray(), chain);
        store.store(new java.io.FileOutputStream(words[0]), password);
        System.out.print(alias);
    }
}
"""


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


@pytest.mark.before_release
def test_a_pkcs12_key_with_its_own_password_is_installed_and_the_tools_advise_a_conversion(certs, tmp_path):
    make_stores(tmp_path, certs)
    store = tmp_path / "alice.p12"
    (tmp_path / "Protect.java").write_text(PROTECT_KEY)
    alias = subprocess.check_output(["java", tmp_path / "Protect.java", store, SECRET, KEY_PASSWORD], text=True)
    settings = {"ssl.keystore.location": str(store), "ssl.keystore.password": SECRET, "ssl.key.password": KEY_PASSWORD}
    files = {store: os.fsdecode(store.read_bytes())}
    assert problems(Setup(files=files, own_paths=[store], properties={"listeners": "SSL://:1", **settings})) == {}

    with pytest.raises(ValueError, match="whose key has its own password") as raised:
        tls_context(settings)
    command = str(raised.value).rpartition(": ")[2].replace("ALIAS", alias).replace("NEW_STORE_PASSWORD", SECRET)
    command = command.replace("KEY_PASSWORD", KEY_PASSWORD)
    subprocess.run(shlex.split(command), input=f"{SECRET}\n" * 3, text=True, check=True)
    tls_context(settings | {"ssl.keystore.location": str(tmp_path / "alice.converted.p12")})
