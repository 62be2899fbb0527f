"""The manual's way from old copies back to the real disks, and its ways out after a copy over the old directories."""

import json
import shlex
import shutil
import subprocess
from contextlib import asynccontextmanager

import attrs
import pytest
import trio
from msgspec.structs import replace

from tests.docs.advice import assert_healthy, reason_with
from tests.kafka.harness import Client
from tests.kafka.requests import fetching
from tests.ops.backup.commands import config_of, start, stop_all
from tests.support import manual
from tests.support.bad_days import ask_until, has, health, write
from tests.support.cluster import leader_of, ok, steady
from tests.support.polling import until
from tests.support.sockets import free_ports
from yakt.kafka import apis
from yakt.kafka.error_codes import ErrorCode
from yakt.lab.dev.cluster import Cluster, open_cluster
from yakt.lab.dev.configs import dev_configs
from yakt.lab.dev.own_command import yakt_command
from yakt.storage import format as fmt

pytestmark = [pytest.mark.processes, pytest.mark.slow]
BRING_BACK = "Bring the real disks back"
RESTORE = "Restore the whole cluster"
RESTORE_STEPS = (
    "1. Stop all nodes, and move their data directories away",
    "6. Run the restore on one node",
    "7. Start all nodes",
)
"""The steps that run on the nodes. Where a step has alternatives, the first restores from a broker's log."""
KEEP_CHANGES = "Keep the changes that were made on mixed directories"
STOP, START = "sudo systemctl disable --now yakt", "sudo systemctl enable --now yakt"
WAYS = {"mount": "sudo mount ", "copy": "sudo cp "}
"""The alternatives for putting a real directory in place, each with a command of its script."""
NOT_COMPARED = "ends outside of the log"
"""The manual says to stop at these words of `yakt log --verify`, although they are no error."""
STAND_INS = f"""
yakt() {{ {shlex.join(yakt_command())} "$@"; }}
sudo() {{ program=${{1#/opt/yakt/bin/}}; shift; "$program" "$@"; }}
mount() {{ test -d "$2"; cp -a "$1"/. "$2"; }}
"""


@attrs.define
class Machines:
    """Three nodes, each with a directory of its own in place of /var/lib/yakt/data, and a broker's place in the log."""

    cluster: Cluster
    offset: int = 0
    epoch: int = 0

    @property
    def directories(self):
        return [node.config.node.data for node in self.cluster.nodes.values()]

    def copy(self, source, target):
        """Copy between two places on each machine. Files that only the target has stay there."""
        for data in self.directories:
            machine = data.parents[1]
            shutil.copytree(machine / source / data.name, machine / target / data.name, dirs_exist_ok=True)

    async def follow(self, heading, *, lacking=(1, 2, 3), lost=(), way="copy"):
        """Run the section's scripts on the nodes that their comments name. Raises CalledProcessError at a failure.

        `lacking` are the nodes of case A, and `lost` those of case C. The test stands in for systemd, sudo and mount.
        """
        for script in scripts_of(heading):
            if any(command in script for name, command in WAYS.items() if name != way):
                continue
            comment, *lines = (line.strip() for line in script.splitlines())
            if STOP in lines:
                await stop_all(self.cluster)
            commands = "\n".join(line for line in lines if line not in (STOP, START))
            node_ids = nodes_named(comment, lacking, lost)
            for node_id in node_ids:
                self._run(self.cluster.node(node_id), commands)
            if START in lines:
                await start(self.cluster, *node_ids)

    def _run(self, node, commands):
        data = node.config.node.data
        machine = data.parents[1]
        local = commands.replace("DEVICE", "/mnt/real/nodeN").replace("/var/lib/yakt/", "").replace("/mnt/", "")
        local = local.replace("nodeN", data.name).replace("/etc/yakt/node.toml", config_of(node, machine))
        done = subprocess.run(
            ["sh", "-ec", STAND_INS + local], cwd=machine, stdout=subprocess.PIPE, text=True, check=False
        )
        if done.returncode or NOT_COMPARED in done.stdout:
            raise subprocess.CalledProcessError(done.returncode, local, done.stdout)

    def copy_as_broker(self, node):
        """A broker's log has the same records as a node's. Each machine gets the copy that the manual asks for."""
        for data in self.directories:
            copy = data.parents[1] / "broker11"
            shutil.copytree(node.config.node.data / fmt.LOG_DIRECTORY, copy / fmt.LOG_DIRECTORY)
            shutil.copy(node.config.node.data / fmt.META_PROPERTIES, copy)

    async def is_broker_served(self, asked=1):
        await write(self.cluster.node(asked), "ready")
        leader = await leader_of(self.cluster, self.cluster.node(asked))
        # A broker never returns to a lower epoch, and the real cluster may have had more elections than the copies.
        epoch = max(int((await ok(leader, "STATUS")).pairs["epoch"]), self.epoch)
        request = replace(fetching(epoch, self.offset, self.epoch), cluster_id=leader.config.cluster.id)
        async with await trio.open_tcp_stream(*leader.config.kafka.listen) as stream:
            code = (await Client(stream).ask(apis.FETCH, 17, request)).responses[0].partitions[0].error_code
        assert code in (ErrorCode.NONE, ErrorCode.BROKER_NOT_AVAILABLE)
        return code == ErrorCode.NONE

    def remember_the_broker(self):
        return all((data / fmt.FOREIGN_LOGS).exists() for data in self.directories)


