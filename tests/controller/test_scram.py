"""SCRAM credentials: the keys that RFC 5802 asks for, and a password that is nowhere afterwards."""

import base64
import hashlib
import hmac

import pytest

from tests.controller.cluster import Cluster, code_of
from tests.controller.typed_lines import answer_to, run
from yakt.controller.idempotency import command_crc
from yakt.controller.scram import TURN_ITERATIONS_MAX
from yakt.errors import RefusedError
from yakt.metadata import commands as c
from yakt.metadata import queries as q
from yakt.metadata import records as r
from yakt.metadata.codec import encode, shown_record
from yakt.metadata.scram import is_password
from yakt.queries.answer import answer

PASSWORD = "correct horse"


def test_the_exchange_of_rfc_7677() -> None:
    """A server that has these keys takes the RFC's client, and the client takes it."""
    salt = base64.b64decode("W22ZaJ0SNY7soEsUEjb6gQ==")
    salted = hashlib.pbkdf2_hmac("sha256", b"pencil", salt, 4096)
    [record] = Cluster().records_of(c.UpsertScramCredential("user", 1, 4096, salt, salted))
    assert isinstance(record, r.UserScramCredentialRecord)
    nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
    said = (f"n=user,r=rOprNGfwEbeRWgbNEkqO,r={nonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096,c=biws,r={nonce}").encode()
    server_signature = hmac.digest(record.server_key, said, "sha256")
    assert base64.b64encode(server_signature) == b"6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="
    proof = base64.b64decode("dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=")
    client_key = bytes(map(int.__xor__, proof, hmac.digest(record.stored_key, said, "sha256")))
    assert hashlib.sha256(client_key).digest() == record.stored_key


@pytest.mark.parametrize(("mechanism", "name", "iterations"), [(1, "sha256", 4096), (2, "sha512", 16_384)])
def test_a_password_becomes_the_keys_of_a_fresh_salt(mechanism: int, name: str, iterations: int) -> None:
    cluster = Cluster()
    first, second = (
        cluster.records_of(c.SetScramCredential("alice", mechanism, PASSWORD, iterations))[0] for _ in range(2)
    )
    assert isinstance(first, r.UserScramCredentialRecord)
    assert isinstance(second, r.UserScramCredentialRecord)
    assert first.salt != second.salt
    assert len(first.salt) == 32
    salted = hashlib.pbkdf2_hmac(name, PASSWORD.encode(), first.salt, iterations)
    client_key = hmac.digest(salted, b"Client Key", name)
    assert first.stored_key == hashlib.new(name, client_key).digest()
    assert first.server_key == hmac.digest(salted, b"Server Key", name)
    assert (first.mechanism, first.iterations) == (mechanism, iterations)
    assert len(cluster.image.scram) == 1  # it replaces the one before


def test_no_byte_of_a_password_is_written_and_no_key_is_shown() -> None:
    cluster = Cluster()
    command = c.SetScramCredential("alice", 1, PASSWORD, 4096)
    [record] = cluster.records_of(command, request="r1", client="me")
    assert isinstance(record, r.UserScramCredentialRecord)
    assert PASSWORD not in repr(command)
    assert PASSWORD.encode() not in encode(record)
    # A checksum of it in the request's mark would be as good as the password for whoever has a list of guesses.
    assert command_crc(command) == command_crc(c.SetScramCredential("alice", 1, "another", 4096))
    assert command_crc(command) != command_crc(c.SetScramCredential("alice", 2, PASSWORD, 4096))
    shown = shown_record(record)
    assert shown == {
        "name": "alice",
        "mechanism": 1,
        "salt": "[redacted]",
        "storedKey": "[redacted]",
        "serverKey": "[redacted]",
        "iterations": 4096,
    }
    [row] = cluster.submit(command, check=True).result.rows  # type: ignore[union-attr]
    assert row.pairs["fields"] == shown
    [row] = answer(cluster.image, q.ListScramCredentials()).rows
    assert row.pairs == {"user": "alice", "mechanism": "SCRAM-SHA-256", "iterations": 4096}


def test_a_repeat_is_applied_once_whatever_its_password() -> None:
    cluster = Cluster()
    offset = cluster.do(c.SetScramCredential("alice", 1, PASSWORD, 4096), request="r1")["offset"]
    assert cluster.do(c.SetScramCredential("alice", 1, "another", 4096), request="r1") == {"offset": offset}
    assert cluster.submit(c.SetScramCredential("bob", 1, PASSWORD, 4096), request="r1").result.code == "CONFLICT"  # type: ignore[union-attr]


def test_passwords_do_not_hold_a_turn_up() -> None:
    cluster = Cluster()
    count = TURN_ITERATIONS_MAX // 16_384
    said = [code_of(cluster.submit(c.SetScramCredential(f"u{i}", 2, "p", 16_384))) for i in range(count + 2)]
    assert said == ["OK"] * count + ["OVERLOADED"] * 2
    cluster.commit()
    cluster.wait(0.001)
    assert code_of(cluster.submit(c.SetScramCredential("u", 2, "p", 16_384))) == "OK"
    cluster.commit()


