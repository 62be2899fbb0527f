"""The comparison of the logs that replicas have reported, and the advice that follows from it."""

import re

import pytest
from msgspec.structs import replace

from tests.controller.disks import ALLOW_UNCLEAN, Brokers
from tests.ops.brokers.descriptions import described
from yakt.console.output import wrap_line
from yakt.metadata.directories import LOST
from yakt.metadata.entities import TopicPartition
from yakt.metadata.queries import Explain
from yakt.metadata.records import PartitionChangeRecord
from yakt.ops.brokers.description import DescribedCluster
from yakt.ops.brokers.reads import Reads
from yakt.queries.replica_logs import ReplicaLog, ReplicaLogs, best_replica, lost_offsets


def log(ends, start=0, **more):
    return ReplicaLog(start_offset=start, end_offset=max(ends.values()), epoch=max(ends), epoch_ends=ends, **more)


def explain(logs, isr=(), marked=()):
    description = described([[11, 12]], behind=[11, 12], failed=marked, refilling=frozenset(marked))
    [topic] = description.topics
    topic = replace(topic, partitions=(replace(topic.partitions[0], isr_nodes=isr),))
    reads = Reads(DescribedCluster(replace(description, topics=[topic])), 0, ReplicaLogs(logs, {}))
    return "\n".join(row.pairs["text"] for row in reads.answer(Explain(TopicPartition("orders", 0))).rows)


@pytest.mark.parametrize(
    ("worse", "better", "lost"),
    [
        (log({0: 600}), log({0: 100, 1: 200}), range(100, 600)),
        (log({0: 100}), log({0: 200}, start=190), range(0)),
        (log({0: 100}), log({0: 200}, start=200), range(0)),
        (log({5: 100}, start=100), log({4: 150}), range(0)),
        (log({0: 100}, start=50), log({0: 100}), range(0)),
        (log({0: 10, 1: 20, 2: 30}), log({0: 10, 1: 15, 3: 40}), range(15, 30)),
        (log({0: 600}), log({1: 200}), None),
    ],
)
def test_the_most_recent_log_is_the_best_whatever_its_size(worse, better, lost):
    assert best_replica({1: worse, 2: better}) == best_replica({2: better, 1: worse}) == 2
    assert lost_offsets(worse, better) == lost


@pytest.mark.parametrize(("isr", "marked"), [((12,), [12]), ((), [12]), ((), [11, 12])])
def test_a_replica_with_a_new_directory_id_is_judged_by_its_log(isr, marked):
    text = explain({11: log({0: 100}), 12: log({0: 200})}, isr, marked)
    assert "--to 12 --unclean\nDo not use kafka-leader-election.sh" in text
    text = explain({11: log({0: 100}), 12: log({-1: 0})}, isr, marked)
    assert text.index("Safest: An old disk of broker 12") < text.index("--to 11 --unclean")


def test_kafkas_election_is_unconditional_only_if_it_takes_the_best_replica():
    assert "only while broker 11 is fenced: kafka-leader" in explain({11: log({0: 10}), 12: log({0: 200})})
    assert "With Kafka's controllers: kafka-leader" in explain({11: log({0: 200}), 12: log({0: 200})})


def test_an_emptied_log_with_a_later_epoch_is_not_passed_over_in_silence():
    text = explain({11: log({0: 600}), 12: log({1: 200}, start=200)})
    assert "Epoch and length disagree: broker 12 has the later epoch, but no records left" in text
    assert "disagree" not in explain({11: log({1: 600}), 12: log({1: 200}, start=200)})


@pytest.mark.parametrize(
    ("logs", "isr", "safest", "alternative"),
    [
        ({11: log({0: 9})}, (), "Bring it back, but keep the last leader stopped if", "even acknowledged ones."),
        ({11: log({-1: 0})}, (), "Broker 12 may have records", "would lose all records"),
        ({}, (), "Brokers 11 and 12 may have records", "none until a replica answers"),
        ({11: log({0: 5}), 12: log({0: 9})}, (), "Broker 12 is the best", "can lack more"),
        ({11: log({0: 9}), 12: log({1: 5})}, (), "on broker 11, so first back up orders-0", "12 is the best"),
        ({11: log({0: 9}, epoch_doubt="why"), 12: log({1: 5})}, (), "Correct the cause", "12 seems to be the best"),
        ({11: log({0: 9}), 12: log({1: 5})}, (12,), "about to elect it", "lost for good"),
    ],
)
def test_the_first_five_lines_have_the_safest_step_and_the_cost_of_the_alternative(logs, isr, safest, alternative):
    rows = explain(logs, isr).splitlines()
    screen = [line.strip() for row in rows for line in wrap_line(row, 80).splitlines()]
    assert re.search(f"is offline. Safest: .*{safest}.* Alternative: .*{alternative}", " ".join(screen[:5]))
    assert sum(row.startswith(("Broker 11", "What broker 11")) for row in rows) == 1


def test_any_timestamp_can_be_shown():
    text = explain({11: log({0: 1}, newest_ms=2**63 - 1), 12: log({0: 1}, newest_ms=1000)})
    assert f"is {2**63 - 1}." in text
    assert "is 1970-01-01T00:00:01Z." in text