def scripts_of(heading):
    if heading == RESTORE:
        return [manual.scripts("backups.md", step)[0] for step in RESTORE_STEPS]
    return manual.scripts("empty-disks.md", heading)


def nodes_named(comment, lacking, lost):
    if comment.startswith("# On each node of case A or C"):
        return [*lacking, *lost]
    if "except for nodes of case C" in comment:
        return [node_id for node_id in (1, 2, 3) if node_id not in lost]
    if comment.startswith("# On each node of case A"):
        return lacking
    return [node_id for node_id in (1, 2, 3) if f"n{node_id}" in comment] or pytest.fail(comment)


def on_own_machine(config, directory, port):
    node = attrs.evolve(config.node, data=directory / f"n{config.node.id}" / "data" / f"node{config.node.id}")
    kafka = attrs.evolve(config.kafka, listen=config.kafka.listen._replace(port=port))
    return steady(attrs.evolve(config, node=node, kafka=kafka, http=None))


@asynccontextmanager
async def three_machines(directory):
    configs = dev_configs(directory, nodes=3, base_port=0)
    configs = [on_own_machine(config, directory, port) for config, port in zip(configs, free_ports(3), strict=True)]
    async with open_cluster(configs, directory, lambda _line: None) as cluster:
        await start(cluster, 1, 2, 3)
        yield Machines(cluster)


@asynccontextmanager
async def with_old_copies(directory):
    """The nodes are stopped. Each machine has an old copy in `old`, and a copy of its real directory in `real`."""
    async with three_machines(directory) as machines:
        cluster = machines.cluster
        await write(cluster.node(1), "early")
        for node in cluster.nodes.values():
            assert await has(node, "early")
        await stop_all(cluster)
        machines.copy("data", "old")

        await start(cluster, 1, 2, 3)
        # A restore of metadata without topics would admit no broker.
        await ok(cluster.node(1), "BROKER REGISTER 12 host=h port=1 alive=true session=600000 timeout=60000")
        await ok(cluster.node(1), "TOPIC CREATE orders assignment=[[12]] timeout=60000")
        for number in range(50):
            await write(cluster.node(1), f"real{number}")
        leader = await leader_of(cluster, cluster.node(1))
        machines.copy_as_broker(leader)
        await write(leader, "last")  # All records of the broker's copy are committed now.
        for node in cluster.nodes.values():
            assert await has(node, "last")
        status = (await ok(leader, "STATUS")).pairs
        machines.offset = status["high_watermark"]
        machines.epoch = status["epoch"]
        assert await machines.is_broker_served()
        await stop_all(cluster)
        machines.copy("data", "real")
        yield machines


@asynccontextmanager
async def on_old_copies(directory):
    """The nodes run on old copies, and have refused a broker. Their real directories are in `real`."""
    async with with_old_copies(directory) as machines:
        for data in machines.directories:
            shutil.rmtree(data)
        machines.copy("old", "data")
        await start(machines.cluster, 1, 2, 3)
        assert not await machines.is_broker_served()
        await until(machines.remember_the_broker)
        yield machines


async def test_the_real_directories_serve_their_broker_and_the_copies_are_kept(tmp_path):
    async with on_old_copies(tmp_path) as machines:
        await machines.follow(BRING_BACK)
        assert await machines.is_broker_served()
        assert await has(machines.cluster.node(1), "real49")
        assert len(list(tmp_path.glob(f"n?/data/old-*/{fmt.FOREIGN_LOGS}"))) == 3


@pytest.mark.before_release
async def test_a_node_whose_real_directory_is_lost_votes_again_after_the_others_have_theirs_back(tmp_path):
    async with on_old_copies(tmp_path) as machines:
        cluster = machines.cluster
        shutil.rmtree(tmp_path / "n3" / "real")
        await machines.follow(BRING_BACK, lacking=(1, 2), lost=(3,))
        assert await machines.is_broker_served()

        await start(cluster, 3)
        await ok(cluster.node(1), "QUORUM REPLACE id=3 timeout=60000")
        await health(cluster.node(1), tolerates=1)
        assert await has(cluster.node(3), "real49")
        assert await machines.is_broker_served()


