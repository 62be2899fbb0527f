"""What HELP of an earlier release taught still works at the default cluster."""

import re
from pathlib import Path

import pytest

from tests.http.nodes import open_nodes
from tests.support.releases import RELEASES, releases_since
from tests.support.sockets import exchange

pytestmark = [pytest.mark.processes, pytest.mark.slow]

EXAMPLES = Path(__file__).parent / "testdata" / "help-examples"


def examples_of(release: str) -> list[list[str]]:
    lines = (EXAMPLES / f"{release}.txt").read_text().splitlines()
    return [line.lstrip("+").split(" ", 1) for line in lines if not line.startswith("#")]


def is_repeated_later(release: str) -> bool:
    """Whether a later release has the same examples with the same outcomes, in the same order."""
    later_ones = [iter(examples_of(later)) for later in releases_since(release)[1:]]
    return any(all(example in later for example in examples_of(release)) for later in later_ones)


@pytest.mark.parametrize("release", [one for one in RELEASES if not is_repeated_later(one)])
def test_the_examples_of_an_earlier_release_work(release: str, tmp_path: Path) -> None:
    """Thirty failed once a broker could not have a voter's id."""
    examples = examples_of(release)
    assert len(examples) > 40
    failed = []
    with open_nodes(tmp_path) as nodes:
        for outcome, line in examples:
            reply = exchange(nodes[0].config.line.listen.port, f"{line}\n".encode()).decode()
            assert reply
            refusal = re.search(r"^(?:@w )?ERR (\w+).*", reply, re.MULTILINE)
            if refusal is not None and refusal[1] != outcome:
                failed.append((line, outcome, refusal[0]))
    assert failed == []


def test_a_broker_with_the_id_of_a_voter_is_registered_with_a_hint(tmp_path: Path) -> None:
    with open_nodes(tmp_path, 1) as nodes:
        [typed, other] = nodes[0].lines(*(f"BROKER REGISTER {one} host=b.local port=9092" for one in (1, 11)))
        assert (typed["_"], "hint" in other) == ("ok", False)
        assert "a Kafka broker cannot have a voter's id" in typed["hint"]
        nodes[0].lines("BROKER UNREGISTER 1")
        posted = nodes[0].post("/v1/brokers", {"brokerId": 1, "brokerHost": "b.local", "brokerPort": 9092})
        assert (posted.status, posted.body["hint"]) == (201, typed["hint"])
