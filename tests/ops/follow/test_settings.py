"""The files of --command-config and --config."""

import shutil
from pathlib import Path

import pytest

from yakt import cli
from yakt.errors import YaktError
from yakt.kafka.client import SaslUser
from yakt.ops.follow.client_settings import load_client_settings
from yakt.ops.follow.node_settings import load_node_settings


@pytest.fixture(autouse=True)
def _in_tmp_path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def written(text: str) -> Path:
    Path("file").write_text(text)
    return Path("file")


def test_a_login_is_read_as_java_reads_it() -> None:
    text = (
        "security.protocol=sasl_plaintext\nsasl.mechanism=SCRAM-SHA-256\n"
        'sasl.jaas.config=a.ScramLoginModule required \\\n  username=alice \\\n  password="a \\\\"b\\\\";=c";\n'
    )
    assert load_client_settings(written(text)).user == SaslUser("SCRAM-SHA-256", "alice", 'a "b";=c')


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("security.protocol=TLS", "choose one of"),
        ("security.protocol=SASL_PLAINTEXT", "GSSAPI is not supported"),
        ("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN", "names no user"),
        ("security.protocol=SSL\nssl.truststore.location=missing", "missing cannot be read"),
        ("security.protocol=SSL\nssl.truststore.location=file", "no certificate"),
        ("security.protocol=SSL\nssl.truststore.certificates=x", "no certificate"),
        ("security.protocol=SSL\nssl.truststore.location=old.jks", "keytool -importkeystore -srckeystore old.jks"),
    ],
)
def test_faulty_properties_are_explained(text: str, words: str) -> None:
    Path("old.jks").write_bytes(b"\xfe\xed\xfe\xed\0\0\0\2")
    with pytest.raises(YaktError, match=words):
        load_client_settings(written(text))


def test_certificates_and_a_key_can_be_written_into_the_properties() -> None:
    if shutil.which("openssl") is None:
        pytest.skip("openssl is needed")
    assert cli.main(["certs", "new", "certs", "1=127.0.0.1"]) == 0
    files = {
        "truststore.certificates": "ca.pem",
        "keystore.key": "node1.key",
        "keystore.certificate.chain": "node1.pem",
    }
    lines = [f"ssl.{key}=" + " \\\n".join(Path("certs", name).read_text().splitlines()) for key, name in files.items()]
    path = written("\n".join(["security.protocol=SSL", "ssl.endpoint.identification.algorithm=", *lines]))
    context = load_client_settings(path).tls
    assert (len(context.get_ca_certs()), context.check_hostname) == (1, False)


def test_a_follower_keeps_90_days_or_2_gib_unless_its_configuration_says_otherwise() -> None:
    assert load_node_settings(None)[0].retention_bytes == 2 << 30
    log, _, _ = load_node_settings(written("[log]\nretention_bytes = 5000\n"))
    assert (log.retention_bytes, log.retention_ms) == (5000, 90 * 86_400_000)
    for text, words in (("[node]\nid = 1", "remove node"), ("[log]\nretention_ms = 1", "file:2: 1 is too small")):
        with pytest.raises(YaktError, match=words):
            load_node_settings(written(text))
