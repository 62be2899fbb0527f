"""What the HTTP API promises while nodes crash, hang, restart, or lose their disk."""

import http.client
import itertools
import shutil
import signal
import subprocess
import sys
import threading
from pathlib import Path
from typing import Any

import pytest
from prometheus_client.parser import text_string_to_metric_families

from tests.http.nodes import IMPATIENT, Node, open_nodes, until

pytestmark = [pytest.mark.processes, pytest.mark.slow]


@pytest.mark.before_release
def test_nothing_acknowledged_is_lost_when_nodes_are_killed(tmp_path: Path) -> None:
    """Each of three nodes is killed in turn while topics are created. In the end every log replays without a fault."""
    with open_nodes(tmp_path) as nodes:
        acknowledged: list[str] = []
        done = threading.Event()

        def write(node: Node, place: int) -> None:
            for number in itertools.count():
                if done.is_set():
                    return
                name = f"w{place}-{number}"
                try:
                    if node.post("/v1/topics?timeout=3000", {"name": name}).status == 201:
                        acknowledged.append(name)
                except (OSError, http.client.HTTPException):
                    done.wait(0.05)

        writers = [threading.Thread(target=write, args=(node, place)) for place, node in enumerate(nodes.all)]
        for writer in writers:
            writer.start()
        try:
            for place in (0, 1, 2):
                victim = nodes.leader() if place == 1 else nodes[place]
                epoch = victim.get("/status").body["epoch"]
                before = len(acknowledged)
                victim.kill()
                until(lambda before=before: len(acknowledged) > before + 5)  # the other two nodes still take writes
                victim.start()
                assert victim.get("/status").body["epoch"] >= epoch
        finally:
            done.set()
            for writer in writers:
                writer.join()
        nodes.leader()
        for node in nodes.all:
            assert topics_of(node) >= set(acknowledged)
        assert [node.stop() for node in nodes.all] == [0, 0, 0]
        for node in nodes.all:
            _verify(node)


def topics_of(node: Node) -> set[str]:
    """The names of all topics, from as many pages as there are."""
    names: set[str] = set()
    after = ""
    while True:
        page = node.get(f"/v1/topics?limit=10000{after}")
        names |= {one["fields"]["name"] for one in page.body}
        if "yakt-next" not in page.headers:
            return names
        after = f"&after={page.headers['yakt-next']}"


def _verify(node: Node) -> None:
    found = subprocess.run(
        [sys.executable, "-m", "yakt", "log", str(node.config.node.data), "--verify"],
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )
    assert found.returncode == 0, found.stdout + found.stderr


def test_five_nodes_go_on_after_two_crashes(tmp_path: Path) -> None:
    with open_nodes(tmp_path, 5) as nodes:
        nodes.leader().kill()
        nodes.leader().kill()
        alive = nodes.leader()
        assert alive.post("/v1/topics", {"name": "still"}).status == 201
        for node in nodes.up:
            assert node.get("/v1/topics/still").status == 200


def test_without_a_majority_no_write_succeeds(tmp_path: Path) -> None:
    with open_nodes(tmp_path, quorum=IMPATIENT) as nodes:
        leader = nodes.leader()
        for node in nodes.all:
            if node is not leader:
                node.signal(signal.SIGSTOP)
        write = leader.post("/v1/topics?timeout=1000", {"name": "lost"})
        assert write.status in (503, 504)
        assert write.body["retry"] is True
        read = leader.get("/v1/topics?timeout=500")  # another leader may exist
        assert read.status in (503, 504)
        assert leader.get("/v1/topics?read=local").status == 200
        ready = leader.get("/readyz?verbose")
        assert (ready.status, ready.body.splitlines()[-1]) == (503, "not ready")
        assert leader.get("/livez").status == 200
        nobody = until(lambda: (found := leader.get("/v1/topics?timeout=100")).status == 503 and found)
        assert nobody.body["code"] == "NO_LEADER"
        for node in nodes.all:
            node.signal(signal.SIGCONT)
        nodes.leader()


def test_readyz_is_503_while_the_leader_hangs_and_200_under_the_next_one(tmp_path: Path) -> None:
    with open_nodes(tmp_path, quorum=IMPATIENT) as nodes:
        leader = nodes.leader()
        other = next(node for node in nodes.all if node is not leader)
        leader.signal(signal.SIGSTOP)
        try:
            told = []

            def look() -> bool:
                """A node that says it is ready must take a write, unless the leader changes in between."""
                ready = other.get("/readyz")
                told.append(ready.status)
                if ready.status != 200:
                    return False
                epoch = other.get("/status").body["epoch"]
                write = other.post("/v1/topics?request=next", {"name": "next"})
                assert write.status == 201 or other.get("/status").body["epoch"] > epoch, write
                return bool(write.status == 201)

            until(look)  # the first request may take until there is a new leader
            assert set(told) <= {200, 503}
        finally:
            leader.signal(signal.SIGCONT)


