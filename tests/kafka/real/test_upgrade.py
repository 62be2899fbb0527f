"""A cluster of the last release, with short files and real brokers, is upgraded node by node and rolled back."""

import re
from contextlib import contextmanager

import pytest

from tests.kafka.lab.admin_and_producers import AdminRefusedError, Partition, running_clients
from tests.kafka.lab.moves import ThrottledMoves
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST, OLDEST
from tests.kafka.lab.short_files import ShortFiles
from tests.support.polling import eventually
from tests.support.releases import RELEASES, SOURCES, check_out
from yakt.lab.dev import processes

pytestmark = [pytest.mark.processes, pytest.mark.slow, BEFORE_RELEASE]

NODES = (1, 2, 3)
BROKERS = (11, 12, 13)
MIN_ISR = "min.insync.replicas"
POOL = "num.replica.fetchers"
STEP = "default_replication = 1"
"""What the changelog tells a cluster with one broker to write."""
LAST = "last"
THIS = "this"


class Upgrade:
    """A cluster that has started with the last release, and whose clients write to the topic `orders`."""

    def __init__(self, files, cluster, clients):
        self.cluster = cluster
        self.clients = clients
        self._files = files
        self._sources = {LAST: files.sources[1], THIS: SOURCES}
        self._first_levels_and_min_isr = self._levels_and_min_isr()

    def restart(self, node_id, release, lines="", excused=()):
        """Restart a node, make it the active controller, and check that the writes have not stopped."""
        self._files.sources[node_id] = self._sources[release]
        self._files.added_lines[node_id] = lines
        assert self.cluster.terminate(node_id) == 0
        self.cluster.start(node_id)
        eventually(lambda: self.cluster.ask("HEALTH").pairs["tolerates"] == 1)
        while self.cluster.leader() != node_id:  # On a busy machine, another node can win the election.
            self.cluster.ask(f"QUORUM TRANSFER to={node_id}")

        wait_s = self.clients.wait_for_writes(excused)
        print(f"node {node_id} runs {release} release; the longest wait was {wait_s:.1f} s")
        assert self._levels_and_min_isr() == self._first_levels_and_min_isr

    def roll(self, release, lines=""):
        for node_id in NODES:
            self.restart(node_id, release, lines)

    def restart_broker(self, broker_id, excused=()):
        self.cluster.terminate(broker_id)
        self.cluster.start(broker_id)
        self.cluster.wait("PARTITION LIST under-replicated=true", lambda rows: not rows)
        self.clients.wait_for_writes(excused)
        self.clients.wait_for_writes()
        assert self.clients.ask("describe-config", f"broker/{broker_id}", MIN_ISR) == "2"

    def create(self, topic, factor="default"):
        """Create a topic, start to write to it, and return its number of replicas."""
        self.clients.ask("create", topic, 1, factor)
        self.cluster.wait_until_brokers_know(topic)
        self.clients.write(topic, 1)
        self.clients.wait_for_writes()
        return len(self.replicas_of(topic))

    def replicas_of(self, topic):
        return self.cluster.ask(f"TOPIC SHOW {topic}").rows[0].pairs["replicas"]

    def own_min_isr(self, topic):
        return self._stored_min_isr(f"topic/{topic}")

    def _stored_min_isr(self, entity):
        rows = self.cluster.ask(f"CONFIG GET {entity}").rows
        return next((row.pairs["value"] for row in rows if row.pairs["key"] == MIN_ISR), None)

    def _levels_and_min_isr(self):
        levels = {row.pairs["name"]: row.pairs["level"] for row in self.cluster.ask("FEATURE LIST").rows}
        return levels, self._stored_min_isr("broker/")


@pytest.fixture
def running(kafka_tools, tmp_path, tmp_path_factory):
    """Starts the cluster with these brokers. At the end, every acknowledged record must be there."""
    files = ShortFiles(check_out(RELEASES[-1], tmp_path_factory.mktemp("last")))

    @contextmanager
    def running(versions):
        with files.running(versions, tmp_path, kafka_tools) as cluster, running_clients(cluster, tmp_path) as clients:
            cluster.start(*cluster.processes.brokers)
            upgrade = Upgrade(files, cluster, clients)
            assert upgrade.create("orders") == len(versions)
            yield upgrade
            print("records:", clients.read_back(cluster.bootstrap))
            processes.kill_all(cluster.processes.brokers.values())

    return running


