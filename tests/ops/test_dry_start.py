"""`yakt check-config` refuses what `yakt serve` refuses, in the same words, and changes nothing."""

import os
import shutil
import socket
from unittest import mock

import attrs
import pytest
import trio

from tests.support.cluster import ok, real_cluster
from yakt.cli import main
from yakt.config.file import load_config
from yakt.errors import YaktError
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.ops import dry_start
from yakt.server import http_packages, node

LOG = "__cluster_metadata-0"
SEGMENT = f"{LOG}/{0:020}.log"
pytestmark = [pytest.mark.processes, pytest.mark.slow]


@pytest.fixture(scope="module")
def stopped(tmp_path_factory):
    """The directory of a node that has run, with a snapshot."""
    directory = tmp_path_factory.mktemp("stopped")

    async def write():
        async with real_cluster(directory, 1) as cluster:
            await ok(cluster.node(1), "CONFIG SET client-metrics/first metrics=1 timeout=60000")
            await ok(cluster.node(1), "SNAPSHOT CREATE timeout=60000")
            await ok(cluster.node(1), "CONFIG SET client-metrics/second metrics=1 timeout=60000")
            await cluster.stop()

    trio.run(write)
    return directory / "node1"


@pytest.fixture
def file(stopped, tmp_path):
    shutil.copytree(stopped, tmp_path / "node1")
    (tmp_path / "node1.toml").write_text(format_config(dev_configs(tmp_path, nodes=1, base_port=0)[0]))
    return tmp_path / "node1.toml"


def files_of(directory):
    return {
        path: (path.lstat().st_mode, path.lstat().st_mtime_ns, path.is_file() and path.read_bytes())
        for path in directory.rglob("*")
    }


def replace(path, old, new):
    assert old in path.read_bytes()
    path.write_bytes(path.read_bytes().replace(old, new))


def edit(file, table, **changes):
    config = load_config(file)
    file.write_text(format_config(attrs.evolve(config, **{table: attrs.evolve(getattr(config, table), **changes)})))


def refusal_of_serve(file):
    stop = trio.Event()

    async def start():
        config = load_config(file)
        try:
            with mock.patch.object(node, "_announce", side_effect=lambda *_: stop.set()):
                await node.run(config, stop=stop, file=file)
        except YaktError as exc:
            return str(exc)
        return None

    return trio.run(start)


REFUSED = {
    "another cluster id": lambda file, data: edit(file, "cluster", id="other"),
    "another node id": lambda file, data: edit(file, "node", id=7),
    "the directory is a file": lambda file, data: edit(file, "node", data=file),
    "the directory is below a file": lambda file, data: edit(file, "node", data=file / "data"),
    "no meta.properties": lambda file, data: (data / "meta.properties").unlink(),
    "damaged meta.properties": lambda file, data: (data / "meta.properties").write_text("version=7"),
    "no quorum-state": lambda file, data: (data / LOG / "quorum-state").unlink(),
    "damaged quorum-state": lambda file, data: (data / LOG / "quorum-state").write_text("{"),
    "damaged last write": lambda file, data: replace(data / SEGMENT, b"second", b"seconD"),
    "emptied segment": lambda file, data: (data / SEGMENT).write_bytes(b""),
    "no segment": lambda file, data: (data / SEGMENT).unlink(),
}
REPAIRED = {
    "damaged recovery point": lambda file, data: next(data.glob("*recovery-point")).write_text("x"),
    "damaged batch before the snapshot": lambda file, data: replace(data / SEGMENT, b"first", b"firsT"),
}
ACCEPTED = {
    "as it was": lambda file, data: None,
    "no directory yet": lambda file, data: shutil.rmtree(data),
    "torn end": lambda file, data: (data / SEGMENT).write_bytes((data / SEGMENT).read_bytes() + bytes(30)),
    "no epoch checkpoint": lambda file, data: (data / LOG / "leader-epoch-checkpoint").unlink(),
    "no recovery point": lambda file, data: next(data.glob("*recovery-point")).unlink(),
    "damaged snapshot": lambda file, data: (
        one := next(data.glob("*/*.checkpoint")),
        one.unlink(),
        one.write_text("x"),
    ),
}


@pytest.mark.parametrize("case", [*REFUSED, *REPAIRED, *ACCEPTED])
def test_the_check_agrees_with_a_start_and_changes_nothing(file, case, capsys):
    (REFUSED | REPAIRED | ACCEPTED)[case](file, file.with_suffix(""))
    before = files_of(file.parent)
    status, said = main(["check-config", str(file)]), capsys.readouterr().err
    assert files_of(file.parent) == before
    refusal = refusal_of_serve(file)
    if case in ACCEPTED:
        assert (status, said, refusal) == (0, "", None)
    elif case in REPAIRED:
        assert (status, refusal) == (5, None)
        assert "a start will try to repair it" in said
    else:
        assert status == 5
        assert "ENOTDIR" in said if "file" in case else refusal in said
        assert ("will try to repair" in said) == ("segment" in case or "last write" in case)


def test_a_port_that_another_program_has_is_a_fault(file, capsys):
    with socket.create_server(tuple(load_config(file).line.listen)):
        assert main(["check-config", str(file)]) == 5
    assert "stop the process that uses port" in capsys.readouterr().err


def test_missing_packages_are_a_fault(file, capsys, monkeypatch):
    monkeypatch.setattr(http_packages, "HTTP_PACKAGES", ("absent_package",))
    assert main(["check-config", str(file)]) == 5
    assert refusal_of_serve(file) in capsys.readouterr().err


def test_a_directory_that_this_user_may_not_use_does_not_pass(file, capsys, monkeypatch):
    monkeypatch.setattr(os, "access", lambda *_: False)  # Modes would not stop root.
    assert main(["check-config", str(file)]) == 5
    assert "check as that user" in capsys.readouterr().err


def test_the_files_of_other_machines_are_not_blamed_for_the_directory_on_this_one(file, capsys):
    config, files = load_config(file), []
    voters = '[{ id = 1, address = "192.0.2.1:7101" }, { id = 2, address = "192.0.2.2:7101" }]'
    for number in (1, 2):
        files.append(file.with_name(f"machine{number}.toml"))
        files[-1].write_text(
            f'[cluster]\nid = "{config.cluster.id}"\nvoters = {voters}\n[node]\nid = {number}\n'
            f'data = "{config.node.data}"\n[peer]\nlisten = "{config.peer.listen}"\n[line]\nlisten = "127.0.0.1:0"\n'
        )
    assert main(["check-config", *map(str, files)]) == 0
    assert main(["check-config", str(files[1])]) == 5
    assert "this directory belongs to node 1" in capsys.readouterr().err


async def test_a_node_that_runs_and_writes_passes_and_is_not_disturbed(tmp_path):
    async with real_cluster(tmp_path, 1) as cluster:
        running, file = cluster.node(1), tmp_path / "checked.toml"
        file.write_text(format_config(running.config))

        async def keep_writing():
            for number in range(100_000):
                await ok(running, f"CONFIG SET client-metrics/a metrics={number} timeout=60000")

        async with trio.open_nursery() as nursery:
            nursery.start_soon(keep_writing)
            for _ in range(10):
                assert await trio.to_thread.run_sync(main, ["check-config", str(file)]) == 0
            nursery.cancel_scope.cancel()
        edit(file, "cluster", id="other")
        assert main(["check-config", str(file)]) == 5
        await ok(running, "CONFIG SET client-metrics/after metrics=1 timeout=60000")
        await cluster.stop()
        assert not dry_start.is_in_use(running.config.node.data)