def test_a_node_that_lost_its_disk_does_not_count_for_the_majority(tmp_path: Path) -> None:
    with open_nodes(tmp_path) as nodes:
        leader = nodes.leader()
        victim, other = (node for node in nodes.all if node is not leader)
        leader.post("/v1/topics", {"name": "before"})
        victim.kill()
        shutil.rmtree(victim.config.node.data)
        victim.start()
        until(lambda: victim.get("/v1/topics/before?read=local").status == 200)
        assert victim.get("/status").body["voter"] is False
        text = victim.get("/readyz?verbose").body
        assert f"node {victim.config.node.id} " in text
        assert "does not vote: its data directory is not the one" in text, text
        assert "voter_other_disk" in text.splitlines()[-2].removeprefix("codes: ").split()
        assert 'yakt_health_codes{code="voter_other_disk"} 1.0' in victim.get("/metrics").body
        other.kill()  # two of three are left, but one of them does not count
        until(lambda: leader.get("/readyz").status == 503)
        for node in (leader, victim):
            assert node.post("/v1/topics?timeout=500", {"name": "lost"}).status in (503, 504)
            assert node.get("/readyz").status == 503
        other.start()
        until(lambda: leader.get("/readyz").status == 200)
        assert leader.post("/v1/topics?timeout=10000", {"name": "after"}).status == 201


def test_metrics_follow_what_happens(tmp_path: Path) -> None:
    with open_nodes(tmp_path) as nodes:
        leader = nodes.leader()
        victim, other = (node for node in nodes.all if node is not leader)

        def at(node: Node) -> dict[tuple[str, str], float]:
            """The samples by their name and the values of their labels."""
            families = text_string_to_metric_families(node.get("/metrics").body)
            return {
                (sample.name, ",".join(sample.labels.values())): sample.value
                for family in families
                for sample in family.samples
            }

        voters = {str(node.config.node.id) for node in nodes.all}

        def lagging() -> set[str]:
            """The voters whose lag the leader knows, because they have fetched from it."""
            return {label for name, label in at(leader) if name == "yakt_quorum_voter_lag_records"}

        until(lambda: lagging() == voters)
        before = at(leader)
        assert before["yakt_quorum_leader_id", ""] == leader.config.node.id
        assert [before["yakt_quorum_role", role] for role in ("leader", "follower", "candidate")] == [1, 0, 0]
        assert at(other)["yakt_quorum_role", "follower"] == 1
        assert not any(name == "yakt_quorum_voter_lag_records" for name, _ in at(other))

        victim.signal(signal.SIGSTOP)
        bodies = [{"brokerId": number, "brokerHost": "h", "sessionMs": 600_000} for number in (11, 12)]
        assert [leader.post("/v1/brokers", body).status for body in bodies] == [201, 201]
        leader.lines("TOPIC CREATE a assignment=[[11,12],[12,11]]", "TOPIC CREATE b assignment=[[12]]")
        leader.lines("BROKER FENCE 12")

        def look() -> tuple[dict[tuple[str, str], float], Any] | None:
            """Metrics and status of the same moment. The leader adds a record within a second of each write."""
            status = leader.get("/status").body
            figures = at(leader)
            is_quiet = status["applied"] == status["log_end"] == leader.get("/status").body["log_end"]
            return (figures, status) if is_quiet else None

        now, status = until(look)
        assert now["yakt_brokers", "unfenced"] == now["yakt_brokers", "fenced"] == 1
        assert (now["yakt_topics", ""], now["yakt_partitions", ""]) == (2, 3)
        assert (now["yakt_partitions_leaderless", ""], now["yakt_partitions_under_replicated", ""]) == (1, 2)
        grown = now["yakt_log_end_offset", ""] - before["yakt_log_end_offset", ""]
        assert grown >= 10
        assert now["yakt_quorum_voter_lag_records", str(victim.config.node.id)] >= grown - 1
        assert now["yakt_quorum_voter_lag_records", str(leader.config.node.id)] == 0
        for name, key in (
            ("yakt_log_start_offset", "log_start"),
            ("yakt_log_end_offset", "log_end"),
            ("yakt_high_watermark_offset", "high_watermark"),
            ("yakt_applied_offset", "applied"),
            ("yakt_quorum_epoch", "epoch"),
        ):
            assert now[name, ""] == status[key], name
        for name in ("yakt_commit_seconds", "yakt_fsync_seconds"):
            assert now[f"{name}_count", ""] > before[f"{name}_count", ""]
            assert now[f"{name}_sum", ""] > before[f"{name}_sum", ""]
            buckets = [value for (found, _), value in now.items() if found == f"{name}_bucket"]
            assert buckets == sorted(buckets)
            assert buckets[-1] == now[f"{name}_count", ""]
        assert [value for (_, labels), value in now.items() if "POST /v1/brokers" in labels.split(",")] == [2]

        victim.signal(signal.SIGCONT)
        until(lambda: at(leader)["yakt_quorum_voter_lag_records", str(victim.config.node.id)] == 0)
        leader.kill()
        successor = nodes.leader()
        after = at(successor)
        assert after["yakt_quorum_leader_id", ""] == successor.config.node.id
        assert after["yakt_quorum_epoch", ""] > now["yakt_quorum_epoch", ""]
        assert after["yakt_quorum_elections_total", ""] >= 2
        assert after["yakt_partitions", ""] == 3
        next(node for node in nodes.up if node is not successor).kill()
        until(lambda: at(successor)["yakt_ready", ""] == 0)
        until(lambda: at(successor)["yakt_quorum_leader_id", ""] == -1)