@pytest.mark.parametrize(
    ("command", "code", "number"),
    [
        (c.SetScramCredential("", 1, "p", 4096), "UNACCEPTABLE_CREDENTIAL", 93),
        (c.SetScramCredential("x" * 32_768, 1, "p", 4096), "UNACCEPTABLE_CREDENTIAL", 93),
        (c.SetScramCredential("a", 3, "p", 4096), "UNSUPPORTED_SASL_MECHANISM", 33),
        (c.SetScramCredential("a", 1, "p", 4095), "UNACCEPTABLE_CREDENTIAL", 93),
        (c.SetScramCredential("a", 1, "p", 16_385), "UNACCEPTABLE_CREDENTIAL", 93),
        (c.UpsertScramCredential("a", 0, 4096, b"s", b"p"), "UNSUPPORTED_SASL_MECHANISM", 33),
        (c.DeleteScramCredentials("nobody"), "RESOURCE_NOT_FOUND", 91),
        (c.DeleteScramCredentials("nobody", 7), "UNSUPPORTED_SASL_MECHANISM", 33),
    ],
)
def test_what_is_refused(command: c.Command, code: str, number: int) -> None:
    with pytest.raises(RefusedError) as refused:
        Cluster().do(command)
    assert (refused.value.code, refused.value.kafka) == (code, number)


def test_deletion_of_one_mechanism_and_of_all() -> None:
    cluster = Cluster()
    for mechanism in (1, 2):
        cluster.do(c.SetScramCredential("alice", mechanism, "p", 4096))
    cluster.do(c.SetScramCredential("bob", 1, "p", 4096))
    end = cluster.image.end_offset
    assert cluster.do(c.DeleteScramCredentials("alice", 2))["deleted"] == 1
    assert [row.pairs["user"] for row in answer(cluster.image, q.ListScramCredentials(user="alice")).rows] == ["alice"]
    with pytest.raises(RefusedError, match="changed at offset"):
        cluster.do(c.DeleteScramCredentials("alice"), if_offset=end)
    assert cluster.do(c.DeleteScramCredentials("alice"))["deleted"] == 1
    first = answer(cluster.image, q.ListScramCredentials())
    assert [row.pairs["user"] for row in first.rows] == ["bob"]


def test_pages_by_user_and_mechanism() -> None:
    cluster = Cluster()
    for user in ("a:1", "b", "c"):
        for mechanism in (1, 2):
            cluster.do(c.SetScramCredential(user, mechanism, "p", 4096))
            cluster.wait(0.001)
    seen: list[object] = []
    after: str | None = None
    while True:
        found = answer(cluster.image, q.ListScramCredentials(limit=2, after=after))
        seen += [(row.pairs["user"], row.pairs["mechanism"]) for row in found.rows]
        if "next" not in found.pairs:
            break
        after = str(found.pairs["next"])
    assert seen == [(user, f"SCRAM-SHA-{bits}") for user in ("a:1", "b", "c") for bits in (256, 512)]
    with pytest.raises(RefusedError, match="not a key of this list"):
        answer(cluster.image, q.ListScramCredentials(after="x"))


def mechanisms_with(cluster, password, user="alice"):
    rows = cluster.image.scram.rows()
    return {row.record.mechanism for row in rows if row.record.name == user and is_password(password, row.record)}


def with_passwords(*sizes):
    cluster = Cluster()
    for size in sizes:
        run(cluster, f"SCRAM SET alice password=old mechanism=SCRAM-SHA-{size}")
    return cluster


@pytest.mark.parametrize(("sizes", "mechanisms"), [((), {1}), ((256,), {1}), ((512,), {2}), ((256, 512), {1, 2})])
def test_without_a_mechanism_each_password_of_the_user_is_replaced(sizes, mechanisms):
    cluster = with_passwords(*sizes)
    run(cluster, "SCRAM SET alice password=new")
    assert (mechanisms_with(cluster, "old"), mechanisms_with(cluster, "new")) == (set(), mechanisms)
    assert len({row.record.salt for row in cluster.image.scram.rows()}) == len(mechanisms)


def test_a_password_that_is_not_committed_yet_is_replaced_too():
    cluster = with_passwords(256)
    cluster.submit(c.SetScramCredential("alice", 2, "old", 4096))
    run(cluster, "SCRAM SET alice password=new")
    assert not mechanisms_with(cluster, "old")


def test_with_a_mechanism_the_other_password_stays_for_a_rotation():
    cluster = with_passwords(256, 512)
    run(cluster, "SCRAM SET alice password=new mechanism=SCRAM-SHA-256")
    assert (mechanisms_with(cluster, "old"), mechanisms_with(cluster, "new")) == ({2}, {1})


def test_a_repeated_request_replaces_no_later_password():
    cluster = with_passwords(256, 512)
    first = answer_to(cluster, "SCRAM SET alice password=new", request="r1")
    run(cluster, "SCRAM SET alice password=later")
    assert answer_to(cluster, "SCRAM SET alice password=new", request="r1") == first
    assert mechanisms_with(cluster, "later") == {1, 2}


def test_both_passwords_count_for_the_limit_of_a_turn():
    cluster = with_passwords(256, 512)
    cluster.wait(0.1)
    command = c.SetScramCredential("alice", None, "new", TURN_ITERATIONS_MAX // 4)
    results = [cluster.submit(command).result for _ in range(3)]
    assert [getattr(result, "code", "OK") for result in results] == ["OK", "OK", "OVERLOADED"]


@pytest.mark.parametrize("name", ["User:alice", '"alice\\r"'])
def test_a_mistyped_name_does_not_leave_the_old_password_valid_unnoticed(name):
    cluster = with_passwords(256)
    with pytest.raises(RefusedError, match=r'you may mean "alice".*override-policy=true'):
        run(cluster, f"SCRAM SET {name} password=new")
    answer_to(cluster, f"SCRAM SET {name} password=new override-policy=true")
    assert len(cluster.image.scram) == 2
