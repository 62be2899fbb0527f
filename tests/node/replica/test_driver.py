"""The driver answers a write once it is committed, and a read once the leader is confirmed."""

import pytest

from tests.node.cluster import Cluster
from yakt.errors import NotLeaderError, RefusedError
from yakt.ids import Epoch, NodeId
from yakt.metadata.answers import Answer

SET = "CONFIG SET client-metrics/a metrics={}"


@pytest.fixture
def cluster() -> Cluster:
    return Cluster()


def test_a_write_is_answered_only_when_a_majority_has_it(cluster: Cluster) -> None:
    leader = cluster.elect()
    one, two = cluster.others(leader)
    one.holds_flushes = two.holds_flushes = True
    asking = leader.write(SET.format(1))
    cluster.run(0.1)
    assert asking.text == "…"
    [flush] = one.held
    flush.run()
    one.driver.flushed(flush)
    cluster.settle()
    assert asking.text.startswith("OK offset=")


def test_a_write_commits_on_two_followers_while_the_leaders_disk_is_slow(cluster: Cluster) -> None:
    leader = cluster.elect()
    leader.holds_flushes = True
    asking = leader.write(SET.format(1))
    cluster.settle()
    assert asking.text.startswith("OK offset=")
    assert leader.held, "its own flush is still running"


def test_commands_that_arrive_during_a_flush_become_one_batch(cluster: Cluster) -> None:
    leader = cluster.elect()
    leader.holds_flushes = True
    leader.write(SET.format(1))
    end = leader.driver.core.log_end_offset
    asked = [leader.write(f"CONFIG SET client-metrics/k{n} metrics=1") for n in range(10)]
    assert leader.driver.core.log_end_offset == end, "nothing is decided while a flush is running"
    [flush] = leader.held
    flush.run()
    leader.held.clear()
    leader.driver.flushed(flush)
    cluster.settle()
    assert all(one.text.startswith("OK") for one in asked)
    assert [batch.count for batch in leader.store.read(end, leader.driver.core.log_end_offset, 1 << 20)] == [10]


def test_a_write_at_a_follower_is_answered_once_its_own_log_has_it(cluster: Cluster) -> None:
    leader = cluster.elect()
    follower = cluster.others(leader)[0]
    asking = follower.write(SET.format(5))
    assert asking.text == "…"
    cluster.run(0.05)
    assert asking.text == f"OK offset={asking.answer.pairs['offset']}\n"
    row = follower.read("CONFIG GET client-metrics/a", confirm=False)
    assert 'value="5"' in row.text


def test_a_read_at_a_follower_returns_every_write_that_was_answered_before(cluster: Cluster) -> None:
    leader = cluster.elect()
    follower = cluster.others(leader)[0]
    write = leader.write(SET.format(9))
    cluster.deliver(lambda _from, to: to != follower.id)
    cluster.deliver(lambda _from, to: to != follower.id)
    cluster.deliver(lambda _from, to: to != follower.id)
    assert write.text.startswith("OK")
    read = follower.read("CONFIG GET client-metrics/a")
    assert read.text == "…"
    cluster.run(0.05)
    assert 'value="9"' in read.text


def test_a_leader_without_a_majority_answers_no_linearizable_read(cluster: Cluster) -> None:
    old = cluster.elect()
    for other in cluster.others(old):
        cluster.cut |= {(old.id, other.id), (other.id, old.id)}
    read = old.read("TOPIC LIST", timeout=0.7)
    cluster.run(0.6)
    assert read.text == "…"
    assert any(node is not old for node in cluster.leaders())
    cluster.run(0.2)
    assert read.text.startswith(("ERR NO_LEADER", "ERR TIMEOUT"))
    assert "applied=no" in read.text


def test_a_write_that_no_other_node_has_is_refused_once_another_leads(cluster: Cluster) -> None:
    old = cluster.elect()
    for other in cluster.others(old):
        cluster.cut |= {(old.id, other.id), (other.id, old.id)}
    lost = old.write(SET.format("lost"), timeout=60)
    cluster.run(3)
    assert lost.text == "…", "its outcome is not known yet"
    cluster.cut.clear()
    cluster.run(3)
    assert lost.text.startswith("ERR NOT_LEADER")
    assert "retry=true applied=no" in lost.text
    assert old.read("CONFIG GET client-metrics/a", confirm=False).text.startswith("OK count=0")


