"""The OpenAPI document: it describes every route, and the answers to random requests are those that it describes."""

import os
from typing import Any

import pytest
from hypothesis import HealthCheck, Phase, given, settings

from tests.http.nodes import Nodes
from yakt.errors import RefusedError
from yakt.http import openapi
from yakt.http.rest.aliases import ALIASES
from yakt.http.rest.routes import ROUTES
from yakt.line.declarations import COMMANDS


def test_the_document_describes_every_route_and_every_command() -> None:
    found = openapi.document((*ROUTES, *ALIASES), "0")
    for spec in (*ROUTES, *ALIASES):
        operation = found["paths"][spec.path][spec.method.lower()]
        command = COMMANDS.get(spec.command)
        assert command.usage in operation["description"]
        assert all(command.option(key) is not None for key in spec.options), spec
    names = [one["operationId"] for path in found["paths"].values() for one in path.values()]
    assert len(names) == len(set(names))
    described = found["paths"]["/v1/lines"]["post"]["description"]
    assert all(spec.usage in described for spec in COMMANDS if spec.kind != "connection")
    _check_references(found, found["components"]["schemas"])


def _check_references(node: Any, schemas: dict[str, Any]) -> None:
    if isinstance(node, dict):
        if "$ref" in node:
            assert node["$ref"].rpartition("/")[2] in schemas
        for value in node.values():
            _check_references(value, schemas)
    elif isinstance(node, list):
        for value in node:
            _check_references(value, schemas)


def test_the_document_declares_the_link_the_logins_and_the_partitions_of_a_topic() -> None:
    routes = (*ROUTES, *ALIASES)
    found = openapi.document(routes, "0")
    for spec in routes:
        response = found["paths"][spec.path][spec.method.lower()]["responses"][str(spec.status)]
        assert ("Link" in response.get("headers", ())) == spec.paged, spec.path
    schemes = found["components"]["securitySchemes"]
    assert [scheme.get("scheme", scheme["type"]) for scheme in schemes.values()] == ["basic", "mutualTLS"]
    assert found["security"] == [{}, *({name: []} for name in schemes)]
    partitions = found["components"]["schemas"]["TopicRecord"]["properties"]["partitions"]
    assert partitions["items"] == {"$ref": "#/components/schemas/PartitionRecord"}


def test_a_config_without_its_prefix_is_recognized() -> None:
    (spec,) = (spec for spec in ROUTES if (spec.method, spec.path) == ("POST", "/v1/topics"))
    spec.check_parameters(["config.retention.ms", "timeout"])
    with pytest.raises(RefusedError) as refused:
        spec.check_parameters(["retention.ms"])
    assert refused.value.details["did-you-mean"] == "config.retention.ms"


def test_the_document_says_that_readyz_answers_in_plain_text() -> None:
    responses = openapi.document(ROUTES, "0")["paths"]["/readyz"]["get"]["responses"]
    assert [list(responses[status]["content"]) for status in ("200", "503")] == [["text/plain"]] * 2


@pytest.mark.slow
@pytest.mark.processes
# "default" overrides the filters of pyproject.toml, including the one for the sockets that kafka-python leaves behind.
@pytest.mark.filterwarnings("default", r"ignore:unclosed <socket.* laddr=\('0\.0\.0\.0', \d+\)>:ResourceWarning")
def test_answers_are_those_of_the_document(nodes: Nodes) -> None:
    schemathesis = pytest.importorskip("schemathesis", reason="schemathesis is not installed: no random requests")
    from schemathesis.checks import not_a_server_error
    from schemathesis.specs.openapi.checks import (
        content_type_conformance,
        response_schema_conformance,
        status_code_conformance,
    )

    base = f"http://127.0.0.1:{nodes[1].port}"
    schema = schemathesis.openapi.from_dict(nodes[1].get("/openapi.json").body)
    schema.config.update(base_url=base)
    checks = (not_a_server_error, status_code_conformance, content_type_conformance, response_schema_conformance)
    count = 6 if os.environ.get("CI") else 4
    for found in schema.get_all_operations():
        operation = found.ok()
        if operation.path not in ("/v1/watch", "/metrics"):  # an endless stream, and Prometheus' own format
            fuzz(operation, checks, count)


def fuzz(operation: Any, checks: Any, count: int) -> None:
    """Send `count` requests that the document allows, and check the answers."""
    takes_timeout = any(one.name == "timeout" for one in operation.query)

    @given(case=operation.as_strategy())
    @settings(
        max_examples=count, deadline=None, database=None, derandomize=True, phases=[Phase.generate],
        suppress_health_check=list(HealthCheck),
    )  # fmt: skip
    def run(case: Any) -> None:
        if takes_timeout:
            case.query = {**(case.query or {}), "timeout": 500}
        response = case.call(timeout=60)
        # A request that waits for an offset which never comes times out; on a busy machine others may too.
        is_late = response.status_code == 504 and response.json()["code"] == "TIMEOUT"
        is_unready = response.status_code == 503 and operation.path in ("/readyz", "/voterz")
        case.validate_response(response, checks=checks[1:] if is_late or is_unready else checks)

    run()
