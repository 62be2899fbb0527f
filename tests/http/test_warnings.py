"""A warning reaches its reader at a follower: over HTTP, in the `yakt` command, in the shell and in Python."""

import subprocess
from pathlib import Path

import pytest

from yakt import cli
from yakt.client import BlockingClient, open_client

pytestmark = [pytest.mark.processes, pytest.mark.slow]

WORDS = "Kafka's clients cannot cope"


@pytest.fixture
def follower(nodes):
    """A follower of a cluster that has the topic `warned` on the brokers 7701 and 7702."""
    node = next(one for one in nodes.up if one is not nodes.leader())
    brokers = [f"BROKER REGISTER {number} host=h port=1 session=600000 alive=true" for number in (7701, 7702)]
    made = node.lines(*brokers, "TOPIC CREATE warned assignment=[[7701,7702],[7701,7702]]")
    assert [reply["_"] for reply in made] == ["ok"] * 3
    yield node
    node.lines("TOPIC DELETE warned", "BROKER UNREGISTER 7701", "BROKER UNREGISTER 7702")


def test_routes_keep_their_fields_and_add_the_warning(follower):
    assert WORDS in follower.ask("DELETE", "/v1/topics/warned/partitions/1?check=true").body["warning"]
    deleted = follower.ask("DELETE", "/v1/topics/warned/partitions/1")
    assert (deleted.status, list(deleted.body)) == (200, ["topicUUID", "partitionId", "offset", "warning"])
    assert WORDS in deleted.body["warning"]
    assert "\nyakt_partitions_deleted 1.0\n" in follower.get("/metrics").body
    lowered = follower.ask("DELETE", "/v1/topics/warned/partitions/0/replicas/7702")
    assert (lowered.status, lowered.body["name"]) == (200, "PartitionRecord")
    assert "from 2 to 1" in lowered.body["warning"]
    assert (
        "1 partition offline" in follower.ask("PATCH", "/v1/brokers/7701", {"brokerStatus": "FENCED"}).body["warning"]
    )
    assert "still has 1 replica" in follower.ask("DELETE", "/v1/brokers/7701").body["warning"]
    assert "warning" not in follower.ask("DELETE", "/v1/brokers/7702").body


def test_the_command_and_scripts_repeat_the_warning_on_standard_error(follower, capsys):
    server = f"--server={follower.config.line.listen}"
    assert cli.main(["partition", "delete", "warned:1", server]) == 0
    out, err = capsys.readouterr()
    assert out.startswith("OK offset=")
    assert err.startswith(f"yakt: warning: {WORDS}")
    shell = Path(__file__).parents[2] / "tools" / "yakt-shell"
    script = "PING\nPARTITION DELETE warned:0\n"
    done = subprocess.run([shell, server], input=script, capture_output=True, text=True, check=True)
    assert done.stderr.startswith(f"yakt-shell: line 2: warning: {WORDS}")


async def test_python_clients_have_the_warning_also_for_a_repeated_request(follower):
    server = str(follower.config.line.listen)
    with BlockingClient(server) as blocking:
        first = blocking.ask("PARTITION DELETE", "warned:1", request="warned")
        assert WORDS in first.warning
        assert blocking.ask("PARTITION DELETE", "warned:1", request="warned").warning == first.warning
        assert blocking.ask("TOPIC LIST").warning is None
    async with open_client(server) as client:
        assert WORDS in (await client.ask("PARTITION DELETE", "warned:0")).warning
