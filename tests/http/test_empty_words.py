"""A variable that is not set, in the path or the query of a deletion, deletes nothing."""

import pytest

pytestmark = [pytest.mark.processes, pytest.mark.slow]
TOPIC = "with-empty-words"
PATHS = (
    "/v1/topics/",
    f"/v1/topics/{TOPIC}/partitions/",
    "/v1/topics//partitions/0",
    f"/v1/topics/{TOPIC}/partitions/0/replicas/",
    f"/v1/topics/{TOPIC}/partitions//replicas/7701",
    f"/v1/topics/{TOPIC}?check=",
    f"/v1/topics/{TOPIC}?if-offset=",
    f"/v1/partitions?topic={TOPIC}&partitionId=",
    "/v1/partitions?topic=&partitionId=0",
    "/v1/brokers/",
    "/v1/producers/",
)


def test_a_deletion_with_an_empty_word_is_refused(nodes):
    node = nodes.leader()
    broker = "BROKER REGISTER 7701 host=h port=7701 alive=true session=3600000"
    assert [reply["_"] for reply in node.lines(broker, f"TOPIC CREATE {TOPIC} assignment=[[7701]]")] == ["ok", "ok"]
    try:
        statuses = {path: node.ask("DELETE", path).status for path in PATHS}
        assert {path: status for path, status in statuses.items() if status not in (400, 404, 405)} == {}
        assert node.get(f"/v1/topics/{TOPIC}/partitions/0").status == 200
    finally:
        node.lines(f"TOPIC DELETE {TOPIC}", "BROKER UNREGISTER 7701")
