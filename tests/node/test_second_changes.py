"""What a command that makes two changes answers if the second one fails. It never says `applied=no`."""

import pytest
import trio
from msgspec.structs import replace

from tests.kafka.harness import error_codes
from tests.kafka.live_quorum import running
from tests.node.cluster import Cluster, parse
from tests.node.quorum.three_voters import ok, refused, start_new, three_voters
from tests.support.polling import until
from yakt.controller import record_writer, voters
from yakt.errors import NotLeaderError
from yakt.kafka import apis, partitions
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import topics
from yakt.metadata import errors
from yakt.metadata.commands import RemoveVoter
from yakt.node.errors import not_leader_any_more, timed_out
from yakt.node.leadership import Leadership
from yakt.node.quorum import voter_replacement
from yakt.node.replica import request_groups
from yakt.raft.messages import FetchResponse


async def lose_disk(quorum):
    quorum.kill(3)
    await ok(quorum, 1, "CONFIG SET client-metrics/x metrics=a")
    await start_new(quorum, 3)


def after_removal(monkeypatch, fail):
    """Call `fail` when the voter has been removed, before it is added again."""
    add_voter = voter_replacement.add_voter

    async def fail_and_add(node, request):
        fail()
        return await add_voter(node, request)

    monkeypatch.setattr(voter_replacement, "add_voter", fail_and_add)


@pytest.mark.usefixtures("autojump_clock")
@pytest.mark.parametrize("asked", [1, 2])
@pytest.mark.parametrize("command", ["REPLACE", "ENSURE"])
async def test_a_refused_addition_after_the_removal_is_reported_and_can_be_repeated(command, asked, monkeypatch):
    def refuse(_state, _node):
        raise errors.conflict("a broker has just taken the id")

    async with three_voters() as quorum:
        await lose_disk(quorum)
        with monkeypatch.context() as patch:
            after_removal(patch, lambda: patch.setattr(voters, "_check_id", refuse))
            refusal = await refused(quorum, asked, f"QUORUM {command} id=3")
        assert quorum.node(1).driver.core.voter_ids == (1, 2)
        assert (refusal.code, refusal.maybe) == ("CONFLICT", True)
        assert refusal.message.startswith("voter 3 ")
        assert (await ok(quorum, asked, f"QUORUM {command} id=3")).pairs["voters"] == [1, 2, 3]


@pytest.mark.slow_variants(quick=1)
@pytest.mark.usefixtures("autojump_clock")
@pytest.mark.parametrize("lost", [1, 3], ids=["leader", "new disk"])
@pytest.mark.parametrize("command", ["REPLACE", "ENSURE"])
async def test_a_node_that_is_lost_after_the_removal_leaves_the_outcome_open(command, lost, monkeypatch):
    async with three_voters() as quorum:
        await lose_disk(quorum)
        after_removal(monkeypatch, lambda: lost in quorum.servers and quorum.kill(lost))
        refusal = await refused(quorum, 2, f"QUORUM {command} id=3")
        assert quorum.node(2).driver.core.voter_ids == (1, 2)
        assert refusal.maybe


@pytest.mark.usefixtures("autojump_clock")
@pytest.mark.parametrize("command", ["REPLACE", "ENSURE"])
async def test_a_follower_that_must_not_forward_names_the_leader_before_the_timeout(command):
    """The Python clients send each write with `forward=false`, and then ask the leader that the refusal names."""
    async with three_voters() as quorum:
        await lose_disk(quorum)
        began = trio.current_time()
        refusal = await refused(quorum, 2, f"QUORUM {command} id=3 forward=false")
        assert (refusal.code, refusal.maybe, refusal.details["leader"]) == ("NOT_LEADER", False, 1)
        assert trio.current_time() - began < 1
        assert (await ok(quorum, 1, f"QUORUM {command} id=3 forward=false")).pairs["voters"] == [1, 2, 3]