async def start_beside_old_copies(machines, knows_other_leader):
    """Start node 1. The copies use its epochs again, so it may know another leader of their current epoch."""
    cluster = machines.cluster
    file = machines.directories[0] / fmt.QUORUM_STATE
    state = json.loads(file.read_text())
    elected = {"epoch": 0}
    while elected["epoch"] <= state["leaderEpoch"]:
        elected = await ask_until(cluster.node(2), "QUORUM TRANSFER", lambda _: True)
    if knows_other_leader:
        [other] = {2, 3} - {elected["leader"]}
        file.write_text(json.dumps({**state, "leaderEpoch": elected["epoch"], "leaderId": other}))
    await start(cluster, 1)


@pytest.mark.before_release
@pytest.mark.parametrize("knows_other_leader", [False, True])
async def test_a_node_that_has_refused_to_follow_the_old_copies_keeps_its_directory_and_serves_the_broker(
    tmp_path, knows_other_leader
):
    async with with_old_copies(tmp_path) as machines:
        cluster = machines.cluster
        for data in machines.directories[1:]:
            shutil.rmtree(data)
            shutil.move(data.parents[1] / "old" / data.name, data)
        await start(cluster, 2, 3)
        await write(cluster.node(2), "wrong")
        assert not await machines.is_broker_served(asked=2)
        await start_beside_old_copies(machines, knows_other_leader)
        await reason_with(cluster.node(1), "leader_lacks_records")

        await machines.follow(BRING_BACK, lacking=(2, 3))
        assert await machines.is_broker_served()
        await assert_healthy(cluster, "last")
        assert not await has(cluster.node(1), "wrong")
        assert not list(tmp_path.glob("n1/data/old-*"))


async def test_a_node_that_has_kept_its_disk_keeps_its_directory_when_the_lost_disks_are_mounted_again(tmp_path):
    async with three_machines(tmp_path) as machines:
        cluster = machines.cluster
        await health(cluster.node(1), tolerates=1)
        await write(cluster.node(1), "kept")
        await stop_all(cluster)
        for data in machines.directories[1:]:
            shutil.move(data, data.parents[1] / "real" / data.name)
        await start(cluster, 1, 2, 3)
        await health(cluster.node(1), reason="move the present data directory aside on [2, 3] only")

        await machines.follow(BRING_BACK, lacking=(2, 3), way="mount")
        await health(cluster.node(1), tolerates=1)
        assert await has(cluster.node(1), "kept")
        assert not list(tmp_path.glob("n1/data/old-*"))


@pytest.mark.parametrize(
    "way_out", [BRING_BACK, *(pytest.param(one, marks=pytest.mark.before_release) for one in (RESTORE, KEEP_CHANGES))]
)
async def test_a_broker_that_stays_refused_after_a_copy_over_the_old_directories_gets_back_in(tmp_path, way_out):
    async with on_old_copies(tmp_path) as machines:
        await stop_all(machines.cluster)
        machines.copy("real", "data")
        await start(machines.cluster, 1, 2, 3)
        await write(machines.cluster.node(1), "since")
        assert await has(machines.cluster.node(1), "real49")
        assert not await machines.is_broker_served()

        await machines.follow(way_out)
        assert await machines.is_broker_served()
        assert await has(machines.cluster.node(1), "real49")
        assert await has(machines.cluster.node(1), "since") == (way_out == KEEP_CHANGES)


async def test_nodes_that_lack_a_brokers_records_fail_the_check_although_their_log_is_longer(tmp_path):
    async with on_old_copies(tmp_path) as machines:
        for number in range(60):
            await write(machines.cluster.node(1), f"real{number}", "2")
        status = (await ok(await leader_of(machines.cluster, machines.cluster.node(1)), "STATUS")).pairs
        assert status["high_watermark"] > machines.offset

        with pytest.raises(subprocess.CalledProcessError) as failed:
            await machines.follow(KEEP_CHANGES)
        assert failed.value.stdout.splitlines()[-1] == "0"
        assert machines.remember_the_broker()


@pytest.mark.parametrize(("writes", "words"), [(1, "differs from the image of the log"), (70, NOT_COMPARED)])
async def test_a_snapshot_that_has_stayed_from_the_wrong_log_fails_the_check(tmp_path, writes, words):
    async with on_old_copies(tmp_path) as machines:
        for number in range(writes):
            await write(machines.cluster.node(1), f"wrong{number}")
        await ok(machines.cluster.node(1), "SNAPSHOT CREATE wait=true")
        await stop_all(machines.cluster)
        machines.copy("real", "data")

        with pytest.raises(subprocess.CalledProcessError) as failed:
            await machines.follow(KEEP_CHANGES)
        assert words in failed.value.stdout
        assert machines.remember_the_broker()
