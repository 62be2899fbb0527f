"""The steps of docs/troubleshooting.md for a lost password of the only administrator, on three nodes."""

import attrs
import pytest
import trio

from tests.support.bad_days import start_nodes, three_nodes
from tests.support.cluster import HANGS_S, steady
from yakt.client.replies import parse_line
from yakt.client.trio_connection import TrioConnection
from yakt.config.settings import AccessConfig
from yakt.lab.dev.configs import format_config

pytestmark = [pytest.mark.slow, pytest.mark.processes]
SET_NEW = "SCRAM SET admin password=new timeout=60000"


async def ask_as(node, login, line):
    """The last line of the reply, or the refusal of the login, which is `USER password=PASSWORD` or None."""
    async with await TrioConnection.open(node.line_address) as connection:
        for one in [line] if login is None else [f"AUTH {login}", line]:
            await connection.send(one)
            while not (end := parse_line((await connection.receive_lines())[-1])).is_end:
                pass
            if end.kind != "ok":
                break
        return end


async def wait_whole(node, login):
    with trio.fail_after(HANGS_S):
        while (await ask_as(node, login, "HEALTH voter=true")).pairs.get("tolerates") != 1:  # noqa: ASYNC110
            await trio.sleep(0.1)


async def restart(cluster, node, login, **access):
    """Restart a node with its first file, but for these keys of `[access]`."""
    changed = attrs.evolve(node.config, access=attrs.evolve(node.config.access, **access))
    node.config_path.write_text(format_config(changed))
    cluster.terminate(node.id)
    await node.wait_until("down")
    await start_nodes(cluster, node.id)
    with trio.fail_after(HANGS_S):
        while (await ask_as(node, login, "STATUS")).pairs.get("leader") is None:  # noqa: ASYNC110
            await trio.sleep(0.1)


@pytest.mark.parametrize("way", ["as another user", "without a login"])
async def test_the_administrator_gets_a_new_password_and_the_cluster_is_closed_again(tmp_path, way):
    (first := tmp_path / "first.password").write_text("lost")
    access = AccessConfig(required=True, first_user="admin", first_password_file=first, super_users=("User:admin",))
    async with three_nodes(tmp_path, lambda config: attrs.evolve(steady(config), access=access)) as cluster:
        nodes = list(cluster.nodes.values())
        with trio.fail_after(HANGS_S):
            while not any("the first password is set" in node.log_path.read_text() for node in nodes):  # noqa: ASYNC110
                await trio.sleep(0.1)
        await wait_whole(nodes[0], "admin password=lost")
        assert (await ask_as(nodes[0], "admin password=lost", "SCRAM SET broker password=known")).kind == "ok"
        broker = "broker password=known"
        assert (await ask_as(nodes[0], broker, SET_NEW)).name == "FORBIDDEN"

        login, opened = broker, {"super_users": ("User:admin", "User:broker")}
        if way == "without a login":
            login, opened = None, {"required": False}
        for node in nodes:
            await restart(cluster, node, login, **opened)
        await wait_whole(nodes[0], login)
        assert (await ask_as(nodes[0], login, SET_NEW)).kind == "ok"
        for node in nodes:
            await restart(cluster, node, "admin password=new")

        await wait_whole(nodes[0], "admin password=new")
        assert (await ask_as(nodes[0], "admin password=new", "HEALTH")).pairs["reasons"] == []
        assert (await ask_as(nodes[1], "admin password=new", "SCRAM SET ann password=x")).kind == "ok"
        refusals = [(await ask_as(nodes[2], one, SET_NEW)).name for one in (broker, None, "admin password=lost")]
        assert refusals == ["FORBIDDEN", "UNAUTHENTICATED", "UNAUTHENTICATED"]
