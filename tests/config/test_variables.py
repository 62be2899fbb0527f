"""One file for all nodes."""

import pytest

from tests.config.samples import SMALL
from yakt.config.file import parse_config
from yakt.errors import ConfigError

WITHOUT_ID = SMALL.replace("[node]\nid = 1\n", "[node]\n")
WITH_VARIABLE = WITHOUT_ID + 'id = "${POD_INDEX}"\n'


def test_the_id_comes_from_an_option_the_file_or_the_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("YAKT_NODE_ID", "2")
    monkeypatch.setenv("POD_INDEX", "2\n")
    assert [parse_config(text, "f").node.id for text in (SMALL, WITHOUT_ID, WITH_VARIABLE)] == [1, 2, 2]
    assert str(parse_config(WITH_VARIABLE, "f").peer.listen) == "10.0.0.2:7101"
    monkeypatch.delenv("POD_INDEX")
    assert [parse_config(text, "f", 2).node.id for text in (SMALL, WITHOUT_ID, WITH_VARIABLE)] == [2, 2, 2]


def test_variables_are_replaced_in_addresses_but_not_in_paths(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("POD", "yakt-1")
    text = SMALL.replace('"d"', '"/a/${POD}"').replace("10.0.0.1", "${POD}.example")
    config = parse_config(text + '[http]\nadvertised = "${POD}:7301"\nnames = ["${POD}.svc"]\n', "f")
    assert config.http is not None
    assert (config.peer.listen.host, config.http.advertised.host) == ("yakt-1.example", "yakt-1")
    assert config.http.names == ("yakt-1.svc",)
    assert str(config.node.data) == "/a/${POD}", "an earlier release has put the node's data there"


@pytest.mark.parametrize(
    ("text", "value", "problem"),
    [
        (WITH_VARIABLE, "", 'f:9: "${POD_INDEX}" needs the environment variable POD_INDEX, which is not set'),
        (WITH_VARIABLE, "yakt-1", 'f:9: a whole number is needed, but ${POD_INDEX} is "yakt-1"'),
        (WITHOUT_ID, "", "f:7: is missing: write it here, or set $YAKT_NODE_ID"),
    ],
)
def test_an_id_that_cannot_be_found(monkeypatch: pytest.MonkeyPatch, text: str, value: str, problem: str) -> None:
    monkeypatch.setenv("POD_INDEX", value)
    monkeypatch.delenv("YAKT_NODE_ID", raising=False)
    with pytest.raises(ConfigError) as raised:
        parse_config(text, "f")
    assert list(raised.value.problems) == [f"{problem} @ $.node.id"]
