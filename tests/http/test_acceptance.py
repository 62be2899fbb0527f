"""The answers of the HTTP API, asked of three running nodes."""

import itertools
import json
import socket
import sys
import time
from collections.abc import Iterator
from datetime import datetime
from email.utils import formatdate
from typing import Any

import pytest

from tests.http.nodes import START_S, Nodes, until

pytestmark = pytest.mark.processes

_serial = itertools.count(100)


@pytest.fixture
def broker(nodes: Nodes) -> Iterator[int]:
    """A broker for one test alone. Its session lasts longer than the test."""
    broker_id = next(_serial)
    body = {"brokerId": broker_id, "brokerHost": "b", "brokerPort": 9092, "sessionMs": 600_000}
    assert nodes[0].post("/v1/brokers", body).status == 201
    yield broker_id
    nodes[0].ask("DELETE", f"/v1/brokers/{broker_id}")


@pytest.fixture
def topic(nodes: Nodes) -> str:
    """A topic for one test alone, without partitions."""
    name = f"topic-{next(_serial)}"
    assert nodes[0].post("/v1/topics", {"name": name}).status == 201
    return name


# --- what holds for all routes


@pytest.mark.slow
def test_uuids_and_times_are_identical_on_all_replicas(nodes: Nodes, broker: int, topic: str) -> None:
    nodes[1].post(f"/v1/topics/{topic}/partitions", {"replicas": [broker]})
    for path in (f"/v1/brokers/{broker}", f"/v1/topics/{topic}", "/v1/partitions"):
        answers = [node.get(path).body for node in nodes.all]
        assert answers[0] == answers[1] == answers[2]
        first = answers[0][0] if isinstance(answers[0], list) else answers[0]
        assert abs(time.time() - _seconds(first["timestamp"])) < 600


def _seconds(text: str) -> float:
    return datetime.fromisoformat(text).timestamp()


def test_errors_have_their_status_and_code(nodes: Nodes, broker: int, topic: str) -> None:
    node = nodes[2]
    assert node.post(f"/v1/topics/{topic}/partitions", {"partitionId": 0, "replicas": [broker]}).status == 201
    for method, path, body, status, code in (
        ("POST", "/v1/topics", {"name": topic}, 409, "TOPIC_EXISTS"),
        ("POST", "/v1/topics", {}, 400, "BAD_ARGUMENT"),
        ("POST", "/v1/topics", {"name": "no blanks"}, 400, "INVALID_TOPIC"),
        ("POST", "/v1/topics", {"name": 7}, 400, "BAD_ARGUMENT"),
        ("POST", "/v1/topics", {"name": "x", "partitons": 3}, 400, "BAD_ARGUMENT"),
        ("POST", "/v1/topics", {"name": "x", "colour": "red"}, 400, "BAD_ARGUMENT"),
        ("GET", "/v1/brokers?activ=true", None, 400, "BAD_ARGUMENT"),
        ("POST", "/v1/topics", b"{", 400, "BAD_SYNTAX"),
        ("POST", "/v1/topics", b"[]", 400, "BAD_SYNTAX"),
        ("POST", "/v1/topics?colour=red", {"name": "x"}, 400, "BAD_ARGUMENT"),
        ("POST", "/v1/topics", {"name": "x=1 partitions=3"}, 400, "INVALID_TOPIC"),
        ("GET", "/v1/topics/nosuch", None, 404, "UNKNOWN_TOPIC"),
        ("GET", "/v1/brokers/4711", None, 404, "UNKNOWN_BROKER"),
        ("GET", "/v1/brokers/nosuch", None, 404, "UNKNOWN_BROKER"),
        ("GET", f"/v1/topics/{topic}/partitions/1", None, 404, "UNKNOWN_TOPIC_OR_PARTITION"),
        ("GET", "/v1/producers/4711", None, 404, "UNKNOWN_PRODUCER_ID"),
        ("POST", f"/v1/topics/{topic}/partitions", {"partitionId": 0}, 409, "CONFLICT"),
        ("POST", f"/v1/topics/{topic}/partitions", {"partitionId": 7}, 400, "INVALID_PARTITIONS"),
        ("POST", "/v1/brokers", {"brokerId": broker, "brokerHost": "h"}, 409, "DUPLICATE_BROKER"),
        ("POST", "/v1/brokers", {"brokerId": 1, "brokerHost": "h", "brokerPort": "many"}, 400, "BAD_ARGUMENT"),
        ("POST", "/v1/brokers", {"brokerId": "x", "brokerHost": "h"}, 400, "BAD_ARGUMENT"),
        ("POST", "/v1/metadata/broker", {"brokerId": 4711}, 404, "UNKNOWN_BROKER"),
        ("POST", "/v1/metadata/broker", {}, 400, "BAD_ARGUMENT"),
        ("GET", "/v1/metadata/client?timestamp=soon", None, 400, "BAD_ARGUMENT"),
        ("DELETE", f"/v1/brokers/{broker}/changes", None, 405, "METHOD_NOT_ALLOWED"),
        ("PUT", "/v1/topics", {}, 405, "METHOD_NOT_ALLOWED"),
        ("GET", "/nowhere", None, 404, "NOT_FOUND"),
        ("GET", "/v1/topics/", None, 404, "NOT_FOUND"),
        ("GET", "/v1/watch?since=999999999", None, 400, "BAD_ARGUMENT"),
        ("GET", "/v1/watch?since=--5", None, 400, "BAD_ARGUMENT"),
    ):
        answer = node.ask(method, path, body)
        assert (answer.status, answer.body["code"]) == (status, code), (method, path, answer)
        assert answer.headers["content-type"] == "application/problem+json"
        assert answer.body["status"] == status
        assert answer.body["applied"] == "no"


