"""The secrets of delegation tokens, at a real node."""

import base64
import hmac

import attrs
import pytest
import trio

from tests.kafka.harness import Client
from tests.support.cluster import ask, ok
from yakt.config.settings import TokensConfig
from yakt.kafka import apis
from yakt.kafka.messages import tokens
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs
from yakt.lab.dev.own_command import yakt_command

pytestmark = [pytest.mark.processes, pytest.mark.slow]
KEY = b"as-strong-as-all-tokens"


async def issue_and_renew(address):
    async with await trio.open_tcp_stream(address.host, address.port) as stream:
        broker = Client(stream)
        token = await broker.forward("ann", apis.CREATE_DELEGATION_TOKEN, 3, tokens.CreateDelegationTokenRequest())
        for user, given, code in (("ann", token.hmac, 0), ("eve", token.hmac, 63), ("ann", token.hmac + b"x", 62)):
            request = tokens.RenewDelegationTokenRequest(given, 600_000)
            assert (await broker.forward(user, apis.RENEW_DELEGATION_TOKEN, 2, request)).error_code == code
    return token


async def test_neither_the_key_nor_an_hmac_is_stored_logged_or_shown(tmp_path):
    key_file = tmp_path / "token.key"
    key_file.write_bytes(KEY + b"\n")
    key_file.chmod(0o600)
    [config] = dev_configs(tmp_path, nodes=1, base_port=0)
    config = attrs.evolve(config, http=None, tokens=TokensConfig(key_file))

    async with open_cluster([config], tmp_path, print) as cluster:
        cluster.start(1)
        await cluster.wait_serving()
        node = cluster.node(1)
        await ok(node, "BROKER LIST timeout=60000")
        token = await issue_and_renew(config.kafka.listen)
        assert token.hmac == hmac.digest(KEY, token.token_id.encode(), "sha512")
        replies = [str(await ask(node, line)) for line in ("TOKEN LIST", "HISTORY user/ann", "FETCH since=0")]
        backup = tmp_path / "backup"
        await trio.run_process(yakt_command("snapshot", "save", str(backup), "--server", str(node.line_address)))

    for reply in replies:
        assert token.token_id in reply
    files = {file: file.read_bytes() for file in tmp_path.rglob("*") if file.is_file() and file != key_file}
    assert token.token_id.encode() in files[backup]
    assert any(token.token_id.encode() in files[segment] for segment in config.node.data.rglob("*.log"))
    assert files[node.log_path]
    everything = b"".join((*files.values(), *map(str.encode, replies)))
    for secret in (KEY[:18], token.hmac[:18]):
        for form in (secret, secret.hex().encode(), base64.b64encode(secret), repr(secret)[2:-1].encode()):
            assert form not in everything
