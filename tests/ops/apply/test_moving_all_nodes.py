"""The manual's way to move all nodes, with the real `yakt init` and modelled hosts."""

import pytest

from tests.ops.apply.model import Copy, World
from tests.ops.apply.modelled_runs import ROLL, done
from tests.support import manual
from tests.support.init_directories import CLUSTER, check_files_agree, yakt
from yakt.ops.directory.reading import read


@pytest.mark.slow
@pytest.mark.usefixtures("in_cluster")
def test_all_nodes_move_while_every_file_lists_a_voter():
    world, directory = World(), Copy()
    done(world, directory)
    actions = []
    script = "".join(manual.scripts("operations.md", "Move all nodes"))
    for line in script.splitlines():
        if line.startswith("yakt init"):
            yakt(line.removeprefix("yakt "))
            continue
        nodes = {node.id: node.host for node in read(CLUSTER.absolute()).layout.nodes}
        check_files_agree(nodes)
        assert nodes.keys() & world.voters.keys()
        for node_id in sorted(directory.nodes.keys() - nodes.keys()):
            directory.remove_node(node_id)
        directory.nodes = nodes
        actions += done(world, directory)

    assert sorted(world.voters) == [4, 5, 6]
    assert [action for action in actions if action in ROLL] == 2 * ROLL
    assert actions[-3:] == ["retire 1", "retire 2", "retire 3"]
