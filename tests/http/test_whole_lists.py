"""No route drops a row without a link that leads to it."""

import re
from collections.abc import Iterator
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest

from tests.http.nodes import Answer, Node, open_nodes
from yakt.http.rest import brokers
from yakt.metadata import answers

pytestmark = [pytest.mark.processes, pytest.mark.slow]

PARTITIONS = 2001


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    """A node with one large topic, and four brokers, of which the second is fenced."""
    with open_nodes(tmp_path_factory.mktemp("whole-lists"), 1) as nodes:
        for broker in (11, 12, 13, 14):
            body = {"brokerId": broker, "brokerHost": "localhost", "brokerPort": 9000 + broker, "sessionMs": 3_600_000}
            assert nodes[0].post("/v1/brokers", body).status == 201
        nodes[0].lines("BROKER FENCE 12", f"TOPIC CREATE large partitions={PARTITIONS} replication=1 timeout=60000")
        yield nodes[0]


def bodies_from(first: Answer, node: Node) -> Iterator[Any]:
    """The body of this response, and of each that its links lead to."""
    yield first.body
    if "link" in first.headers:
        [path] = re.findall(r'<(.*)>; rel="next"', first.headers["link"])
        yield from bodies_from(node.get(path), node)


@pytest.mark.parametrize(("query", "sizes"), [("", [PARTITIONS]), ("?limit=1500", [1500, 501])])
def test_a_topic_has_all_its_partitions_or_a_link_to_the_rest(node: Node, query: str, sizes: list[int]) -> None:
    for first in (node.get(f"/v1/topics/large{query}"), node.post(f"/get_topic_by_name{query}", {"name": "large"})):
        pages = [body["partitions"] for body in bodies_from(first, node)]
        assert [len(page) for page in pages] == sizes
        assert [one["fields"]["partitionId"] for page in pages for one in page] == list(range(PARTITIONS))


def test_the_link_of_the_active_brokers_keeps_its_filter(node: Node) -> None:
    pages = bodies_from(node.get("/get_active_brokers?limit=1"), node)
    assert [one["fields"]["brokerId"] for page in pages for one in page] == [11, 13, 14]


async def test_a_change_of_a_broker_is_listed_after_any_number_of_fencings(monkeypatch: pytest.MonkeyPatch) -> None:
    def row(changes: int) -> answers.Row:
        pairs = {"uuid": "u", "host": "h", "port": 1, "protocol": "PLAINTEXT", "rack": None, "status": "ALIVE"}
        return answers.Row("broker", {**pairs, "id": 1, "epoch": 1, "changes": changes, "offset": 1, "time": 1})

    pages = [answers.Answer({"next": "2"}, [row(0), row(1)]), answers.Answer({}, [row(1)] * 10_000)]
    monkeypatch.setattr(brokers, "find_broker", AsyncMock(return_value=1))
    reply = await brokers.list_changes(Mock(run=AsyncMock(side_effect=pages)), 1)
    assert len(reply.body) == 1
