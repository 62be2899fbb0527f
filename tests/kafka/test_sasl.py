"""The messages of PLAIN and SCRAM: the example of RFC 7677, and what is refused."""

import base64
import hashlib
import hmac

import pytest

from yakt.errors import RefusedError
from yakt.kafka.plan import attempt
from yakt.kafka.sasl import ScramExchange, read_client_first, read_plain
from yakt.metadata.records import UserScramCredentialRecord
from yakt.metadata.scram import stored_key_of
from yakt.metadata.scram_mechanisms import HASHES

SERVER_NONCE = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
CLIENT_FIRST = b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO"
SERVER_FIRST = b"r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"
CLIENT_FINAL = (
    b"c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="
)
SERVER_FINAL = b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="


def credential(password: str = "pencil", mechanism: int = 1) -> UserScramCredentialRecord:
    salt, hash_name = base64.b64decode("W22ZaJ0SNY7soEsUEjb6gQ=="), HASHES[mechanism]
    salted = hashlib.pbkdf2_hmac(hash_name, password.encode(), salt, 4096)
    server_key = hmac.digest(salted, b"Server Key", hash_name)
    return UserScramCredentialRecord("user", mechanism, salt, stored_key_of(salted, mechanism), server_key, 4096)


def exchange(first: bytes = CLIENT_FIRST, password: str = "pencil") -> ScramExchange:
    return ScramExchange(read_client_first(first), credential(password), SERVER_NONCE)


def test_the_example_of_rfc_7677() -> None:
    found = exchange()
    assert found.first.user == "user"
    assert found.server_first == SERVER_FIRST
    assert found.server_final(CLIENT_FINAL) == SERVER_FINAL


def test_a_proof_for_another_password_or_of_another_length_is_wrong() -> None:
    assert exchange(password="pen").server_final(CLIENT_FINAL) is None
    for proof in (b"AAAA", b"A" * 43 + b"=", b"A" * 88):
        assert exchange().server_final(CLIENT_FINAL.rpartition(b"p=")[0] + b"p=" + proof) is None


@pytest.mark.parametrize(
    ("token", "user"),
    [
        (b"n,,n=a=2Cb=3D,r=x", "a,b="),
        ("n,,n=\u00fcser,r=x".encode(), "\u00fcser"),
        (b"n,a=user,n=user,r=x", "user"),
        (b"y,,n=user,r=x", "user"),
        (b"n,,n=user,r=x,tokenauth=false,other=1", "user"),
    ],
)
def test_names_and_extensions(token: bytes, user: str) -> None:
    assert read_client_first(token).user == user


@pytest.mark.parametrize(
    ("token", "why"),
    [
        (b"", "Invalid SCRAM client first message"),
        (b"\xff\xfe", "UTF-8"),
        (b"n,,n=user", "Invalid"),
        (b"n,,n=,r=x", "Invalid"),
        (b"n,,n=us=er,r=x", "Invalid"),
        (b"n,,n=user,r=", "Invalid"),
        (b"n,,n=user,r=x y", "Invalid"),
        (b"n,,m=must,n=user,r=x", "Invalid"),
        (b"p=tls-unique,,n=user,r=x", "Invalid"),
        (b"n,,n=user,r=x\0", "Invalid"),
        (b"n,a=admin,n=user,r=x", "authorization id that is different"),
        (b"n,,n=user,r=x,tokenauth=true", "delegation tokens are not supported"),
        (b"n,,n=" + b"=" * 500_000, "Invalid"),
        (b"n,,n=user,r=x" + b",a=b" * 100_000 + b",", "Invalid"),
    ],
)
def test_a_first_message_that_is_refused(token: bytes, why: str) -> None:
    with pytest.raises(RefusedError, match=why) as refused:
        read_client_first(token)
    assert refused.value.kafka == 58


@pytest.mark.parametrize("end", range(0, len(CLIENT_FINAL), 7))
def test_a_final_message_that_is_cut_short_is_refused_or_proves_nothing(end: int) -> None:
    found = attempt(exchange().server_final, CLIENT_FINAL[:end])
    assert found is None or (isinstance(found, RefusedError) and found.kafka == 58)


def test_a_final_message_of_another_exchange_is_refused() -> None:
    with pytest.raises(RefusedError, match="nonce"):
        ScramExchange(read_client_first(CLIENT_FIRST), credential(), "other").server_final(CLIENT_FINAL)
    with pytest.raises(RefusedError, match="channel binding"):
        exchange(b"n,a=user,n=user,r=rOprNGfwEbeRWgbNEkqO").server_final(CLIENT_FINAL)


def test_plain() -> None:
    assert read_plain(b"\0alice\0pass word") == ("alice", "pass word")
    assert read_plain(b"alice\0alice\0x") == ("alice", "x")
    for token, why in {
        b"": "expected 3 tokens",
        b"alice\0x": "expected 3 tokens",
        b"\0alice\0x\0y": "expected 3 tokens",
        b"\0\xff\0x": "expected 3 tokens",
        b"\0\0x": "username not specified",
        b"\0alice\0": "password not specified",
        b"admin\0alice\0x": "authorization id that is different",
    }.items():
        with pytest.raises(RefusedError, match=why):
            read_plain(token)
