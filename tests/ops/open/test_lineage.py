"""Opened files have the lineage of the node that wrote them, so that a client does not mix two logs."""

import json
import re
from urllib.request import ProxyHandler, build_opener

import pytest
import trio

from tests.ops.open.files import LOG, reading
from tests.support.cluster import HANGS_S, ok
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs
from yakt.storage import format as fmt


async def lineage_of(path):
    async with reading(path) as ask:
        return (await ask("STATUS")).pairs["lineage"]


def status_over_http(address):
    with build_opener(ProxyHandler({})).open(f"http://{address}/status", timeout=HANGS_S) as response:
        return json.load(response)


@pytest.mark.slow
@pytest.mark.processes
async def test_hello_the_status_page_and_the_opened_files_name_the_same_lineage(tmp_path):
    async with open_cluster(dev_configs(tmp_path, nodes=1, base_port=0), tmp_path, print) as cluster:
        cluster.start(1)
        await cluster.wait_serving()
        node = cluster.node(1)
        http_address = re.search(r"serving: .*http \D*([\d.]+:\d+)", node.log_path.read_text())[1]
        await ok(node, "QUOTA SET user=ann producer_byte_rate=1")
        hello = (await ok(node, "HELLO")).pairs
        status = await trio.to_thread.run_sync(status_over_http, http_address)
        await cluster.kill(1)
    lineage = hello["lineage"]
    assert lineage not in (None, hello["cluster"])
    assert status["lineage"] == lineage

    data = node.config.node.data
    assert await lineage_of(data) == lineage
    (data / fmt.LINEAGE).write_text("damaged")
    assert await lineage_of(data) == lineage, "the log names it too"
    (data / fmt.LINEAGE).write_bytes(fmt.format_lineage(bytes(16)))
    assert await lineage_of(data / LOG) == hello["cluster"], "as at a node, the file wins, and zero is the cluster's id"
