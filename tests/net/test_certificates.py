"""Whom a certificate names: the same as Kafka says, which is what Java's X500Principal.getName returns."""

import ssl
import subprocess
from datetime import UTC, datetime
from pathlib import Path

import pytest

from yakt.net.certificates import expiry_of, principal_of, subject_of
from yakt.net.chain import period_of
from yakt.ops.certs import describe


@pytest.fixture(scope="module")
def key(tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("key") / "a.key"
    command = "openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out"
    subprocess.run([*command.split(), path], check=True, capture_output=True)
    return path


@pytest.mark.parametrize(
    ("subject", "name", "common_name"),
    [
        ("/O=x/CN=alice", "CN=alice,O=x", "alice"),
        (
            "/C=DE/O=Example, Inc./OU=ops+UID=7/CN=alice",
            r"CN=alice,OU=ops+UID=7,O=Example\, Inc.,C=DE",
            "alice",
        ),
        ("/CN=Jürgen Müller/O=☃ 😀", "O=☃ 😀,CN=Jürgen Müller", "Jürgen Müller"),
        ('/CN=a#b=c;d<e>f"g\\\\h', r"CN=a\#b\=c\;d\<e\>f\"g\\h", 'a#b=c;d<e>f"g\\h'),
        ("/CN=  two  in ", r"CN=\ \ two  in\ ", "  two  in "),
        ("/CN= ", r"CN=\ ", " "),
        ("/CN=a\tb", "CN=a\tb", "a\tb"),
        ("/CN=first/CN=second", "CN=second,CN=first", "second"),
        (
            "/CN=alice/emailAddress=alice@example.com",
            "1.2.840.113549.1.9.1=#1611616c696365406578616d706c652e636f6d,CN=alice",
            "alice",
        ),
        (
            "/CN=a/serialNumber=123/title=Dr/ST=Bay/L=M/street=s 1/DC=example/DC=com",
            "DC=com,DC=example,STREET=s 1,L=M,ST=Bay,2.5.4.12=#0c024472,2.5.4.5=#1303313233,CN=a",
            "a",
        ),
        ("/O=nobody", "O=nobody", ""),
        ("/", "", ""),
        (f"/CN={'x' * 60}/O={'y' * 64}/OU={'z' * 64}", f"OU={'z' * 64},O={'y' * 64},CN={'x' * 60}", "x" * 60),
    ],
)
def test_principals(key: Path, subject: str, name: str, common_name: str) -> None:
    command = ["openssl", "req", "-x509", "-new", "-key", key, "-utf8", "-multivalue-rdn", "-subj", subject]
    made = subprocess.run(command, check=True, capture_output=True, text=True)
    certificate = ssl.PEM_cert_to_DER_cert(made.stdout)
    assert subject_of(certificate) == name
    assert principal_of(certificate, "subject") == (f"User:{name}" if name else "")
    assert principal_of(certificate, "cn") == (f"User:{common_name}" if common_name else "")


@pytest.mark.parametrize("year", [2038, 2049, 2050, 2107, 9999])
def test_a_certificate_may_end_after_32_bit_seconds_and_two_digit_years(key, tmp_path, year):
    wanted = datetime(year, 7, 1, tzinfo=UTC)
    days = (wanted - datetime.now(UTC)).days
    path = tmp_path / "a.pem"
    command = ["openssl", "req", "-x509", "-key", key, "-subj", "/CN=a", "-days", str(days), "-out", path]
    subprocess.run(command, check=True, capture_output=True)

    expires_at = expiry_of(ssl.PEM_cert_to_DER_cert(path.read_text()))
    assert expires_at == pytest.approx(wanted.timestamp(), abs=2 * 86400)
    assert period_of(ssl._ssl._test_decode_cert(str(path)))[1] == expires_at
    assert describe(path.read_text()).expires_at == expires_at
