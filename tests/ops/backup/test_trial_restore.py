"""Real nodes: a backup is tested under another cluster id while production runs."""

import shutil

import attrs
import pytest

from tests.ops.backup.commands import config_of, yakt
from tests.support.bad_days import has, health, logged, start_nodes, three_nodes, write
from tests.support.cluster import ok, steady
from yakt.lab.dev.cluster import open_cluster

pytestmark = [pytest.mark.processes, pytest.mark.slow]


@pytest.mark.parametrize(
    ("way", "file_names"), [("--one-node", "only the spare machine"), ("--only-voter", "production's nodes too")]
)
async def test_production_is_not_disturbed_by_a_test_on_a_machine_that_its_files_name(tmp_path, way, file_names):
    async with three_nodes(tmp_path, steady) as production:
        first, second, retired = production.nodes.values()
        backup, spare = tmp_path / "backup", tmp_path / "spare"
        await write(first, "saved")
        await ok(first, "QUORUM REMOVE id=3 timeout=60000")  # From now on, the log has the addresses of the voters.
        await production.kill(3)
        shutil.rmtree(retired.config.node.data)
        await write(first, "removed")
        await yakt("snapshot", "save", str(backup), "--server", str(first.line_address))
        await write(first, "later")
        epoch = (await ok(first, "STATUS")).pairs["epoch"]

        spare.mkdir()
        voters = retired.config.cluster.voters[2 if file_names == "only the spare machine" else 0 :]
        config = attrs.evolve(
            retired.config,
            cluster=attrs.evolve(retired.config.cluster, voters=voters),
            node=attrs.evolve(retired.config.node, data=spare / "data"),
        )
        retired.config = config
        words = "snapshot", "restore", str(backup), way, "--config"
        said = await yakt(*words, config_of(retired, spare), "--unchecked", status=1)
        assert "To test a backup while its cluster runs, restore it with another `id`" in said

        config = attrs.evolve(config, cluster=attrs.evolve(config.cluster, id="backup-test"))
        async with open_cluster([config], spare, lambda line: None) as test:
            trial = test.node(3)
            said = await yakt(*words, config_of(trial, spare))
            assert "its nodes, which can keep running" in said
            assert "warning" not in said
            await start_nodes(test, 3)
            await write(trial, "tried")
            assert (await has(trial, "saved"), await has(trial, "later")) == (True, False)
            assert (await ok(first, "STATUS")).pairs["epoch"] == epoch

            for node in (first, second):  # After a power cut, production looks for its voters at all its addresses.
                await production.kill(node.id)
            await start_nodes(production, 1)
            await logged(first, "backup-test")
            await start_nodes(production, 2)
            await write(second, "beside")
            for node in (first, second):
                assert "lineage" not in str(await health(node, ready=True))
                assert (await has(node, "later"), await has(node, "tried")) == (True, False)
                assert (await ok(node, "STATUS")).pairs["epoch"] < epoch + 1000
