"""Answers from a description of a cluster, and the commands that are refused."""

import re
import select
import socket

import pytest
from msgspec.structs import replace

from tests.ops.brokers.descriptions import described
from yakt import cli
from yakt.ids import ZERO_UUID, format_uuid
from yakt.kafka.messages.topics import OngoingPartitionReassignment
from yakt.line.grammar import parse
from yakt.ops.brokers.description import DescribedCluster, Doubt
from yakt.ops.brokers.reads import Reads, read_of


def ask(description, line):
    return Reads(DescribedCluster(description), 0).answer(*read_of(parse(line.encode()).request))


def test_the_minimum_of_the_next_leader_counts_whatever_the_command_says():
    description = described([[11, 12, 13]], count=3, minimums={12: 3})
    assert [row.pairs["safe"] for row in ask(description, "WHATIF EACH broker min-isr=1").rows] == [False, True, True]


def test_a_partition_without_a_leader_has_the_highest_minimum():
    [row] = ask(described([[11, 12, 13]], minimums={14: 3}), "WHATIF DOWN brokers=[11,12,13] min-isr=1").rows
    assert (row.pairs["effect"], row.pairs["min_isr"]) == ("offline", 3)


@pytest.mark.parametrize("more", [{}, {"quorum": None}])
def test_a_doubt_makes_every_outage_unsafe(more):
    answer = ask(described([], doubts=[Doubt("why")], **more), "WHATIF EACH rack")
    assert ({row.pairs["safe"] for row in answer.rows}, answer.pairs["reasons"]) == ({False}, ["why"])


def test_a_reassignment_that_is_newer_than_the_replicas_is_left_out():
    moving = {("orders", number): OngoingPartitionReassignment(number, (12, 11), (12,), (11,)) for number in (0, 1)}
    rows = ask(described([[12, 11], [11]], behind=[12], reassignments=moving), "PARTITION LIST").rows
    assert [row.pairs["adding"] for row in rows] == [(12,), ()]


@pytest.mark.parametrize("subject", ["orders:0", "orders:1", "broker/11", "broker/12", "broker/13"])
def test_explain_says_nothing_about_the_past(subject):
    unclean = {"orders": {"unclean.leader.election.enable": "true"}}
    description = described([[11, 12, 13], [12, 14]], fenced=[12], failed=[13], behind=[14], topic_configs=unclean)
    text = " ".join(row.pairs["text"] for row in ask(description, f"EXPLAIN {subject}").rows)
    assert not re.search("HISTORY|unknown time|offset|The log (could|that)|was replaced|5 min", text), text
    assert ("log director" in text) == (subject in ("orders:0", "broker/13"))


@pytest.mark.parametrize(
    "line",
    [
        "topic create orders",
        "topic delete orders --dry-run",
        "config set broker/ log.retention.ms=1",
        "history topic/orders",
        "summary at=5",
        "whatif each broker --at 5",
        "explain orders:0 at=5",
        "explain write",
        "broker list --throttled",
        "health",
        "watch",
    ],
)
def test_any_other_command_connects_to_nothing(line, capsys, monkeypatch):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        address = f"127.0.0.1:{listener.getsockname()[1]}"
        monkeypatch.setenv("YAKT_SERVER", address)
        assert cli.main([*line.split(), "--bootstrap-server", address]) == 1
        assert cli.main([f"--bootstrap-server={address}", *line.split()]) == 1
        assert cli.main([*line.split(), "--bootstrap-server", address, "--server", address]) == 2
        assert not select.select([listener], [], [], 0)[0]
    assert capsys.readouterr().err.count("run yakt follow") == 2


def test_topics_without_ids_are_told_apart_and_get_no_invented_id():
    description = described([[11, 12]])
    topics = [replace(description.topics[0], name=name, topic_id=ZERO_UUID) for name in ("a", "b")]
    reads = Reads(DescribedCluster(replace(description, topics=topics)), 0)
    placeholder = format_uuid(b"no id 0000000000")
    for line in b"TOPIC LIST full=true", b"TOPIC SHOW a", b"PARTITION LIST full=true":
        found = reads.answer(*read_of(parse(line).request))
        assert found.rows
        assert placeholder not in str((found.pairs, found.rows))