def test_options_of_the_command_are_query_parameters(nodes: Nodes, broker: int) -> None:
    """Both the options of all commands and those of the command that the route runs."""
    name = f"options-{next(_serial)}"
    made = nodes[1].post("/v1/topics?config.retention.ms=60000&by=alice&reason=a%20test", {"name": name})
    assert made.status == 201
    found = nodes[2].lines(f"CONFIG GET topic/{name}", f"BLAME topic/{name}")
    assert found[0]["value"] == "60000"
    assert "alice" in str(found[-2:])
    assert [one["fields"]["name"] for one in nodes[0].get(f"/v1/topics?match={name[:-1]}*&limit=1").body] == [name]
    incarnation = "AAAAAAAAAAAAAAAAAAAAAQ"
    body = {"brokerId": next(_serial), "brokerHost": "h"}
    assert nodes[1].post(f"/v1/brokers?incarnation={incarnation}", body).fields["internalUUID"] == incarnation
    nodes[0].post(f"/v1/topics/{name}/partitions", {"replicas": [broker]})
    for query, count in ((f"broker={broker}", 1), (f"broker={body['brokerId']}", 0), ("leaderless=true", 0)):
        assert len(nodes[1].get(f"/v1/partitions?topic={name}&{query}").body) == count
    for method, path in (
        ("POST", "/v1/topics?partitions=3"),
        ("POST", "/v1/brokers?rack=r"),
        ("GET", "/v1/brokers?full=false"),
        ("GET", f"/v1/topics?name={name}&match=*"),
        ("GET", f"/v1/topics/{name}/partitions/0?limit=1"),
    ):
        answer = nodes[0].ask(method, path, {**body, "name": "never"} if method == "POST" else None)
        assert (answer.status, answer.body["code"]) == (400, "BAD_ARGUMENT"), path


def test_a_follower_names_the_leader_if_it_may_not_forward(nodes: Nodes) -> None:
    leader = nodes.leader()
    follower = next(node for node in nodes.all if node is not leader)
    answer = follower.post("/v1/topics?forward=false", {"name": "elsewhere"})
    assert (answer.status, answer.body["code"]) == (421, "NOT_LEADER")
    assert answer.body["leader"] == leader.config.node.id
    assert leader.get("/v1/topics/elsewhere").status == 404


