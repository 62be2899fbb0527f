"""The cluster in memory, on which the tests of whole nodes rely."""

import pytest

from tests.node.cluster import Cluster


async def test_nodes_in_memory_exchange_no_messages_on_the_real_clock():
    with pytest.raises(AssertionError, match="autojump_clock"):
        Cluster(trio_clock=True).deliver_next()
