"""A node watches its configuration file, and does not depend on it once it has started."""

import errno
import re
import signal
from pathlib import Path
from types import SimpleNamespace

import attrs
import pytest
import trio

from tests.kafka.harness import running_quorum
from tests.logs import capture_logs
from tests.ops.backup.commands import yakt
from tests.support.cluster import HANGS_S, ask, leader_of, ok, real_cluster
from tests.support.polling import until
from yakt.config.file import parse_config
from yakt.config.settings import AccessConfig
from yakt.ids import NodeId
from yakt.lab.dev.configs import format_config
from yakt.net.address import Address
from yakt.ops.setup.growing import update
from yakt.server import own_file

CONFIG = """
[cluster]
id = "demo"
voters = [{ id = 1, address = "127.0.0.1:7101" }, { id = 2, address = "127.0.0.1:7102" }]
[node]
id = 1
data = "data"
"""


async def test_a_node_keeps_running_while_the_directory_of_its_file_is_unreadable(tmp_path, monkeypatch):
    file = tmp_path / "yakt.toml"
    file.write_text(CONFIG)
    refusals, refused_often, changed = [], trio.Event(), trio.Event()
    token, stat = trio.lowlevel.current_trio_token(), Path.stat

    def stat_without_permission(path, **options):  # `chmod` has no effect on root, who runs the tests in CI.
        if path != file or refused_often.is_set():
            return stat(path, **options)
        refusals.append(path)
        if len(refusals) == 3:
            trio.from_thread.run_sync(refused_often.set, trio_token=token)
        raise PermissionError(errno.EACCES, "Permission denied", str(path))

    monkeypatch.setattr(Path, "stat", stat_without_permission)
    monkeypatch.setattr(own_file, "CHECK_S", 0.001)
    async with running_quorum(1) as nodes, trio.open_nursery() as nursery:
        driver = nodes.servers[1].node.driver
        take = driver.take

        def watch_events(event):
            take(event)
            if isinstance(event, own_file.FileChanged):
                changed.set()

        monkeypatch.setattr(driver, "take", watch_events)
        with capture_logs() as logs, trio.fail_after(20):
            nursery.start_soon(
                own_file.OwnFile(file, parse_config(CONFIG, ""), {NodeId(1)}, driver, lambda _peer: None).watch
            )
            await changed.wait()  # The file is read again as soon as that is possible.
        nursery.cancel_scope.cancel()
    assert len(refusals) == 3
    [reason] = [log["reason"] for log in logs if "cannot be read" in log["event"]]
    assert "Permission denied" in reason


async def test_an_invalid_file_is_reported_only_if_it_is_still_invalid_at_the_next_check(tmp_path, monkeypatch):
    invalid = f"{CONFIG}[access\n"
    texts = [CONFIG, invalid, CONFIG, invalid, invalid, f"{invalid}#", CONFIG, "", ""]
    reported = []

    async def read(*_arguments, **_options):
        reported.append(bool(watcher.troubles()))
        if not texts:
            scope.cancel()
            await trio.sleep_forever()
        return texts.pop(0)

    monkeypatch.setattr(trio.to_thread, "run_sync", read)
    monkeypatch.setattr(own_file, "CHECK_S", 0)
    driver = SimpleNamespace(core=SimpleNamespace(me=SimpleNamespace(id=1)))
    watcher = own_file.OwnFile(tmp_path / "yakt.toml", parse_config(CONFIG, ""), {1, 2}, driver, lambda _peer: None)
    with trio.CancelScope() as scope:
        await watcher.watch()
    assert reported[1:] == [False, False, False, False, True, True, False, False, False]


@pytest.mark.slow
@pytest.mark.processes
async def test_health_reports_edited_access_until_the_restart_and_the_node_stays_ready(tmp_path):
    async with real_cluster(tmp_path, 1) as cluster:
        node = cluster.node(1)

        async def health():
            return (await ok(node, "HEALTH voter=true")).pairs

        def is_reported(pairs):
            return "security_differs" in pairs.get("codes", ())

        original = node.config_path.read_text()
        edited = format_config(attrs.evolve(node.config, access=AccessConfig(super_users=("User:admin",))))
        undone = f"# undone\n{original}"
        for text in (f"{edited}[typo\n", undone, edited, undone, edited):
            node.config_path.write_text(text)
            node.process.send_signal(signal.SIGHUP)
            await until(health, lambda pairs, text=text: is_reported(pairs) == (text != undone))
            assert (await health())["ready"] is True

        # `yakt apply`, the chart's probe and the manual's procedures ask this before they restart the node.
        said = await yakt("health", "--voter", "--server", str(node.line_address))
        assert "super_users of [access]" in said
        assert (await health())["ready"] is True

        await cluster.kill(1)
        cluster.start(1)
        await cluster.wait_serving()
        assert not is_reported(await health())


@pytest.mark.slow
@pytest.mark.processes
async def test_all_files_can_change_at_once_without_an_election_or_a_failed_write(tmp_path):
    async with real_cluster(tmp_path, 3) as cluster:
        leader = await leader_of(cluster, cluster.node(1))
        followers = [node for node in cluster.nodes.values() if node is not leader]
        for node in followers:
            await ok(node, "BROKER LIST timeout=60000")
        epoch = (await ok(leader, "STATUS")).pairs["epoch"]
        logged = {node.id: len(node.log_path.read_text()) for node in cluster.nodes.values()}
        for node_id in cluster.nodes:
            update(tmp_path / f"node{node_id}.toml", {NodeId(4): Address("127.0.0.1", 1)})

        async def has_heard_of_all_files(node):
            return str((await ask(node, "HEALTH"))[1].pairs).count("names the voters [1, 2, 3, 4]") == 3

        with trio.fail_after(HANGS_S):
            while not all([await has_heard_of_all_files(node) for node in cluster.nodes.values()]):
                for node in followers:
                    await ok(node, "CONFIG SET client-metrics/m metrics=1 timeout=60000")
        assert (await ok(leader, "STATUS")).pairs["epoch"] == epoch
        for node in followers:
            assert not re.search(rf"peer lost +peer={leader.id} ", node.log_path.read_text()[logged[node.id] :])