def test_a_repeated_request_is_applied_once(nodes: Nodes) -> None:
    name = f"once-{next(_serial)}"
    first = nodes[0].post(f"/v1/topics?request={name}", {"name": name})
    again = nodes[1].post(f"/v1/topics?request={name}", {"name": name})
    assert first.status == again.status == 201
    assert first.body == again.body
    other = nodes[2].post(f"/v1/topics?request={name}", {"name": f"{name}-b"})
    assert (other.status, other.body["code"]) == (409, "CONFLICT")


def test_a_check_writes_nothing(nodes: Nodes) -> None:
    answer = nodes[0].post("/v1/topics?check=true", {"name": "never"})
    assert answer.status == 200
    assert answer.body["records"][0]["kind"] == "TopicRecord"
    assert nodes[0].get("/v1/topics/never").status == 404


# --- brokers


def test_a_broker_registers_again_after_unregistering(nodes: Nodes) -> None:
    broker_id = next(_serial)
    body = {"brokerId": broker_id, "brokerHost": "h", "brokerPort": "9092", "securityProtocol": "Telnet"}
    first = nodes[0].post("/v1/brokers", body)
    assert first.status == 201
    assert first.fields["brokerStatus"] == "ALIVE"
    assert (first.fields["brokerPort"], first.fields["securityProtocol"], first.fields["epoch"]) == (
        "9092",
        "Telnet",
        0,
    )
    gone = nodes[1].ask("DELETE", f"/v1/brokers/{first.fields['internalUUID']}")
    assert gone.body["internalUUID"] == first.fields["internalUUID"]
    assert nodes[2].get(f"/v1/brokers/{broker_id}").fields["brokerStatus"] == "CLOSED"
    active = nodes[2].get("/v1/brokers?active=true").body
    assert broker_id not in [one["fields"]["brokerId"] for one in active]
    again = nodes[2].post("/v1/brokers", body)
    assert again.status == 201
    assert (again.fields["epoch"], again.fields["brokerStatus"]) == (1, "ALIVE")
    assert again.fields["internalUUID"] != first.fields["internalUUID"]


@pytest.mark.slow
def test_a_broker_is_fenced_when_its_session_ends_and_alive_after_a_fetch(nodes: Nodes) -> None:
    broker_id = next(_serial)
    body = {"brokerId": broker_id, "brokerHost": "h", "sessionMs": 1000}
    made = nodes[0].post("/v1/brokers", body)

    def status() -> str:
        return str(nodes[1].get(f"/v1/brokers/{broker_id}").fields["brokerStatus"])

    until(lambda: status() == "FENCED")
    behind = nodes[1].post("/v1/metadata/broker", {"brokerId": broker_id, "offset": 0})
    assert behind.status == 200
    assert status() == "FENCED"  # the offset is below its own registration
    assert nodes[1].post("/v1/metadata/broker", {"brokerId": made.fields["internalUUID"]}).status == 200
    until(lambda: nodes[1].post("/v1/metadata/broker", {"brokerId": broker_id}) and status() == "ALIVE")
    assert nodes[1].get(f"/v1/brokers/{broker_id}").fields["epoch"] == 0


def test_changes_of_a_broker_are_counted_and_listed(nodes: Nodes, broker: int) -> None:
    for port in ("9093", "9094"):
        answer = nodes[1].ask("PATCH", f"/v1/brokers/{broker}", {"brokerPort": port})
        assert (answer.status, answer.fields["brokerPort"]) == (200, port)
    found = nodes[2].get(f"/v1/brokers/{broker}/changes").body
    assert [(one["fields"]["brokerPort"], one["fields"]["epoch"]) for one in found] == [("9093", 1), ("9094", 2)]
    assert {one["name"] for one in found} == {"RegistrationChangeBrokerRecord"}
    fenced = nodes[0].ask("PATCH", f"/v1/brokers/{broker}", {"brokerStatus": "FENCED"})
    assert fenced.fields["brokerStatus"] == "FENCED"
    assert (
        nodes[0].ask("PATCH", f"/v1/brokers/{broker}", {"brokerStatus": "UNFENCED"}).fields["brokerStatus"] == "ALIVE"
    )


# --- topics and partitions