def test_a_write_that_the_next_leader_has_is_acknowledged_after_the_death_of_the_first(cluster: Cluster) -> None:
    old = cluster.elect()
    follower, third = cluster.others(old)
    asking = follower.write(SET.format("kept"))
    cluster.deliver()  # the leader decides it and sends it to the followers
    cluster.deliver(lambda sender, to: sender == old.id)  # the records and the decision arrive, but no further fetch
    cluster.kill(old)
    cluster.elect()
    cluster.run(1)
    assert asking.text.startswith("OK offset=")
    assert "value=kept" in third.read("CONFIG GET client-metrics/a", confirm=False).text


def test_a_command_that_changes_nothing_is_answered_only_if_the_leader_is_confirmed(cluster: Cluster) -> None:
    old = cluster.elect()
    first = old.write(SET.format("same"))
    cluster.settle()
    assert first.text.startswith("OK")
    for other in cluster.others(old):
        cluster.cut |= {(old.id, other.id), (other.id, old.id)}
    again = old.write(SET.format("same"), timeout=60)
    cluster.run(0.2)
    assert again.text == "…", "the config has that value already, but another leader may have changed it"
    cluster.run(3)
    assert again.text.startswith("ERR NOT_LEADER")


def test_a_refusal_waits_for_the_confirmation_of_the_leader(cluster: Cluster) -> None:
    leader = cluster.elect()
    refused = leader.write("TOPIC DELETE nothing")
    assert refused.text == "…"
    cluster.settle()
    assert refused.text.startswith("ERR UNKNOWN_TOPIC kafka=3")


def test_a_request_id_is_recognized_by_the_next_leader(cluster: Cluster) -> None:
    old = cluster.elect()
    first = old.write(SET.format(1) + " request=r1")
    cluster.run(0.1)
    cluster.kill(old)
    new = cluster.elect()
    again = new.write(SET.format(1) + " request=r1")
    other = new.write(SET.format(2) + " request=r1")
    cluster.run(0.1)
    assert again.text == first.text
    assert other.text.startswith("ERR CONFLICT")


def test_writes_and_reads_are_refused_after_their_timeout_while_there_is_no_leader(cluster: Cluster) -> None:
    leader = cluster.elect()
    one, two = cluster.others(leader)
    cluster.kill(leader)
    cluster.kill(one)
    cluster.run(1)
    write, read = two.write(SET.format(1), timeout=0.5), two.read("TOPIC LIST", timeout=0.5)
    cluster.run(1)
    for asking in (write, read):
        assert asking.text.startswith("ERR NO_LEADER")
        assert "retry=true applied=no" in asking.text


def test_a_write_waits_until_there_is_a_leader(cluster: Cluster) -> None:
    leader = cluster.elect()
    one, two = cluster.others(leader)
    cluster.kill(leader)
    cluster.kill(one)
    cluster.run(1)
    write = two.write(SET.format(1))
    cluster.run(0.5)
    one.boot()
    cluster.run(3)
    assert write.text.startswith("OK")


def test_forward_false_is_answered_with_the_leaders_address(cluster: Cluster) -> None:
    leader = cluster.elect()
    follower = cluster.others(leader)[0]
    asking = follower.write(SET.format(1) + " forward=false")
    assert asking.text.startswith("ERR NOT_LEADER")
    assert f"leader={leader.id}" in asking.text
    assert f"127.0.0.1:{7200 + leader.id}" in asking.text


def test_a_decided_write_that_times_out_may_have_been_applied(cluster: Cluster) -> None:
    leader = cluster.elect()
    for other in cluster.others(leader):
        cluster.cut |= {(leader.id, other.id), (other.id, leader.id)}
    asking = leader.write(SET.format(1), timeout=0.2)
    cluster.run(0.3)
    assert asking.text.startswith("ERR TIMEOUT")
    assert "retry=true applied=maybe" in asking.text