@pytest.mark.usefixtures("autojump_clock")
@pytest.mark.parametrize("forward", ["true", "false"])
@pytest.mark.parametrize("command", ["REPLACE", "ENSURE"])
async def test_a_new_leader_after_the_removal_is_asked_by_the_node_or_by_the_client(command, forward, monkeypatch):
    add_voter = voter_replacement.add_voter

    async def hand_over_and_add(node, request):
        monkeypatch.setattr(voter_replacement, "add_voter", add_voter)
        await quorum.servers[1].service.submit(parse("QUORUM TRANSFER to=2"))
        return await add_voter(node, request)

    async with three_voters() as quorum:
        await lose_disk(quorum)
        monkeypatch.setattr(voter_replacement, "add_voter", hand_over_and_add)
        line = f"QUORUM {command} id=3 request=r forward={forward}"
        began = trio.current_time()
        if forward == "false":
            refusal = await refused(quorum, 1, line)
            assert (refusal.code, refusal.retry, refusal.maybe) == ("NOT_LEADER", True, True)
        assert (await ok(quorum, 1 if forward == "true" else 2, line)).pairs["voters"] == [1, 2, 3]
        assert trio.current_time() - began < 3


@pytest.mark.usefixtures("autojump_clock")
@pytest.mark.parametrize("command", ["REPLACE", "ENSURE"])
async def test_an_addition_that_a_failover_has_lost_is_repeated(command, monkeypatch):
    add_voter = voter_replacement.add_voter

    async def lose_once(_node, _request):
        monkeypatch.setattr(voter_replacement, "add_voter", add_voter)
        return not_leader_any_more(2)

    async with three_voters() as quorum:
        await lose_disk(quorum)
        monkeypatch.setattr(voter_replacement, "add_voter", lose_once)
        assert (await ok(quorum, 1, f"QUORUM {command} id=3")).pairs["voters"] == [1, 2, 3]


@pytest.mark.usefixtures("autojump_clock")
async def test_a_replacement_with_a_short_timeout_is_not_cut_off_by_the_nodes_own_answer():
    """That answer is NO_LEADER with `applied=no`, whatever the command has done."""
    async with three_voters() as quorum:
        quorum.kill(1)
        quorum.kill(3)
        await quorum.run_until(lambda: quorum.node(2).driver.leader_id is None)
        assert (await refused(quorum, 2, "QUORUM REPLACE id=3 timeout=100")).maybe


def lose_next_answer(monkeypatch, then=lambda: None):
    """The next write is committed, but the node that has asked for it does not learn that."""
    write = Leadership.write

    async def lose_answer(self, request):
        monkeypatch.setattr(Leadership, "write", write)
        await write(self, request)
        then()
        return timed_out(maybe=True, message="the leader was lost before it answered")

    monkeypatch.setattr(Leadership, "write", lose_answer)


@pytest.mark.usefixtures("autojump_clock")
async def test_ensure_does_not_deny_a_change_whose_answer_was_lost(monkeypatch):
    async with three_voters() as quorum:
        lose_next_answer(monkeypatch)
        pairs = (await ok(quorum, 1, "QUORUM ENSURE id=3 votes=false")).pairs
        assert (pairs["voters"], pairs["changed"]) == ([1, 2], True)


@pytest.mark.usefixtures("autojump_clock")
async def test_ensure_does_not_deny_such_a_change_if_it_then_finds_no_leader(monkeypatch):
    async with three_voters() as quorum:
        lose_next_answer(monkeypatch, then=lambda: quorum.kill(1))
        write = Leadership.write

        async def wait_for_the_loss(self, request):
            result = await write(self, request)
            await until(lambda: self.leader_id is None)
            return result

        monkeypatch.setattr(Leadership, "write", wait_for_the_loss)
        refusal = await refused(quorum, 2, "QUORUM ENSURE id=3 votes=false")
        assert (refusal.code, refusal.maybe) == ("NO_LEADER", True)


@pytest.mark.usefixtures("autojump_clock")
async def test_replace_does_not_deny_a_removal_whose_answer_was_lost(monkeypatch):
    write = Leadership.write

    def refuse(_state, _node):
        raise errors.conflict("a broker has just taken the id")

    async def lose_answer_of_removal(self, request):
        result = await write(self, request)
        if not isinstance(request.command, RemoveVoter):
            return result
        monkeypatch.setattr(voters, "_check_id", refuse)
        return timed_out(maybe=True, message="the leader was lost before it answered")

    async with three_voters() as quorum:
        await lose_disk(quorum)
        monkeypatch.setattr(Leadership, "write", lose_answer_of_removal)
        refusal = await refused(quorum, 1, "QUORUM REPLACE id=3")
        assert quorum.node(1).driver.core.voter_ids == (1, 2)
        assert (refusal.code, refusal.maybe) == ("CONFLICT", True)