def test_two_topics_each_have_a_partition_0(nodes: Nodes, broker: int) -> None:
    names = [f"two-{next(_serial)}" for _ in range(2)]
    uuids = [nodes[0].post("/v1/topics", {"name": name}).fields["topicUUID"] for name in names]
    for uuid in uuids:
        body = {"partitionId": 0, "topicUUID": uuid, "replicas": [broker]}
        assert nodes[1].post("/v1/partitions", body).status == 201
    for name, uuid in zip(names, uuids, strict=True):
        found = nodes[2].get(f"/v1/topics/{name}/partitions/0").fields
        assert (found["topicUUID"], found["partitionId"]) == (uuid, 0)


def test_a_new_partition_has_the_given_isr_and_leader(nodes: Nodes, broker: int, topic: str) -> None:
    uuid = nodes[0].get(f"/v1/brokers/{broker}").fields["internalUUID"]
    made = nodes[0].post(f"/v1/topics/{topic}/partitions", {"replicas": [broker], "leader": uuid, "ISR": [broker]})
    assert made.status == 201
    assert (made.fields["leader"], made.fields["ISR"], made.fields["partitionEpoch"]) == (uuid, [broker], 0)
    wrong = nodes[0].post(f"/v1/topics/{topic}/partitions", {"replicas": [broker], "ISR": [999]})
    assert wrong.status == 400


def test_a_deleted_partition_can_be_created_again(nodes: Nodes, broker: int, topic: str) -> None:
    path = f"/v1/topics/{topic}/partitions"
    for _ in range(2):
        assert nodes[0].post(path, {"replicas": [broker]}).status == 201
    since = nodes[0].get("/v1/metadata/client").body["offset"]
    assert nodes[0].ask("DELETE", f"{path}/0").status == 200
    assert nodes[1].get(f"{path}/0").status == 404
    assert [one["fields"]["partitionId"] for one in nodes[1].get(path).body] == [1]
    deleted = nodes[2].get(f"/v1/metadata/client?offset={since}").body["deleted"]["PartitionRecord"]
    assert [one["fields"]["partitionId"] for one in deleted] == [0]
    assert nodes[2].post(path, {"partitionId": 0, "replicas": [broker]}).status == 201
    assert nodes[1].get(f"{path}/0").status == 200


def test_replicas_are_added_and_removed(nodes: Nodes, broker: int, topic: str) -> None:
    other = next(_serial)
    nodes[0].post("/v1/brokers", {"brokerId": other, "brokerHost": "h", "sessionMs": 600_000})
    path = f"/v1/topics/{topic}/partitions"
    epoch = nodes[0].post(path, {"replicas": [broker]}).fields["partitionEpoch"]
    added = nodes[1].ask("PUT", f"{path}/0/replicas/{other}")
    assert added.status == 200
    assert (added.fields["replicas"], added.fields["addingReplicas"]) == ([broker, other], [other])
    assert (added.fields["ISR"], added.fields["partitionEpoch"]) == ([broker], epoch + 1)
    assert nodes[1].ask("PUT", f"{path}/0/replicas/{other}").fields["partitionEpoch"] == epoch + 1
    removed = nodes[2].ask("DELETE", f"{path}/0/replicas/{other}")
    assert (removed.fields["replicas"], removed.fields["partitionEpoch"]) == ([broker], epoch + 2)
    assert nodes[2].ask("DELETE", f"{path}/0/replicas/{other}").status == 404
    assert nodes[2].ask("PUT", f"{path}/0/replicas/4711").status == 404
    assert nodes[2].ask("DELETE", f"{path}/0/replicas/{broker}").status == 400  # it is the last one


def test_producers_are_registered_once(nodes: Nodes, broker: int) -> None:
    uuid = nodes[0].get(f"/v1/brokers/{broker}").fields["internalUUID"]
    given = next(_serial) + 10**12
    made = nodes[0].post("/v1/producers", {"brokerId": str(broker), "brokerEpoch": 0, "producerId": given})
    assert made.status == 201
    assert (made.fields["brokerId"], made.fields["producerId"]) == (uuid, given)
    again = nodes[1].post("/v1/producers", {"brokerId": uuid, "producerId": given})
    assert again.status == 409
    block = nodes[1].post("/v1/producers", {"brokerId": uuid}).fields["producerId"]
    assert block > given
    assert nodes[1].post("/v1/producers", {"brokerId": uuid, "brokerEpoch": 9999}).status == 409
    assert nodes[2].get(f"/v1/producers/{given}").fields == made.fields
    assert given in [one["fields"]["producerId"] for one in nodes[2].get("/v1/producers").body]
    assert nodes[2].ask("DELETE", f"/v1/producers/{given}").status == 200
    assert nodes[2].get(f"/v1/producers/{given}").status == 404