def test_a_write_forwarded_to_a_hanging_leader_is_answered_when_another_is_elected(cluster: Cluster) -> None:
    old = cluster.elect()
    follower = cluster.others(old)[0]
    for other in cluster.others(old):
        cluster.cut |= {(old.id, other.id), (other.id, old.id)}
    cluster.cut.discard((follower.id, old.id))  # the request arrives, the response does not
    asking = follower.write(SET.format(1), timeout=60)
    safe = follower.write(SET.format(2) + " request=r2", timeout=60)
    cluster.run(3)
    assert asking.text.startswith("ERR TIMEOUT")
    assert "applied=maybe" in asking.text
    assert safe.text.startswith("OK"), "with a request id it is sent to the new leader"


def test_acknowledged_writes_survive_a_restart_of_all_nodes(cluster: Cluster) -> None:
    leader = cluster.elect()
    asking = leader.write("CONFIG SET topic/x a=b", SET.format("durable"))
    cluster.run(0.1)
    assert "OK offset=" in asking.text
    for node in cluster.up():
        cluster.kill(node)
    for node in cluster.nodes.values():
        node.boot()
    leader = cluster.elect()
    for node in cluster.up():
        assert "value=durable" in node.read("CONFIG GET client-metrics/a", confirm=False).text


def test_all_nodes_have_the_same_image(cluster: Cluster) -> None:
    leader = cluster.elect()
    leader.write("BROKER REGISTER 1 host=h port=1 session=60000", "BROKER HEARTBEAT 1", "TOPIC CREATE t partitions=3")
    cluster.run(3)
    leader.write("TOPIC DELETE t", SET.format(3))
    cluster.run(3)
    hashes = {node.driver.loader.image.hash for node in cluster.up()}
    assert len(hashes) == 1
    agreed = [node.driver.loader.image.hash_agreed_offset for node in cluster.up()]
    assert min(agreed) > 0, "each node has compared its hash with the leader's"


def test_the_only_voter_leads_at_once() -> None:
    cluster = Cluster(size=1)
    [node] = cluster.up()
    assert node.driver.loader.active is not None
    asking = node.write(SET.format(1))
    assert asking.text.startswith("OK")


def test_five_nodes_tolerate_the_loss_of_two() -> None:
    cluster = Cluster(size=5)
    leader = cluster.elect()
    cluster.kill(leader)
    leader = cluster.elect()
    cluster.kill(leader)
    leader = cluster.elect()
    asking = leader.write(SET.format(1))
    cluster.run(0.1)
    assert asking.text.startswith("OK")
    assert leader.id != NodeId(0)