def test_a_small_command_whose_records_are_lost_says_that_nothing_was_applied(monkeypatch):
    monkeypatch.setattr(request_groups, "NEVER_SPLIT_RECORDS", 4)
    cluster = Cluster()
    old = cluster.elect()
    old.write("BROKER REGISTER 1 host=h port=1 alive=true", "TOPIC CREATE t partitions=0")
    cluster.settle()
    asking = old.write("BROKER FENCE 1", timeout=60)
    cluster.mail.clear()
    old.is_up = False  # It is suspended.
    cluster.elect()
    cluster.run(1)
    old.is_up = True
    cluster.run(3)
    assert asking.text.startswith("ERR NOT_LEADER")
    assert "applied=no" in asking.text


@pytest.mark.parametrize(
    "line",
    ["PARTITION ELECT", "BROKER DEMOTE 2", "BROKER FENCE 2", "BROKER UNREGISTER 2", "BROKER HEARTBEAT 2 fence=true"],
)
def test_a_command_of_which_a_failover_keeps_only_the_first_part_does_not_say_that_nothing_was_applied(
    line, monkeypatch
):
    cluster = Cluster()
    old = cluster.elect()
    old.write(*(f"BROKER REGISTER {n} host=h port={n} alive=true session=600000" for n in (1, 2)))
    cluster.settle()
    for setup in ("TOPIC CREATE t partitions=20 replication=2", "BROKER DEMOTE 1", "BROKER PROMOTE 1"):
        reply = old.write(setup)
        cluster.settle()
        assert reply.text.startswith("OK")
    before = {row.key: row.partition_epoch for row in old.driver.loader.image.partitions.rows()}

    # Each part is a batch of its own, and the followers get only the first one.
    monkeypatch.setattr(record_writer, "RECORDS_MAX", 4)
    monkeypatch.setattr(request_groups, "NEVER_SPLIT_RECORDS", 4)
    first_part_end = old.driver.core.log_end_offset + 4
    send = type(old).send

    def send_first_part(node, to, message, correlation):
        if node is old and isinstance(message, FetchResponse):
            kept = [batch for batch in message.records if batch.base_offset < first_part_end]
            if message.records and not kept:
                return
            message = replace(message, records=tuple(kept))
        send(node, to, message, correlation)

    with monkeypatch.context() as patch:
        patch.setattr(type(old), "send", send_first_part)
        asking = old.write(line, timeout=60)
        cluster.run(0.1)
    old.is_up = False  # It is suspended.
    new = cluster.elect()
    cluster.run(1)
    old.is_up = True
    cluster.run(3)

    changed = [row for row in new.driver.loader.image.partitions.rows() if row.partition_epoch != before[row.key]]
    assert 0 < len(changed) <= 4
    assert asking.text.startswith("ERR NOT_LEADER")
    assert "applied=maybe" in asking.text


@pytest.mark.usefixtures("autojump_clock")
async def test_a_kafka_request_whose_later_items_meet_no_leader_is_sent_to_the_next_controller(monkeypatch):
    """Kafka's protocol has no `applied=`. As with Kafka's controllers, NOT_CONTROLLER does not say what was applied."""
    monkeypatch.setattr(partitions, "ELECTIONS_TOGETHER", 1)
    async with running(1) as nodes:
        service = nodes.servers[1].service
        lines = [f"BROKER REGISTER {n} host=h port={n} alive=true" for n in (7, 8)] + ["TOPIC CREATE t partitions=0"]
        await service.submit_all([parse(line) for line in lines + ["PARTITION CREATE t replicas=[7,8] leader=8"] * 2])
        submit = service.submit_all

        async def resign_after_the_first(requests, _has_given_up):
            return [*await submit(requests[:1]), NotLeaderError(None)]

        monkeypatch.setattr(service, "submit_all", resign_after_the_first)
        client = await nodes.servers[1].connect()
        request = topics.ElectLeadersRequest(topic_partitions=(topics.ElectLeadersTopicPartitions("t", (0, 1)),))
        response = await client.ask(apis.ELECT_LEADERS, 2, request)
        assert sorted(row.leader for row in service.image.partitions.rows()) == [7, 8]
        assert error_codes(response) == {ErrorCode.NOT_CONTROLLER}