# --- MetadataFetch


def test_a_diff_is_empty_when_nothing_is_new(nodes: Nodes) -> None:
    def look() -> bool:
        offset = nodes[0].get("/v1/metadata/client").body["offset"]
        again = nodes[1].get(f"/v1/metadata/client?offset={offset}").body
        return bool(again == {"kind": "diff", "offset": again["offset"], "upserted": {}, "deleted": {}})

    until(look)  # the sessions of other tests' brokers may end in between


def test_deletes_appear_in_diffs(nodes: Nodes, broker: int, topic: str) -> None:
    since = nodes[0].get("/v1/metadata/client").body["offset"]
    nodes[0].ask("DELETE", f"/v1/topics/{topic}")
    nodes[0].ask("DELETE", f"/v1/brokers/{broker}")
    found = nodes[1].get(f"/v1/metadata/client?offset={since}").body
    assert found["kind"] == "diff"
    assert topic in [one["fields"]["name"] for one in found["deleted"]["TopicRecord"]]
    assert broker in [one["fields"]["brokerId"] for one in found["deleted"]["RegisterBrokerRecord"]]
    assert "TopicRecord" not in found["upserted"] or topic not in str(found["upserted"]["TopicRecord"])


def test_a_client_fetches_partitions_but_no_producers(nodes: Nodes, broker: int, topic: str) -> None:
    since = nodes[0].get("/v1/metadata/client").body["offset"]
    nodes[0].post(f"/v1/topics/{topic}/partitions", {"replicas": [broker]})
    nodes[0].post("/v1/producers", {"brokerId": broker})
    view = nodes[2].get(f"/v1/metadata/client?offset={since}").body["upserted"]
    assert [one["fields"]["topicName"] for one in view["PartitionRecord"]] == [topic]
    assert "ProducerIdsRecord" not in view
    whole = nodes[2].post("/v1/metadata/broker", {"brokerId": broker, "offset": since}).body["upserted"]
    assert "ProducerIdsRecord" in whole


def test_two_pollers_do_not_disturb_each_other(nodes: Nodes) -> None:
    since = nodes[0].get("/v1/metadata/client").body["offset"]
    name = f"polled-{next(_serial)}"
    assert nodes[0].post("/v1/topics", {"name": name}).status == 201

    def poll_twice() -> tuple[Any, Any] | None:
        """Two polls with no write between them. The sessions of other tests' brokers may end at any time."""
        first, second = (nodes[0].get(f"/v1/metadata/client?offset={since}").body for _ in range(2))
        return (first, second) if first["offset"] == second["offset"] else None

    first, second = until(poll_twice)
    assert name in str(first["upserted"])
    assert second == first


def test_a_time_can_be_sent_instead_of_an_offset(nodes: Nodes, topic: str) -> None:
    made = nodes[0].get(f"/v1/topics/{topic}").body
    for moment in (made["timestamp"], str(_seconds(made["timestamp"])), made["timestamp"].replace("Z", "+00:00")):
        for key in ("timestamp", "offset"):
            found = nodes[1].get(f"/v1/metadata/client?{key}={moment.replace('+', '%2B')}").body
            if key == "offset" and moment.isdigit():
                continue
            assert found["kind"] == "diff", (moment, found)
            assert topic in [one["fields"]["name"] for one in found["upserted"]["TopicRecord"]]
    date = formatdate(time.time(), usegmt=True).replace(" ", "%20")
    assert nodes[1].get(f"/v1/metadata/client?timestamp={date}").status == 200