@pytest.mark.parametrize("has_elr", [False, True])
def test_a_node_first_advises_to_ask_the_replicas_after_a_new_directory_id(has_elr):
    brokers = Brokers(has_elr)
    brokers.create("11,12")
    brokers.stop(11, 12)
    brokers.disks[12][0] = brokers.cluster.new_uuid()
    brokers.start(11, 12)
    text = brokers.explain()
    assert text.index("new directory id") < text.index("yakt explain t:0 --bootstrap-server") < text.index("Type: ")
    assert not any(
        words in text for words in ("replaced", "about to elect", "may lead (ELR)", "eligible to lead", "leads again")
    )


def test_a_partition_that_an_earlier_release_left_without_an_isr_has_a_way_out():
    brokers = Brokers(False)
    brokers.create("11,12")
    forgotten = PartitionChangeRecord(0, brokers.row.topic_id, isr=(), leader=-1, directories=(LOST, LOST))
    brokers.cluster.write(forgotten)
    text = brokers.explain()
    assert text.index("--bootstrap-server") < text.index("Type: PARTITION LEADER t:0 to=11 unclean=true")
    assert brokers.do("PARTITION LEADER t:0 to=11 unclean=true")["leader"] == 11


@pytest.mark.parametrize("has_elr", [False, True])
def test_a_node_also_starts_with_the_safest_step(has_elr):
    brokers = Brokers(has_elr)
    brokers.create("11,12")
    brokers.stop(11, 12)
    assert re.match(r".*\nSafest: .*12 .* back, .* lost power.\n(Alternative|Broker 11)", brokers.explain())


@pytest.mark.parametrize("follows_advice", [False, True])
def test_the_safest_step_does_not_elect_a_last_leader_that_is_back_after_a_power_loss(follows_advice):
    brokers = Brokers(has_elr=True)
    brokers.create("11,12", least=2)
    brokers.stop(11, 12)
    del brokers.epochs[11], brokers.epochs[12]  # Both have crashed.
    brokers.start(12)
    assert "Bring it back, but keep broker 12 stopped if" in brokers.explain().splitlines()[1]
    if follows_advice:
        brokers.stop(12)
    brokers.start(11)
    assert brokers.row.leader == (-1 if follows_advice else 12)


@pytest.mark.parametrize("has_elr", [False, True])
def test_a_nodes_answer_fits_on_one_screen(has_elr):
    brokers = Brokers(has_elr)
    brokers.create("11,12,13", least=2)
    brokers.stop(11, 12, 13)
    assert sum(len(wrap_line(row, 80).splitlines()) for row in brokers.explain().splitlines()) < 24


@pytest.mark.parametrize("is_registered", [False, True])
@pytest.mark.parametrize(("has_elr", "asked"), [(False, 12), (True, 12), (True, 11)])
def test_a_broker_is_not_to_be_started_before_the_warning_about_a_power_loss(has_elr, asked, is_registered):
    brokers = Brokers(has_elr)
    brokers.create("11,12", least=2)
    brokers.stop(11, 12)
    if not is_registered:
        brokers.do(f"BROKER UNREGISTER {asked}")
    advice = re.search(r"lost power.* records of t:0\..*(Start the broker|start it)", brokers.explain(asked), re.S)
    assert advice, brokers.explain(asked)
    assert "only then start broker 12" in brokers.explain()


@pytest.mark.parametrize("has_elr", [False, True])
def test_the_steps_after_a_power_loss_say_when_the_election_loses_more_than_it_saves(has_elr):
    brokers = Brokers(has_elr)
    brokers.create("11,12")
    brokers.stop(11, 12)
    assert re.search(r"\(3\) .* elect .* Skip step 3 .* alone in the ISR .*acks=1", brokers.explain())
    assert "Elect anyway if earlier acks=all records" in brokers.explain()


@pytest.mark.parametrize(("replicas", "stopped"), [("11", [11]), ("11,12", [11]), ("11,12", [11, 12])])
def test_a_broker_whose_start_deletes_no_records_gets_no_warning(replicas, stopped):
    brokers = Brokers(has_elr=False)
    brokers.create(replicas)
    brokers.stop(*stopped)
    assert "too early" not in brokers.explain(11)


def test_the_advice_to_start_a_follower_warns_about_its_offline_partitions():
    brokers = Brokers(has_elr=False)
    brokers.create("13,12")
    brokers.do("TOPIC CREATE other assignment=[[11,12]]")
    brokers.stop(11, 12)
    assert re.search(r"lost power, starting broker 12 .* of other:0\..*Start the broker", brokers.explain(), re.S)


@pytest.mark.parametrize(("order", "leader"), [((12, 11), 12), ((11, 12), 11)])
def test_a_stale_replica_that_would_be_elected_uncleanly_is_not_to_be_started_first(order, leader):
    brokers = Brokers(has_elr=False)
    brokers.create("11,12")
    brokers.do(ALLOW_UNCLEAN)
    brokers.stop(11, 12)
    assert re.search(r"Unclean elections .* of t:0\..*Start the broker", brokers.explain(11), re.S)
    assert "Unclean elections" not in brokers.explain(12)
    assert "Safest: Broker 12 was in sync last. Bring it back" in brokers.explain()
    brokers.start(*order)
    assert brokers.row.leader == leader
