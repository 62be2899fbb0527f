"""The procedures of docs/security.md for the stolen password of a super user, on three real nodes."""

import os
import shlex
import subprocess
import sys
from contextlib import ExitStack, asynccontextmanager

import attrs
import pytest
import trio

from tests.support import manual
from tests.support.bad_days import start_nodes
from tests.support.cluster import steady
from tests.support.polling import until
from tests.support.stand_in_broker import StandInBroker
from yakt.config.settings import AccessConfig
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs

pytestmark = [pytest.mark.slow, pytest.mark.before_release, pytest.mark.processes]
SECTION = "security.md", "Lock out a stolen password"
OWN_ID = 11
THIEFS_ID = 99


class Scene:
    """The nodes, the brokers, and the shell of the operator, who logs in as `admin` with `password`."""

    def __init__(self, cluster, directory, stack):
        self.cluster = cluster
        self.password = "old-admin"
        self._directory = directory
        self._stack = stack

    async def attempt(self, script, login=None):
        """The exit status and the output of a script."""
        user, password = login or ("admin", self.password)
        servers = ",".join(str(node.line_address) for node in self.cluster.nodes.values())
        variables = os.environ | {"YAKT_SERVER": servers, "YAKT_USER": user, "YAKT_PASSWORD": password}
        shell = ["sh", "-ec", f'yakt() {{ {shlex.quote(sys.executable)} -m yakt "$@"; }}\n{script}']
        done = await trio.run_process(
            shell, cwd=self._directory, env=variables, capture_stdout=True, stderr=subprocess.STDOUT, check=False
        )
        print(f"{user}$ {script}\n{done.stdout.decode()}")
        return done.returncode, done.stdout.decode()

    async def type(self, script, login=None):
        status, said = await self.attempt(script, login)
        assert status == 0, said
        return said

    async def wait_for(self, script, words):
        await until(lambda: self.attempt(script), lambda result: words in result[1])

    async def start_broker(self, broker_id, login):
        configs = [node.config for node in self.cluster.nodes.values()]
        controllers = [config.kafka.listen for config in configs]
        broker = StandInBroker(broker_id, configs[0].cluster.id, controllers, ("127.0.0.1", 0), login=login)
        self._stack.callback(broker.stop)
        await until(lambda: broker.is_connected)
        return broker

    async def leave_traces(self, stolen):
        """Whoever has the password registers a broker, and creates another login. Returns that broker."""
        await self.type("echo planted | yakt scram set planted password=", stolen)
        return await self.start_broker(THIEFS_ID, stolen)

    async def undo_traces(self):
        assert "planted" in await self.type("yakt history cluster --say")
        await self.type("yakt scram delete planted")

    async def check_lockout(self, stolen, thiefs_broker):
        for node in self.cluster.nodes.values():
            for login in (stolen, ("planted", "planted")):
                assert (
                    "UNAUTHENTICATED" in (await self.attempt(f"yakt acl list --server {node.line_address}", login))[1]
                )
        assert not thiefs_broker.is_connected
        [row, _] = (await self.type("yakt broker list")).splitlines()
        assert f"id={OWN_ID} " in row
        assert "fenced=false" in row
        assert "User:shop" in await self.type("yakt acl list")
        await self.wait_for("yakt health", "OK ready=true reasons=[] tolerates=1")


@asynccontextmanager
async def open_scene(directory):
    (first := directory / "first.password").write_text("old-admin")
    super_users = ("User:admin", "User:broker")
    access = AccessConfig(required=True, first_user="admin", first_password_file=first, super_users=super_users)
    configs = [
        attrs.evolve(steady(config), access=access, http=None, kafka=attrs.evolve(config.kafka, has_sasl=True))
        for config in dev_configs(directory, nodes=3, base_port=0)
    ]
    async with open_cluster(configs, directory, lambda line: None) as cluster:
        await start_nodes(cluster, *cluster.nodes)
        with ExitStack() as stack:
            scene = Scene(cluster, directory, stack)
            await scene.wait_for("yakt health", "tolerates=1")
            await scene.type("echo old-broker | yakt scram set broker password= --mechanism SCRAM-SHA-512")
            await scene.type("yakt acl add topic/orders --principal User:shop --operation READ")
            yield scene


async def test_the_brokers_stolen_password_opens_nothing_afterwards_and_the_brokers_serve(tmp_path):
    delete, set_new, *_ = manual.scripts(*SECTION)
    stolen = ("broker", "old-broker")
    async with open_scene(tmp_path) as scene:
        own = await scene.start_broker(OWN_ID, stolen)
        thiefs = await scene.leave_traces(stolen)

        assert "deleted=1" in await scene.type(delete)
        await until(lambda: not own.is_connected and not thiefs.is_connected)
        await scene.type(set_new)
        await trio.to_thread.run_sync(own.stop)
        await scene.start_broker(OWN_ID, ("broker", (tmp_path / "broker.password").read_text().strip()))
        assert f"id={THIEFS_ID} " in await scene.type("yakt broker list")
        await scene.type(f"yakt broker unregister {THIEFS_ID}")
        await scene.undo_traces()

        await scene.check_lockout(stolen, thiefs)


async def test_the_administrators_stolen_password_opens_nothing_afterwards_and_the_brokers_serve(tmp_path):
    *_, set_new = manual.scripts(*SECTION)
    stolen = ("admin", "old-admin")
    async with open_scene(tmp_path) as scene:
        for mechanism in ("SCRAM-SHA-256", "SCRAM-SHA-512"):
            await scene.type(f"yakt scram set admin password= --mechanism {mechanism} < first.password")
        own = await scene.start_broker(OWN_ID, ("broker", "old-broker"))
        thiefs = await scene.leave_traces(stolen)

        await scene.type(set_new)
        scene.password = (tmp_path / "admin.password").read_text().strip()
        assert (await scene.type("yakt scram list")).count("user=admin ") == 2
        assert thiefs.is_connected  # This is why the nodes have to restart.
        for node in scene.cluster.nodes.values():
            scene.cluster.terminate(node.id)
            await node.wait_until("down")
            await start_nodes(scene.cluster, node.id)
            await scene.wait_for(f"yakt health --voter --server {node.line_address}", "OK ready=true")
        await until(lambda: not thiefs.is_connected)  # The stand-in notices a closed connection at its next heartbeat.
        assert f"id={THIEFS_ID} " in await scene.type("yakt broker list")
        await scene.type(f"yakt broker unregister {THIEFS_ID}")
        await trio.to_thread.run_sync(own.stop)
        await scene.start_broker(OWN_ID, ("broker", "old-broker"))
        await scene.undo_traces()

        await scene.check_lockout(stolen, thiefs)
