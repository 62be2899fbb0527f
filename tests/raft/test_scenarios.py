"""Scenarios as transcripts, one in each file of testdata. `pytest --rewrite` records what the core does now.

The commands `expect`, `did` and `did_not` in a transcript (see `tests.raft.scripted`) state what it is about. They fail
whatever is recorded, so rewriting cannot hide a fault there.
"""

import re
from pathlib import Path

import pytest

from tests.raft.scripted import ScriptedCluster

SCENARIOS = Path(__file__).parent / "testdata"


def check_transcript(path: Path, *, rewrite: bool) -> None:
    """Run the commands of each stanza, and compare the output with the lines after its `----`."""
    cluster = ScriptedCluster()
    text = path.read_text()
    assert re.search(r"^(expect|did|did_not) ", text, re.MULTILINE), "the transcript does not say what it is about"
    recorded = []
    for stanza in text.strip("\n").split("\n\n"):
        script, separator, _ = stanza.partition("----")
        if not separator and all(line.startswith("#") for line in stanza.splitlines()):
            recorded.append(stanza)
            continue
        output = cluster.run(script)
        recorded.append(f"{script.rstrip()}\n----" + (f"\n{output}" if output else ""))
    result = "\n\n".join(recorded) + "\n"
    if rewrite:
        path.write_text(result)
    assert result == text


@pytest.mark.slow
@pytest.mark.parametrize("path", sorted(SCENARIOS.glob("*.txt")), ids=lambda path: path.stem)
def test_scenario(path: Path, rewrite: bool) -> None:
    check_transcript(path, rewrite=rewrite)