def test_an_old_time_and_an_offset_past_the_end_return_the_whole_state(nodes: Nodes, topic: str) -> None:
    old = nodes[0].get(f"/v1/metadata/client?timestamp={time.time() - 601}").body
    assert (old["kind"], old["reason"]) == ("snapshot", "old")
    assert topic in [one["fields"]["name"] for one in old["state"]["TopicRecord"]]
    fresh = nodes[0].get(f"/v1/metadata/client?timestamp={time.time() - 300}").body
    assert fresh["kind"] == "diff"
    ahead = nodes[0].get("/v1/metadata/client?offset=99999999").body
    assert (ahead["kind"], ahead["reason"]) == ("snapshot", "ahead")


def test_timestamps_in_requests_are_ignored(nodes: Nodes) -> None:
    broker_id, name = next(_serial), f"clock-{next(_serial)}"
    for shift in (-7200, 7200):
        moment = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + shift))
        fields: dict[str, Any] = {"brokerId": broker_id + 10_000 + shift, "brokerHost": "h"}
        made = nodes[0].post(
            "/v1/brokers",
            {"type": "metadata", "name": "RegisterBrokerRecord", "fields": fields, "timestamp": moment},
        )
        assert made.status == 201
        assert abs(_seconds(made.body["timestamp"]) - time.time()) < 60
        body = {"name": f"{name}{shift}", "timestamp": moment}
        assert abs(_seconds(nodes[0].post("/v1/topics", body).body["timestamp"]) - time.time()) < 60


# --- values


@pytest.mark.parametrize("value", ["a,b;c", 'say "no"', "two\nlines\ttab", "ä🎈\\'{}[]", "x" * 32_767, "=", " ", "@#%"])
def test_values_come_back_as_they_were(nodes: Nodes, value: str) -> None:
    broker_id = next(_serial)
    made = nodes[1].post("/v1/brokers", {"brokerId": broker_id, "brokerHost": "h", "rackId": value})
    assert made.status == 201, made
    for node in nodes.all:
        assert node.get(f"/v1/brokers/{broker_id}").fields["rackId"] == value
    nodes[1].ask("DELETE", f"/v1/brokers/{broker_id}")


@pytest.mark.parametrize("size", [32_768, 1024 * 1024, 3 * 1024 * 1024])
def test_a_value_that_is_too_large_is_refused_and_not_written(nodes: Nodes, size: int) -> None:
    broker_id = next(_serial)
    end = nodes[1].get(f"/v1/brokers/{broker_id}").body
    answer = nodes[1].post("/v1/brokers", {"brokerId": broker_id, "brokerHost": "h", "rackId": "x" * size})
    assert answer.status == (413 if size > 2 * 1024 * 1024 else 400)
    assert "bytes" in answer.body["detail"]
    assert nodes[1].get(f"/v1/brokers/{broker_id}").status == end["status"] == 404


# --- lines and monitoring


def test_lines_are_answered_in_order(nodes: Nodes) -> None:
    found = nodes[1].lines("PING", "@a STATUS", "# nothing", "", "nonsense", "TOPIC LIST limit=1", "HELP PING", "QUIT")
    assert [(one["_"], one.get("tag")) for one in found if one["_"] in ("ok", "err")] == [
        ("ok", None),
        ("ok", "a"),
        ("err", None),
        ("ok", None),
        ("ok", None),
        ("err", None),
    ]
    too_many = nodes[1].ask("POST", "/v1/lines", b"PING\n" * 2000)
    assert too_many.status == 413


def test_bodies_may_begin_with_a_byte_order_mark(nodes: Nodes) -> None:
    """Notepad and PowerShell write one, and it was refused as bad syntax."""
    for encoding in ("utf-8-sig", "utf-16"):
        name = f"marked-{next(_serial)}"
        assert nodes[0].ask("POST", "/v1/topics", json.dumps({"name": name}).encode(encoding)).status == 201
        answer = nodes[0].ask("POST", "/v1/lines", f"TOPIC LIST match={name}\n".encode(encoding))
        assert [json.loads(line)["_"] for line in answer.body.splitlines()] == ["topic", "ok"]


