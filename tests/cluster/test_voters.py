"""Clusters of real processes whose voters change.

The loop of changes runs 20 rounds, or as many as fit into YAKT_VOTER_MINUTES, by a seed that its failure prints;
YAKT_VOTER_SEED plays one again as far as real processes can be played again.
"""

import os
import random
import shutil
import statistics
from collections import defaultdict
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path

import attrs
import pytest
import trio

from tests.checked_load import CheckedLoad, LogRecord, Observation
from tests.support.cluster import HANGS_S, ask, image_hashes, ok
from tests.support.seeds import choose_seed
from tests.support.voters import check_round, voter_configs
from yakt.config.settings import Listener, VoterAddress
from yakt.lab.dev.cluster import Cluster, NodeProcess, open_cluster
from yakt.lab.dev.configs import format_config
from yakt.line.replies import ReplyLine

pytestmark = pytest.mark.processes

ROUNDS = 10 if "CI" in os.environ else 20
MINUTES = float(os.environ.get("YAKT_VOTER_MINUTES", "0"))
SOON_S = 30
"""Nothing that an operator waits for may take longer, on a busy machine either."""


def name_voters(node: NodeProcess, voters: Sequence[NodeProcess]) -> None:
    """Write the voters of today into the configuration of a node. The old ones may have moved."""
    named = tuple(VoterAddress(voter.config.node.id, voter.config.peer.listen) for voter in voters)
    node.config = attrs.evolve(node.config, cluster=attrs.evolve(node.config.cluster, voters=named))
    node.config_path.write_text(format_config(node.config), encoding="utf-8")