def test_commands_are_refused_when_the_queue_is_full(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("yakt.node.replica.driver.QUEUE_MAX", 3)
    leader = cluster.elect()
    leader.holds_flushes = True
    leader.write(SET.format(0))
    assert leader.write(*[SET.format(n) for n in range(3)]).text == "…"
    assert leader.write(SET.format(9)).text.startswith("ERR OVERLOADED")


def test_a_write_that_a_lost_leader_may_have_applied_times_out_as_maybe_applied(cluster: Cluster) -> None:
    old = cluster.elect()
    follower, third = cluster.others(old)
    written = follower.write(SET.format(1) + " request=r1", timeout=3)
    cluster.deliver(lambda _from, to: to == old.id)  # it is decided there, and on its way to the third node
    cluster.deliver(lambda _from, to: to == third.id)
    cluster.kill(old)
    cluster.kill(third)
    cluster.run(4)
    assert "ERR TIMEOUT" in written.text
    assert "applied=maybe" in written.text, "there is no leader now, but the last one may have applied it"


def test_a_repeated_request_is_not_denied_by_a_leader_that_is_replaced_meanwhile(cluster: Cluster) -> None:
    old = cluster.elect()
    one, _ = cluster.others(old)
    first = old.write(SET.format(1) + " request=r1", timeout=60)
    cluster.deliver(lambda _from, to: to == one.id)  # one follower has it and will lead; its fetch does not arrive
    again = old.write(SET.format(1) + " request=r1", timeout=60)
    cluster.mail.clear()
    cluster.cut = {(old.id, node.id) for node in cluster.others(old)}
    cluster.cut |= {(node.id, old.id) for node in cluster.others(old)}
    cluster.run(10, until=lambda: len(cluster.leaders()) == 1 and cluster.leaders() != [old])
    cluster.run(1)
    told = again.text
    cluster.cut.clear()
    cluster.run(5)
    assert first.text.startswith("OK"), "the next leader had it"
    assert "applied=no" not in told, told


def test_a_write_that_a_lost_leader_may_have_applied_is_not_denied_by_the_next(cluster: Cluster) -> None:
    old = cluster.elect()
    follower, third = cluster.others(old)
    written = follower.write(SET.format(1) + " request=r1", timeout=60)
    cluster.kill(old)
    cluster.time = third.driver.core.quorum.role.deadline
    third.driver.on_time()
    while not len(follower.driver.forwarding):  # until the third node leads and gets the request
        assert cluster.deliver()
    [number] = follower.driver.forwarding._sent
    follower.driver.forward_answered(number, [RefusedError("OVERLOADED", "too many", retry=True)], [0], Epoch(-1))
    follower.driver.end_turn()
    assert "ERR TIMEOUT" in written.text
    assert "applied=maybe" in written.text


def test_a_write_that_a_lost_leader_may_have_applied_is_not_denied_by_a_node_that_does_not_lead(
    cluster: Cluster,
) -> None:
    old = cluster.elect()
    follower, third = cluster.others(old)
    written = follower.write(SET.format(1) + " request=r1", timeout=3)
    cluster.kill(old)
    cluster.time = third.driver.core.quorum.role.deadline
    third.driver.on_time()
    while not len(follower.driver.forwarding):  # until the third node leads and gets the request
        assert cluster.deliver()
    [number] = follower.driver.forwarding._sent
    follower.driver.forward_answered(number, [NotLeaderError(None)], [0], Epoch(-1))
    cluster.kill(third)
    cluster.run(4)
    assert "ERR TIMEOUT" in written.text
    assert "applied=maybe" in written.text


def test_a_node_that_does_not_lead_yet_is_not_asked_again_without_a_pause(cluster: Cluster) -> None:
    leader = cluster.elect()
    follower = cluster.others(leader)[0]
    written = follower.write(SET.format(1))
    cluster.mail.clear()
    [number] = follower.driver.forwarding._sent
    follower.driver.forward_answered(number, [NotLeaderError(None)], [0], Epoch(-1))
    follower.driver.end_turn()
    assert not cluster.mail
    cluster.run(0.1)
    assert written.text.startswith("OK")


def test_a_forwarded_group_of_which_a_part_was_written_is_not_sent_again(cluster: Cluster) -> None:
    """The leader was deposed between two commands of the group."""
    leader = cluster.elect()
    follower = cluster.others(leader)[0]
    written = follower.write(SET.format(1), "CONFIG SET client-metrics/b metrics=1", timeout=60)
    [number] = follower.driver.forwarding._sent
    end_offset = follower.driver.loader.end_offset
    results = [Answer({"offset": end_offset - 1}), NotLeaderError(None)]
    follower.driver.forward_answered(number, results, [end_offset, 0], leader.driver.core.epoch)
    follower.driver.end_turn()
    first, second = written.text.splitlines()
    assert first == f"OK offset={end_offset - 1}"
    assert second.startswith("ERR NOT_LEADER")


def test_a_forwarded_group_is_not_repeated_if_one_of_its_commands_has_no_request_id(cluster: Cluster) -> None:
    old = cluster.elect()
    follower, third = cluster.others(old)
    written = follower.write(SET.format(1) + " request=r1", "CONFIG SET client-metrics/b metrics=1", timeout=60)
    cluster.deliver(lambda _from, to: to == old.id)  # both are decided there
    cluster.deliver(lambda _from, to: to == third.id)  # and the third node has them
    cluster.kill(old)
    cluster.run(5)
    assert cluster.leaders() == [third]
    assert written.text.count("ERR TIMEOUT") == 2
    assert written.text.count("applied=maybe") == 2