def test_a_former_leader_does_not_answer_reads_from_its_old_state(tmp_path: Path) -> None:
    with open_nodes(tmp_path, quorum=IMPATIENT) as nodes:
        old = nodes.leader()
        old.signal(signal.SIGSTOP)
        others = [node for node in nodes.all if node is not old]
        made = until(lambda: (found := others[0].post("/v1/topics", {"name": "new"})).status in (201, 409) and found)
        assert made is not None
        old.signal(signal.SIGCONT)
        answer = old.get("/v1/topics/new")
        assert answer.status == 200  # 404 would be the state before the new leader


def newest_snapshot(node: Node) -> int:
    """The offset of the newest snapshot, or -1."""
    return max((one["offset"] for one in node.lines("SNAPSHOT LIST") if one["_"] == "snapshot"), default=-1)


def test_a_follower_and_a_client_that_are_behind_the_log_get_the_whole_state(tmp_path: Path) -> None:
    limits = {"segment_bytes": 4096, "retention_bytes": 4096, "snapshot_bytes": 4096}
    with open_nodes(tmp_path, log=limits) as nodes:
        leader = nodes.leader()
        late = next(node for node in nodes.all if node is not leader)
        late.kill()
        assert leader.post("/v1/topics", {"name": "first"}).status == 201
        for round_ in range(6):
            leader.lines(*(f"CONFIG SET topic/first retention.ms={round_ * 100 + i + 1}" for i in range(100)))
            for node in nodes.up:
                answer = node.lines("SNAPSHOT CREATE")
                assert answer[-1]["_"] == "ok", answer
                # The node may take a later one by itself and delete this one.
                until(lambda node=node, offset=answer[-1]["offset"]: newest_snapshot(node) >= offset)
        for node in nodes.up:
            until(
                lambda node=node: node.get("/status").body["log_start"] > 100
            )  # so that the follower needs a snapshot
        late.start()
        until(lambda: late.get("/status").body["applied"] > leader.get("/status").body["high_watermark"] - 2)
        assert late.get("/v1/topics/first?read=local").status == 200
        assert late.get("/v1/topics/first").fields == leader.get("/v1/topics/first").fields
        found = late.get("/v1/metadata/client?offset=1").body
        assert (found["kind"], found["reason"]) == ("snapshot", "compacted")
        assert "first" in [one["fields"]["name"] for one in found["state"]["TopicRecord"]]
        assert late.get("/v1/metadata/client?offset=" + str(found["offset"])).body["kind"] == "diff"
        gone = late.get("/v1/watch?since=1")
        assert (gone.status, gone.body["code"]) == (410, "OFFSET_COMPACTED")
        assert gone.body["oldest"] == late.get("/status").body["log_start"] > 1
        assert "other nodes may know more" in gone.body["detail"]
        late.lines("BROKER REGISTER 11 host=b port=9092")
        changes = late.get("/v1/brokers/11/changes")
        assert changes.status == 200
        assert changes.headers["yakt-note"] == late.lines("HISTORY topic/first")[-1]["note"]
        resumed = late.get("/v1/watch", headers={"Last-Event-ID": "1"})
        assert resumed.status == 410
