"""A node watches its configuration file, and does not depend on it once it has started."""

import errno
import itertools
from pathlib import Path

import pytest
import trio

from tests.kafka.harness import running_quorum
from tests.logs import capture_logs
from yakt.ids import NodeId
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
            nursery.start_soon(own_file.OwnFile(file, {NodeId(1)}, driver).watch)
            await changed.wait()  # The file is read again as soon as that is possible.
        nursery.cancel_scope.cancel()
    assert len(refusals) == 3
    [reason] = [log["reason"] for log in logs if "cannot be read" in log["event"]]
    assert "Permission denied" in reason


@pytest.mark.parametrize("size", [2, 3, 5])
def test_nodes_whose_files_change_together_interrupt_one_link_of_the_leader_at_a_time(size):
    voters, observer = list(range(1, size + 1)), 9
    links = set(itertools.permutations([*voters, observer], 2))
    for leader in voters:
        turns = [
            {link for link in links if own_file.may_reconnect(*link, leader, voters, second)} for second in range(size)
        ]
        assert set().union(*turns) == links
        for turn in turns:
            assert len({node for link in turn if leader in link for node in link} - {leader, observer}) <= 1
