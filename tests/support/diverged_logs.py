"""Makes the logs of offline partitions diverge, on simulated or real brokers, and follows EXPLAIN's advice.

Broker 11 leads first, and takes records that nobody copies. Then 12 leads, and 13 is the last to stop. Only 11 and 12
return. Everything goes through Kafka's protocol, so the controllers can be Kafka's.
"""

import contextlib
import io
import json

from tests.lab.broker.records import encoded
from tests.lab.broker.wire import Wire
from tests.support.polling import eventually
from yakt import cli
from yakt.kafka import apis
from yakt.kafka.messages import replicas, security, topics
from yakt.lab.broker.apis import DELETE_RECORDS, PRODUCE
from yakt.lab.broker.messages import logs
from yakt.metadata.acls import OPERATIONS

AUTHORIZER = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
}
FIRST = [b"first %d" % number for number in range(100)]
SECOND = [b"second %d" % number for number in range(100)]
KEPT = {
    "diverged": (0, FIRST + SECOND),
    "backwards": (0, FIRST + SECOND),
    "trimmed": (190, SECOND[90:]),
    "expired": (200, []),
    "late": (0, SECOND),
    "empty": (0, []),
}
"""For each topic, the start offset and the records that the best election keeps."""


def explain_at(address, topic):
    with contextlib.redirect_stdout(io.StringIO()) as out:
        assert cli.main(["explain", f"{topic}:0", "--bootstrap-server", address, "--json"]) == 0
    return "\n".join(json.loads(line).get("text", "") for line in out.getvalue().splitlines())


def command_for(controllers, text):
    [line] = [line for line in text.splitlines() if line.startswith(f"With {controllers}'s controllers")]
    return line.partition(": ")[2]


def elect_with_yakt(server, text):
    assert cli.main([*command_for("YAKt", text).split()[1:], "--server", server]) == 0


class DivergedLogs:
    """`stop` and `start` take one broker, and need not wait."""

    def __init__(self, addresses, stop, start):
        self.addresses = addresses
        self._stop = stop
        self._start = start

    def create(self):
        self._lead_at_11()
        self._stop(11)
        self._start(12)
        self._start(13)
        self._lead_at_12()
        self._stop(12)
        self._wait(13, live={13}, leader=13)
        self._stop(13)
        self._start(11)
        self._wait(11, live={11}, leader=-1)
        assert "All replicas that have answered are empty" in self.explain("late")
        self._start(12)
        for broker_id in (11, 12):
            self._wait(broker_id, live={11, 12}, leader=-1)

    def _lead_at_11(self):
        assignment = (topics.CreatableReplicaAssignment(0, (11, 12, 13)),)
        configs = (topics.CreatableTopicConfig("retention.ms", "-1"),)
        wanted = tuple(topics.CreatableTopic(name, -1, -1, assignment, configs) for name in KEPT)
        with Wire(self.addresses[11]) as wire:
            wire.ask(apis.CREATE_TOPICS, topics.CreateTopicsRequest(wanted))
            self._wait(11, live={11, 12, 13}, leader=11)
            for name in ("diverged", "backwards", "trimmed", "expired"):
                assert _produce(wire, name, encoded(*FIRST)) == (0, 0)
            self._stop(12)
            self._stop(13)
            self._wait(11, live={11}, leader=11)
            for name in ("diverged", "backwards"):
                assert _produce(wire, name, encoded(*[b"stale"] * 500, times=[1000] * 500), acks=1) == (0, 100)

    def _lead_at_12(self):
        self._wait(12, live={12, 13}, leader=-1)
        with Wire(self.addresses[12]) as wire:
            wire.ask(apis.ELECT_LEADERS, topics.ElectLeadersRequest(election_type=1))
            self._wait(12, live={12, 13}, leader=12)
            for name in KEPT.keys() - {"empty"}:
                time_ms = -5000 if name == "backwards" else 5000
                assert _produce(wire, name, encoded(*SECOND, times=[time_ms] * 100))[0] == 0
            for name in ("trimmed", "expired"):
                topic = logs.DeleteRecordsTopic(name, (logs.DeleteRecordsPartition(0, KEPT[name][0]),))
                wire.ask(DELETE_RECORDS, logs.DeleteRecordsRequest((topic,), 60_000))

    def _wait(self, at, live, leader):
        def holds(metadata):
            found = [one for topic in metadata.topics for one in topic.partitions if one.leader_id == leader]
            are_in_sync = leader == -1 or all(set(one.isr_nodes) == live for one in found)
            return len(found) == len(KEPT) and are_in_sync and {one.node_id for one in metadata.brokers} == live

        with Wire(self.addresses[at]) as wire:
            eventually(lambda: wire.ask(apis.METADATA, replicas.MetadataRequest(None), 12), holds)
            if at == leader:
                eventually(lambda: all(_is_served(wire, name) for name in KEPT))

    def explain(self, topic):
        return explain_at(self.addresses[11], topic)

    def check_permissions(self):
        """With Describe alone, only a timestamp that has gone forwards shows the later epoch."""
        self._allow("DESCRIBE", "DESCRIBE_CONFIGS")
        text = eventually(lambda: self.explain("backwards"), lambda text: text.count("or later") == 2)
        assert "only a lower bound, because the user in --command-config lacks the permission Read" in text
        assert "is the best" not in text
        assert "Broker 12 seems to be the best" in self.explain("diverged")
        self._allow("ALL")
        eventually(lambda: self.explain("backwards"), lambda text: "or later" not in text)

    def _allow(self, *operations):
        topic, literal, allow = 2, 3, 3
        acls = (security.AclCreation(topic, "*", literal, "User:*", "*", OPERATIONS[one], allow) for one in operations)
        with Wire(self.addresses[11]) as wire:
            results = wire.ask(apis.CREATE_ACLS, security.CreateAclsRequest(tuple(acls))).results
        assert not any(result.error_code for result in results)

    def follow_advice(self, elect):
        """`elect` takes EXPLAIN's text. Afterwards, all records that were written with acks=all must be there."""
        advice = {name: self.explain(name) for name in KEPT}
        for name, text in advice.items():
            start_offset, records = KEPT[name]
            print(text)
            assert "What broker 13 has is unknown: it is fenced." in text
            assert ("Epoch and length disagree" in text) == (name in ("diverged", "backwards"))
            if name in ("diverged", "backwards"):
                assert "If broker 12 leads, broker 11 loses its records at offsets 100 to 599." in text
                assert "If broker 11 leads, broker 12 loses its records at offsets 100 to 199." in text
            if name == "empty":
                assert (text.count("has an empty log"), text.count("controllers: ")) == (2, 0)
                continue
            assert "Broker 12 is the best" in text
            elect(text)
            with Wire(self.addresses[12]) as wire:
                eventually(lambda name=name: _is_served(wire, name))
                assert wire.values(name, start_offset)[-len(records) :] == records


def _is_served(wire, topic):
    asked = logs.ListOffsetsTopic(topic, (logs.ListOffsetsPartition(0, -1, -1),))
    response = wire.ask(apis.LIST_OFFSETS, logs.ListOffsetsRequest(-1, 0, (asked,)), 7)
    return response.topics[0].partitions[0].error_code == 0


def _produce(wire, topic, records, acks=-1):
    """Like `Wire.produce`, in a version that Kafka 3.9 has."""
    data = logs.ProduceTopic(topic, partition_data=(logs.ProducePartition(0, records),))
    wire.send(PRODUCE, logs.ProduceRequest(None, acks, 60_000, (data,)), 9)
    return wire.produced()
