"""A file that OpenSSL refuses: nodes and clients name the right file and the cause, and the advice works."""

import shutil
import subprocess
from pathlib import Path

import pytest

from tests.support.company import Issued, new_root
from yakt.client.tls import find_tls
from yakt.net.node_certificate import Files
from yakt.net.pem_files import CredentialsError

PKCS12 = "openssl pkcs12 -export -in crt -inkey key -certfile ca -passout pass: -out"


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Issued:
    return new_root(tmp_path_factory.mktemp("company")).authority("issuing").issue("n0.yakt.example")


def copies(node: Issued, directory: Path, command: str) -> Files:
    """The node's files as crt, key and ca, after a command of the shell."""
    files = Files(directory / "crt", directory / "key", directory / "ca")
    for source, copy in zip(node.files(), files, strict=True):
        shutil.copy(source, copy)
    subprocess.run(f"umask 077; {command}", shell=True, cwd=directory, check=True, capture_output=True)
    return files


def refusal(files: Files) -> CredentialsError:
    """A node's, which is also a client's."""
    with pytest.raises(CredentialsError) as refused:
        files.read()
    with pytest.raises(ValueError) as of_client:
        find_tls(files.authorities, files.certificate, files.key)
    assert str(of_client.value) == str(refused.value)
    return refused.value


@pytest.mark.slow_variants(quick=2)
@pytest.mark.parametrize(
    ("part", "command", "cause"),
    [
        ("certificate", r"perl -0pe 's/-\n-/--/' crt > x; mv x crt", "has no newline between two PEM blocks"),
        ("authorities", 'printf %s "$(cat ca)" "$(cat ca)" > x; mv x ca', "has no newline between two PEM blocks"),
        ("certificate", f"{PKCS12} x; mv x crt", "is PKCS#12"),
        pytest.param("certificate", f"{PKCS12} x -legacy; mv x crt", "is PKCS#12", marks=pytest.mark.external),
        ("key", f"{PKCS12} x; mv x key", "is PKCS#12"),
        ("authorities", "openssl pkcs12 -export -nokeys -in ca -passout pass: -out x; mv x ca", "is PKCS#12"),
        ("authorities", "openssl x509 -in ca -outform DER -out x; mv x ca", "seems to be DER"),
        ("key", "openssl pkey -in key -outform DER -out x; mv x key", "seems to be DER"),
        ("certificate", "openssl crl2pkcs7 -nocrl -certfile crt -out x; mv x crt", "is PKCS#7"),
        ("certificate", "openssl crl2pkcs7 -nocrl -certfile crt -outform DER -out x; mv x crt", "is PKCS#7"),
        ("certificate", "base64 < crt > x; mv x crt", "has an extra layer of base64 encoding"),
        ("authorities", "iconv -t UTF-16 ca > x; mv x ca", "is in UTF-16"),
        ("key", r"perl -pi -e 's/\n/\\n/' key", r"has \n instead of newlines"),
        ("certificate", "perl -pi -e 's/^/    /' crt", "has lines with leading spaces"),
    ],
)
def test_the_command_in_the_message_mends_the_file(
    node: Issued, tmp_path: Path, part: str, command: str, cause: str
) -> None:
    files = copies(node, tmp_path, command)
    refused = refusal(files)
    assert refused.part == part
    assert str(refused).startswith(f'"{getattr(files, part)}" {cause}')
    advice = str(refused).split(": ", 1)[1].replace("pkcs12", "pkcs12 -passin pass:")
    subprocess.run(advice, shell=True, cwd=tmp_path, check=True, capture_output=True)
    if (converted := tmp_path / f"{part}.pem").exists():
        files = files._replace(**{part: converted})
    assert files.read().dns_names == ["n0.yakt.example"]


@pytest.mark.parametrize(
    ("part", "command", "cause"),
    [
        ("certificate", "head -c 900 crt > x; mv x crt", "is truncated"),
        ("certificate", "sed 3d crt > x; mv x crt", "is damaged: a certificate in it cannot be read"),
        ("certificate", "openssl req -new -key key -subj /CN=a -out crt", "only: CERTIFICATE REQUEST"),
        ("certificate", "cat ca crt > x; mv x crt", "the certificate has to come before its CA certificates"),
        ("key", "openssl genpkey -algorithm ed25519 -out key", "is not the key of"),
        ("key", "openssl pkey -in key -pubout -out x; mv x key", "has no private key in PEM form, only: PUBLIC KEY"),
        ("key", r"printf '\376\355\376\355' > key", "is a Java keystore"),
        ("authorities", ": > ca", "has no certificate in PEM form: it is empty"),
    ],
)
def test_the_file_and_the_cause_are_named(node: Issued, tmp_path: Path, part: str, command: str, cause: str) -> None:
    files = copies(node, tmp_path, command)
    refused = refusal(files)
    assert f'"{getattr(files, part)}"' in str(refused)
    assert cause in str(refused)


def test_a_weak_certificate_is_not_blamed_on_its_key_file(node: Issued) -> None:
    files = node.root.issue("n0.yakt.example", key="rsa:1024").files()
    refused = refusal(files)
    assert refused.part == "certificate"
    assert str(refused).startswith(f'a certificate in "{files.certificate}" is for a key that is too small')


def test_a_node_does_not_start_with_a_certificate_that_is_signed_with_sha_1(node):
    """OpenSSL 3.0 refuses to load such a certificate. OpenSSL 3.6 loads it, and refuses it in a handshake."""
    files = node.root.issue("n0.yakt.example", digest="sha1").files()
    with pytest.raises(CredentialsError, match=r"is signed with SHA-1 .* issued again with SHA-256") as refused:
        files.read()
    assert refused.value.part == "certificate"
    assert f'"{files.certificate}"' in str(refused.value)


def test_a_key_with_a_passphrase(node: Issued, tmp_path: Path) -> None:
    files = copies(node, tmp_path, "openssl pkey -in key -aes128 -passout pass:secret -out x; mv x key")
    with pytest.raises(CredentialsError, match=r"needs a passphrase, .*: umask 077; openssl pkey -in"):
        files.read()


@pytest.mark.parametrize(
    "command",
    [
        "openssl pkey -in key -traditional -out x; mv x key",
        "cat ca >> crt",
        "cat key >> crt",
        r"perl -pi -e 's/\n/\r\n/' crt key ca",
        "(echo 'Bag Attributes'; cat crt) > x; mv x crt",
    ],
)
def test_forms_that_are_taken(node: Issued, tmp_path: Path, command: str) -> None:
    assert len(copies(node, tmp_path, command).read().chain) == 3
