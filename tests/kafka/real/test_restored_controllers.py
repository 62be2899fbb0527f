"""`yakt snapshot restore --kafka` among Kafka's own controllers, also those of a release that cannot move to YAKt."""

import shutil
from pathlib import Path

import pytest
import trio

from tests.kafka.lab.combined import CLUSTER_ID, HANGS_S, combined_servers
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST
from tests.kafka.lab.tools import running_tools
from tests.ops.backup.commands import yakt
from tests.support.follower import following
from yakt.lab.dev import processes
from yakt.lab.dev.own_command import yakt_command
from yakt.lab.dev.releases import cached_release

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.external, BEFORE_RELEASE]


async def restore(backup: Path, directory: Path, *more: str) -> tuple[int, str]:
    words = [*yakt_command(), "snapshot", "restore", str(backup), "--kafka", str(directory), *more]
    done = await trio.run_process(words, capture_stdout=True, capture_stderr=True, check=False)
    print(done.stderr.decode())
    return done.returncode, done.stderr.decode()


@pytest.mark.parametrize(("version", "kraft_version"), [("3.6.2", 0), (NEWEST, 1)])
async def test_a_restore_is_refused_beside_the_quorum_and_kafka_starts_on_it_afterwards(
    tmp_path: Path, version: str, kraft_version: int
) -> None:
    backup = tmp_path / "backup"
    with running_tools(cached_release(version, print)) as tools:
        async with combined_servers(tools, tmp_path, 3, kraft_version, {}) as kafka:
            await kafka.tool("topics", "--create", "--topic", "orders", "--replication-factor", "3")
            async with following(tmp_path, kafka.controllers, "--cluster-id", CLUSTER_ID) as follower:
                await yakt("snapshot", "save", str(backup), "--server", str(follower.line_address))
            await kafka.tool("topics", "--create", "--topic", "younger")
            assert "no errors found" in await yakt("log", str(kafka.servers[0].data), "--verify")

            spare = tmp_path / "spare"
            spare.mkdir()
            shutil.copy(kafka.servers[0].data / "meta.properties", spare)
            named = () if kraft_version else ("--controllers", kafka.controllers)  # the log of 3.6 has no addresses
            status, said = await restore(backup, spare, *named)
            assert (status, "the quorum works" in said) == (1, True)

            await kafka.lose_metadata()
            *first, last = kafka.servers
            for server in first:
                status, said = await restore(backup, server.data)
                assert (status, "could not check" in said) == (0, not kraft_version)
            for server in first:
                server.start(kafka.nursery)
            await processes.wait_serving(first, HANGS_S)
            assert (await restore(backup, last.data, *named))[0] == 0, "the quorum goes on from this very restore"
            await kafka.start()
            await kafka.tool("topics", "--create", "--topic", "restored")
            listed = (await kafka.tool("topics", "--list")).split()
            assert ("orders" in listed, "younger" in listed) == (True, False)
