"""A node does not take a mistyped option for data, at its line port or over HTTP."""

import pytest

from tests.http.nodes import open_nodes
from yakt.client import BlockingClient
from yakt.errors import RefusedError
from yakt.line.at_once import answer_at_once
from yakt.line.grammar import parse, parse_forwarded
from yakt.metadata.request import Request


def answer(line):
    return answer_at_once(parse(line.encode()).request)


@pytest.mark.parametrize("write", ["CONFIG SET broker/ a.b=1", "CONFIG SET broker/1 a.b=1", "TOPIC CREATE t"])
@pytest.mark.parametrize("key", ["dry-run", "DRY_RUN", "dryRun", "dry-rnu", "chek", "Check", "validate-only"])
def test_a_mistyped_dry_run_is_refused_and_the_suggestion_is_a_dry_run(write, key):
    meant = answer(f"{write} {key}=true").details["did-you-mean"]
    assert parse(f"{write} {meant}=true".encode()).request.options.check


@pytest.mark.parametrize("key", ["server", "servers", "bootstrap_server", "if_offset", "timout", "By", "user", "json"])
def test_other_options_and_flags_are_not_stored_as_configs(key):
    assert answer(f"CONFIG SET broker/ a.b=1 {key}=1").code == "BAD_ARGUMENT"


@pytest.mark.parametrize("key", ["listeners", "region", "bucket", "time", "b", "key1", "plugin.dry-run", "password"])
def test_the_configs_of_plug_ins_are_accepted(key):
    assert answer(f"CONFIG SET broker/1 {key}=1") is None


def test_such_a_config_can_be_deleted_and_forwarded():
    assert answer("CONFIG DELETE broker/ dry-run") is None
    assert isinstance(parse_forwarded(b"CONFIG SET broker/ dry-run=true", client="", address=""), Request)


@pytest.mark.slow
@pytest.mark.processes
def test_no_port_of_a_node_turns_a_mistyped_dry_run_into_a_write(tmp_path):
    with open_nodes(tmp_path, 1) as nodes, BlockingClient([nodes.leader().config.line.listen]) as client:
        node = nodes[0]
        assert node.post("/v1/topics", {"name": "t"}).status == 201
        for line in ("CONFIG SET broker/ a.b=1 dry-run=true", "CONFIG SET broker/ a.b=1 dry-run=true timeout=9000"):
            assert node.lines(line)[-1]["code"] == "BAD_ARGUMENT"
            with pytest.raises(RefusedError, match="write check=true"):
                client.ask_line(line)
        for query, body in (("?dry-run=true", None), ("", {"dryRun": ["All"]}), ("", b"check=true")):
            refusal = node.ask("DELETE", f"/v1/topics/t{query}", body)
            assert refusal.status == 400
            assert "add ?check=true to the URL" in str(refusal.body)
        assert node.ask("DELETE", "/v1/topics/t?check=true").status == 200
        assert not client.ask("CONFIG GET", "broker/").rows
        assert len(client.ask("TOPIC LIST").rows) == 1
        assert node.ask("DELETE", "/v1/topics/t", {"name": "check", "check": False}).status == 200
        assert not client.ask("TOPIC LIST").rows
