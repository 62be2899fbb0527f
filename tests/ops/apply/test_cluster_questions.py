"""What `yakt apply` asks the nodes."""

from contextlib import nullcontext
from unittest.mock import Mock

from tests.client.answering_server import answering
from yakt.client import BlockingClient
from yakt.ops.apply.cluster import LineCluster


def test_the_verdict_about_a_stop_is_read_from_one_page() -> None:
    with (
        answering(lambda _line: "OK safe=true count=1 offset=7 next=a\n") as server,
        BlockingClient(server.address) as client,
    ):
        LineCluster.require_dispensable(Mock(_asking=lambda: nullcontext(client)), Mock(id=4))
    assert server.heard == ["WHATIF DOWN brokers=[4] limit=1"]
