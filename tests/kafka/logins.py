"""Logs in at the Kafka port, and checks whether a connection is still served."""

import base64
import hashlib
import hmac
from typing import Any

import trio
import trio.testing

from tests.kafka.harness import Client
from yakt.kafka import apis
from yakt.kafka.login import MECHANISMS
from yakt.kafka.messages import cluster, connections


async def shake_hands(client: Client, mechanism: str = "PLAIN", version: int = 1) -> int:
    """The error code."""
    answer = await client.ask(apis.SASL_HANDSHAKE, version, connections.SaslHandshakeRequest(mechanism))
    assert answer.mechanisms == MECHANISMS
    return int(answer.error_code)


async def give(client: Client, token: bytes, version: int = 2) -> Any:
    return await client.ask(apis.SASL_AUTHENTICATE, version, connections.SaslAuthenticateRequest(token))


async def log_in(client: Client, user: str, password: str | None = None) -> int:
    """Log in with PLAIN. Returns the error code."""
    assert await shake_hands(client) == 0
    return int((await give(client, f"\0{user}\0{password or f'pw-{user}'}".encode())).error_code)


async def prove(client: Client, user: str, password: str, mechanism: str = "SCRAM-SHA-256") -> Any:
    """Log in with SCRAM. Returns the last response."""
    assert await shake_hands(client, mechanism) == 0
    hash_name = f"sha{mechanism.removeprefix('SCRAM-SHA-')}"
    bare = f"n={user},r=abc"
    first = await give(client, f"n,,{bare}".encode())
    assert first.error_code == 0
    nonce, salt, iterations = (part[2:] for part in first.auth_bytes.decode().split(","))
    salted = hashlib.pbkdf2_hmac(hash_name, password.encode(), base64.b64decode(salt), int(iterations))
    client_key = hmac.digest(salted, b"Client Key", hash_name)
    said = f"{bare},{first.auth_bytes.decode()},c=biws,r={nonce}".encode()
    signature = hmac.digest(hashlib.new(hash_name, client_key).digest(), said, hash_name)
    proof = bytes(one ^ other for one, other in zip(client_key, signature, strict=True))
    return await give(client, f"c=biws,r={nonce},p={base64.b64encode(proof).decode()}".encode())


async def is_closed(client: Client) -> bool:
    with trio.move_on_after(5):
        try:
            await client.receive()
        except (EOFError, trio.BrokenResourceError):
            return True
    return False


async def is_served(client: Client) -> bool:
    answer = await client.ask(apis.DESCRIBE_CLUSTER, 1, cluster.DescribeClusterRequest(endpoint_type=2))
    return bool(answer.error_code == 0)