def advice_in_refusal(pattern, ask, *words):
    with pytest.raises(AdminRefusedError, match=pattern) as refusal:
        ask(*words)
    return re.search(pattern, str(refusal.value))[1]


def test_the_step_is_that_of_the_changelog():
    changelog = (SOURCES / "CHANGELOG.md").read_text(encoding="utf-8")
    since_last_release = changelog.partition(RELEASES[-1])[0]
    assert STEP in since_last_release


def test_with_one_broker_each_new_refusal_names_the_line_to_write(running):
    with running([NEWEST]) as upgrade:
        ask = upgrade.clients.ask
        upgrade.roll(THIS)
        assert upgrade.create("with-factor", 1) == 1

        # A producer to an automatic topic only times out, so the active controller logs the line too.
        line = advice_in_refusal(r"(default_replication = \d)\W* in \[controller\]", ask, "create", "new", 1, "default")
        active = upgrade.cluster.processes.node(upgrade.cluster.leader())
        eventually(lambda: line in active.log_path.read_text())
        assert line == STEP
        lines = f"[controller]\n{line}\n"
        upgrade.roll(THIS, lines)
        assert upgrade.create("new") == 1

        ask("set-config", "broker/", POOL, 2)
        eventually(lambda: ask("describe-config", "broker/11", POOL) == "2")
        line = advice_in_refusal(rf"({POOL}=\d+)", ask, "set-config", "broker/", POOL, 4)
        key, value = line.split("=")
        upgrade.cluster.broker(11).more[key] = value
        ask("delete-config", "broker/", POOL)  # The refusal asks for this too.
        upgrade.restart_broker(11, excused=upgrade.clients.partitions)
        assert ask("describe-config", "broker/11", POOL) == "4"

        # The last release accepts the line, so it can precede the upgrade, and stay after a rollback.
        for node_id in NODES:
            upgrade.restart(node_id, LAST, lines)
            assert "settings_differ" not in str(upgrade.cluster.ask("HEALTH"))
            assert upgrade.create(f"rolled-back{node_id}") == 1
        upgrade.restart_broker(11, excused=upgrade.clients.partitions)


def test_three_brokers_need_no_step(running):
    with running([NEWEST] * 3) as upgrade:
        for release in (THIS, LAST):
            for node_id in NODES:
                upgrade.restart(node_id, release)
                assert not re.search("settings_differ|security_differs", str(upgrade.cluster.ask("HEALTH")))
                assert upgrade.create(f"{release}{node_id}") == 3
            upgrade.restart_broker(11)


@pytest.mark.parametrize("version", [OLDEST, NEWEST])
def test_moves_take_writes_through_an_upgrade_and_a_rollback(running, version):
    with running([version] * 3) as upgrade:
        clients = upgrade.clients
        moves = ThrottledMoves(upgrade.cluster, clients)
        moved = Partition("moved", 0)
        grown = Partition("grown", 0)
        upgrade.create(moved.topic, 1)
        upgrade.create(grown.topic, 1)
        target = [min(set(BROKERS) - set(upgrade.replicas_of(moved.topic)))]

        # The last release stops the writes for the copy. The first upgraded controller lets them continue.
        moves.begin(moved, target)
        assert upgrade.own_min_isr(moved.topic) is None
        upgrade.restart(1, THIS, excused=[moved])
        clients.wait_for_writes()
        assert moves.is_copying(moved)
        for node_id in NODES[1:]:
            upgrade.restart(node_id, THIS)

        # A rollback leaves the lower min ISR, so the writes go on.
        moves.begin(grown, BROKERS)
        clients.wait_for_writes()
        upgrade.roll(LAST)
        assert moves.is_copying(grown)
        moves.finish(moved)
        moves.finish(grown)
        clients.wait_for_writes()
        assert list(upgrade.replicas_of(moved.topic)) == target
        assert sorted(upgrade.replicas_of(grown.topic)) == list(BROKERS)
        assert [upgrade.own_min_isr(one.topic) for one in (moved, grown)] == ["0001", "0001"]

        # The operator deletes the value, or else the next upgrade does.
        clients.ask("delete-config", f"topic/{moved.topic}", MIN_ISR)
        assert upgrade.own_min_isr(moved.topic) is None
        upgrade.restart(1, THIS)
        eventually(lambda: clients.ask("describe-config", f"topic/{grown.topic}", MIN_ISR) == "2")
        assert upgrade.own_min_isr(grown.topic) is None