def test_features_are_refused_with_kafkas_error(nodes: Nodes) -> None:
    lower, higher, listed = (
        "FEATURE SET metadata.version=20 downgrade=safe check=true",
        "FEATURE SET metadata.version=99",
        "FEATURE LIST",
    )
    found = nodes[1].lines(lower, higher, listed)
    assert found[0]["fields"] == {"name": "metadata.version", "featureLevel": 20}
    assert [(one["_"], one.get("code"), one.get("kafka")) for one in found[1:3]] == [
        ("ok", None, None),
        ("err", "INVALID_UPDATE_VERSION", 95),
    ]
    assert {row["name"]: row["level"] for row in found if row["_"] == "feature"}["metadata.version"] == 21


def test_each_node_answers_monitors(nodes: Nodes) -> None:
    leader = nodes.leader()
    for node in nodes.all:
        assert node.get("/livez").status == 200
        # A node that paused for a second may not be ready yet.
        ready = until(lambda node=node: (found := node.get("/readyz?verbose")).status == 200 and found)
        assert ready.body.splitlines()[-1] == "ok"
        status = node.get("/status").body
        assert status["leader"] == leader.config.node.id
        assert len(status["quorum"]["replicas"]) == 3
    text = until(lambda: "yakt_ready 1.0" in (found := leader.get("/metrics").body) and found)
    for name in (
        "yakt_quorum_leader_id", "yakt_quorum_epoch", 'yakt_quorum_role{role="leader"} 1.0',
        "yakt_quorum_elections_total",
        'yakt_quorum_voter_lag_records{voter="2"}', "yakt_log_start_offset", "yakt_log_end_offset",
        "yakt_high_watermark_offset", "yakt_applied_offset", "yakt_commit_seconds_bucket", "yakt_fsync_seconds_sum",
        "yakt_ready 1.0", 'yakt_brokers{state="unfenced"}', "yakt_topics", "yakt_partitions ",
        "yakt_partitions_leaderless", "yakt_partitions_under_replicated", 'yakt_connections{listener="http"}',
        "yakt_requests_total{", 'yakt_connections{listener="line"}', 'yakt_connections{listener="kafka"}',
        "python_info",
    ):  # fmt: skip
        assert name in text, name
    assert ("process_resident_memory_bytes" in text) == (sys.platform == "linux"), "that metric comes from /proc"
    docs = leader.get("/docs")
    assert "openapi.json" in docs.body


def test_a_page_of_another_origin_writes_nothing(nodes: Nodes) -> None:
    headers = {"Origin": "http://evil.example", "Content-Type": "text/plain"}
    assert nodes[0].ask("POST", "/v1/topics", {"name": "evil"}, headers=headers).status == 403
    assert nodes[0].ask("POST", "/v1/lines", b"TOPIC CREATE evil\n", headers=headers).status == 403
    assert nodes[0].get("/v1/topics/evil").status == 404


def test_a_page_whose_name_points_to_the_node_neither_reads_nor_writes(nodes: Nodes) -> None:
    """DNS rebinding: http://evil.example was loaded from another server, and its name now points to this node."""
    host = f"evil.example:{nodes[0].port}"
    headers = {"Host": host, "Origin": f"http://{host}"}
    refused = nodes[0].ask("POST", "/v1/lines", b"TOPIC CREATE evil\n", headers=headers)
    assert (refused.status, refused.body["code"], refused.body["host"]) == (403, "FORBIDDEN", host)
    assert "`names` in the [http]" in refused.body["detail"]
    for path in ("/", "/v1/topics", "/v1/watch", "/status"):
        assert nodes[0].get(path, headers={"Host": host}).status == 403
    until(lambda: nodes[0].get("/readyz", headers={"Host": host}).status == 200)
    assert nodes[0].get("/status", headers={"Host": f"localhost:{nodes[0].port}"}).status == 200


def test_a_kafka_broker_that_connects_to_the_http_port_gets_no_answer(nodes: Nodes) -> None:
    """It would read the first bytes of an HTTP response as a size, and allocate a gigabyte."""
    node = nodes[0]
    with socket.create_connection(("127.0.0.1", node.port), timeout=START_S) as broker:
        broker.sendall(bytes.fromhex("0000000a 0012 0003 00000001 ffff"))
        assert broker.recv(100) == b""
    until(lambda: any("the port for Kafka is in the table [kafka]" in line for line in node.log))
    assert node.get("/livez").status == 200