def move(node: NodeProcess) -> None:
    """Give a stopped node another port for the other nodes. Their configurations keep the old one."""
    address = node.config.peer.listen
    tens = (address.port // 10 + 1) % 10
    moved = address._replace(port=address.port // 100 * 100 + tens * 10 + address.port % 10)
    node.config = attrs.evolve(node.config, peer=Listener(moved, moved))
    node.config_path.write_text(format_config(node.config), encoding="utf-8")


@attrs.define(eq=False)
class Operator:
    """Changes a cluster under load, and never takes more from it than HEALTH says it tolerates."""

    cluster: Cluster
    load: CheckedLoad
    chance: random.Random
    voters: list[int]
    history: list[str] = attrs.field(factory=list)
    """What was done, for the message of a failure."""
    label: str = ""
    """The kind of the present round."""

    def serving(self) -> list[NodeProcess]:
        """The nodes that serve clients."""
        return [node for node in self.cluster.nodes.values() if node.state == "serving"]

    async def command(self, line: str) -> ReplyLine:
        """Type a command at any node, and again at any other if its outcome is not known, until it is done."""
        line = f"{line} request=c{len(self.history)} timeout=5000"
        while True:
            node = self.chance.choice(self.serving())
            self.history.append(f"{line} at node {node.id}")
            try:
                _, end = await ask(node, line)
            except (OSError, AssertionError):  # that node was killed
                continue
            if end.kind == "ok":
                return end
            self.history.append(str(end))
            assert end.pairs["retry"], end
            await trio.sleep(0.05)

    async def change_voters(self, line: str, kill: int | None = None) -> None:
        """Have the voters changed, and perhaps a node killed at any moment of that."""
        async with trio.open_nursery() as nursery:
            if kill is not None:
                nursery.start_soon(self.crash, kill)
            voters = (await self.command(line)).pairs["voters"]
        assert isinstance(voters, list)
        self.voters = [int(voter) for voter in voters]

    async def crash(self, node_id: int) -> None:
        """Kill a node within the next moment, and start it again."""
        await trio.sleep(self.chance.random() * 0.05)
        await self.stop(node_id, at_once=True)
        await self.start(node_id)

    async def stop(self, node_id: int, *, at_once: bool) -> None:
        self.history.append(f"{'SIGKILL' if at_once else 'SIGTERM'} to node {node_id}")
        if at_once:
            await self.cluster.kill(node_id)
        else:
            self.cluster.terminate(node_id)
            await self.cluster.node(node_id).wait_until("down")

    async def start(self, node_id: int) -> None:
        self.history.append(f"start node {node_id}")
        self.cluster.start(node_id)
        await self.cluster.wait_serving(node_id)

    def wipe(self, node_id: int) -> None:
        self.history.append(f"wipe node {node_id}")
        shutil.rmtree(self.cluster.node(node_id).config.node.data, ignore_errors=True)

    async def choose_voter(self) -> int:
        """A voter; in half of all cases the leader."""
        leader = (await ok(self.chance.choice(self.serving()), "STATUS")).pairs["leader"]
        is_chosen = leader in self.voters and self.chance.random() < 0.5
        return int(str(leader)) if is_chosen else self.chance.choice(self.voters)

    async def choose_victim(self, label: str) -> int:
        """The voter that this round is about."""
        victim = await self.choose_voter()
        leader = (await ok(self.chance.choice(self.serving()), "STATUS")).pairs["leader"]
        self.label = f"{label} the leader" if victim == leader else f"{label} another voter"
        return victim

    async def wait_healthy(self) -> None:
        """Wait until HEALTH says that all voters count."""
        tolerates = (len(self.voters) - 1) // 2
        self.history.append("")
        while True:
            node = self.chance.choice(self.serving())
            health = (await ok(node, "HEALTH")).pairs
            if health["ready"] is True and health["tolerates"] == tolerates and not health["reasons"]:
                return
            self.history[-1] = f"HEALTH of node {node.id}: {health}"
            await trio.sleep(0.05)

    # --- the kinds of rounds

    async def restart(self) -> None:
        """A voter is killed or stopped, and starts again."""
        at_once = self.chance.random() < 0.5
        victim = await self.choose_victim("kill" if at_once else "stop")
        await self.stop(victim, at_once=at_once)
        await self.load.wait_progress()
        await self.start(victim)

    async def lose_disk(self) -> None:
        """A voter loses its disk, and votes again with an empty one."""
        victim = await self.choose_victim("replace the disk of")
        await self.stop(victim, at_once=True)
        self.wipe(victim)
        await self.start(victim)
        others = [voter for voter in self.voters if voter != victim]
        await self.change_voters(
            f"QUORUM REPLACE id={victim}", self.chance.choice(others) if len(self.voters) == 5 else None
        )

    async def add(self) -> None:
        """A node that does not vote, or does not even run, becomes a voter."""
        self.label = "add a voter"
        node = self.chance.choice([node for node in self.cluster.nodes.values() if node.id not in self.voters])
        if node.state == "down":
            name_voters(node, [self.cluster.node(voter) for voter in self.voters])
            await self.start(node.id)
        await self.change_voters(f"QUORUM ADD id={node.id}", await self.choose_casualty())
        voters = [self.cluster.node(voter) for voter in self.voters]
        for voter in voters:  # HEALTH asks for this: every file must name all voters.
            name_voters(voter, voters)

    async def remove(self) -> None:
        """A voter becomes an observer, and is perhaps switched off for good."""
        victim = await self.choose_victim("remove")
        await self.change_voters(f"QUORUM REMOVE id={victim}", await self.choose_casualty())
        if self.chance.random() < 0.5:
            await self.stop(victim, at_once=False)
            self.wipe(victim)

    async def move(self) -> None:
        """A voter gets another address."""
        victim = await self.choose_victim("move")
        await self.stop(victim, at_once=False)
        self.history.append(f"move node {victim}")
        node, voters = self.cluster.node(victim), [self.cluster.node(voter) for voter in self.voters]
        move(node)
        configured = {voter.address for voter in node.config.cluster.voters}
        if not any(other.config.peer.listen in configured for other in voters if other is not node):
            name_voters(node, voters)  # all have moved: at kraft.version 0, neither side could find the other
        await self.start(victim)

    async def choose_casualty(self) -> int | None:
        """A voter to be killed while the voters change, in half of all cases."""
        if self.chance.random() < 0.5:
            return None
        self.label += " while one is killed"
        return await self.choose_voter()

    def choose_round(self) -> Callable[[], Awaitable[None]]:
        """What to do next, as the number of voters allows."""
        kinds = [self.restart, self.lose_disk, self.move]
        kinds += [self.add] * 2 if len(self.voters) < 5 else []
        kinds += [self.remove] * 2 if len(self.voters) > 3 else []
        return self.chance.choice(kinds)


@pytest.mark.slow
async def test_voters_change_under_load_and_nothing_is_lost(tmp_path: Path) -> None:
    seed = choose_seed("YAKT_VOTER_SEED")
    print(f"YAKT_VOTER_SEED={seed}")
    chance = random.Random(seed)
    told: list[str] = []
    pauses: dict[str, list[float]] = defaultdict(list)
    async with open_cluster(voter_configs(tmp_path, 3, 5), tmp_path, told.append) as cluster:
        for node_id in (1, 2, 3):
            cluster.start(node_id)
        await cluster.wait_serving(1, 2, 3)
        load = CheckedLoad(lambda: [node.line_address for node in operator.serving()])
        operator = Operator(cluster, load, chance, [1, 2, 3])
        async with trio.open_nursery() as clients:
            clients.start_soon(load.run, random.Random(chance.random()))
            await load.wait_progress()  # a new cluster is bootstrapped only when all its nodes have started
            try:
                end = trio.current_time() + MINUTES * 60
                while sum(map(len, pauses.values())) < ROUNDS or trio.current_time() < end:
                    kind = operator.choose_round()
                    operator.history.append(f"--- {kind.__name__}, voters {operator.voters}")
                    with trio.fail_after(SOON_S):
                        load.longest_pause_s = 0.0
                        await kind()
                        await operator.wait_healthy()
                        await load.wait_progress()
                        await check_round(operator.serving(), load)
                    pauses[operator.label].append(load.longest_pause_s)
            except BaseException:
                print(*operator.history[-40:], sep="\n")
                raise
            finally:
                for label, times in sorted(pauses.items()):
                    median, most = statistics.median(times), max(times)
                    print(f"{len(times):4} x {label}: writes paused for {median:.2f} s, at most {most:.2f} s")
                print(f"{load.count} writes")
            clients.cancel_scope.cancel()
        running = operator.serving()
        await check_round(running, load)
    assert len(await trio.to_thread.run_sync(lambda: image_hashes([node.config.node.data for node in running]))) == 1
    for node in cluster.nodes.values():
        if node.log_path.exists():  # some seeds never start the fourth or fifth node
            assert "Traceback" not in node.log_path.read_text()
    assert not [line for line in told if "unexpectedly" in line]


async def test_the_check_of_a_load_can_fail() -> None:
    def record(offset: int, request: str) -> LogRecord:
        return (offset, 1, "ConfigRecord", request, str({"value": request}))

    good = [record(0, "w0-1"), record(1, "w1-1"), record(2, "w0-2")]

    def told(*acknowledged: tuple[str, int], read: Observation | None = None) -> CheckedLoad:
        load = CheckedLoad(list)
        for name, offset in acknowledged:
            load.acknowledge(name, offset, known=-1)
        if read is not None:
            load.observe(read, known=-1)
        return load

    told(("w0-1", 0), ("w0-2", 2), read=Observation(2, "w0", "w0-1")).check(good)
    for load, log in (
        (told(("w0-1", 1)), good),  # a write at another offset
        (told(("w0-3", 2)), good),  # a lost write
        (told(), [*good, record(3, "w0-2")]),  # a write that was applied twice
        (told(), [good[0], good[2]]),  # a missing offset
        (told(read=Observation(3, "w0", "w0-1")), good),  # an old value
    ):
        with pytest.raises(AssertionError):
            load.check(log)
    with pytest.raises(AssertionError, match="stale"):
        told().observe(Observation(2, "w0", "w0-1"), known=2)


async def until_told(node: NodeProcess, line: str, key: str, value: object) -> None:
    """Repeat a command until its answer has this value."""
    while True:
        _, end = await ask(node, line)
        if end.pairs.get(key) == value:
            return
        await trio.sleep(0.05)


@pytest.mark.slow
@pytest.mark.parametrize("kraft_version", [0, 1])
async def test_nodes_that_moved_find_each_other_also_after_all_have_restarted(
    tmp_path: Path, kraft_version: int
) -> None:
    """The configurations keep the old addresses. At kraft.version 0, the log does not name the voters either."""
    async with open_cluster(voter_configs(tmp_path, 3, 3), tmp_path, lambda line: None) as cluster:
        first, second, third = cluster.nodes.values()
        with trio.fail_after(HANGS_S):
            for node in (first, second, third):
                cluster.start(node.id)
            await cluster.wait_serving()
            await ok(third, "CONFIG SET client-metrics/x metrics=a request=a timeout=60000")
            if kraft_version:
                await until_told(first, "QUORUM REMOVE id=3", "voters", [1, 2])
                await until_told(first, "QUORUM ADD id=3", "voters", [1, 2, 3])
            for node in (first, second):
                cluster.terminate(node.id)
                await node.wait_until("down")
                move(node)
                cluster.start(node.id)
                await cluster.wait_serving(node.id)
                await ok(node, f"CONFIG SET client-metrics/x metrics=b{node.id} request=b{node.id} timeout=60000")
            for node in (first, second, third):
                await cluster.kill(node.id)
            for node in (first, second, third):
                cluster.start(node.id)
            await cluster.wait_serving()
            for node in (first, second, third):
                await ok(node, f"CONFIG SET client-metrics/x metrics=c{node.id} request=c{node.id} timeout=60000")
            await until_told(first, "HEALTH", "tolerates", 1)
            await until_told(first, "QUORUM TRANSFER to=1", "leader", 1)
            await until_told(second, "HEALTH", "tolerates", 1)
            await cluster.kill(3)
            await ok(second, "CONFIG SET client-metrics/x metrics=d request=d timeout=60000")
