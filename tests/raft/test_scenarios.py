"""Scenarios as transcripts, one in each file of testdata. `pytest --rewrite` records what the core does now.

The commands `expect`, `did` and `did_not` in a transcript (see `tests.raft.scripted`) state what it is about. They fail
whatever is recorded, so rewriting cannot hide a fault there. So does a refused step, unless `refused` expects it.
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
    assert re.search(r"^(expect|did|did_not|refused) ", text, re.MULTILINE), (
        "the transcript does not say what it is about"
    )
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


@pytest.mark.parametrize(
    ("steps", "failure"),
    [
        ("remove 2 3", "NOT_LEADER"),
        ("add 1 2", "IS_VOTER"),
        ("roll_call 1\nremove 1 2", "NOT_CONFIRMED"),
        ("transfer 2 3", "IGNORED"),
        ("deliver 2 -> 3", "EMPTY_LINK"),
        ("drop 2 -> 3", "EMPTY_LINK"),
        ("cut 2 - 1\nsend 2 -> 1 ReadIndex epoch=1", "CUT_LINK"),
        ("crash 2\nread 2", "DOWN"),
        ("refused IS_NO_VOTER remove 2 3", "NOT_LEADER"),
        ("refused NOT_LEADER remove 1 3", "was not refused"),
    ],
)
def test_rewriting_does_not_record_a_step_that_went_otherwise_than_expected(tmp_path, steps, failure):
    path = tmp_path / "transcript.txt"
    text = f"cluster 3\nstart\nrun 500ms\n{steps}\nexpect 1 role=leader\n----\n"
    path.write_text(text)
    with pytest.raises(AssertionError, match=failure):
        check_transcript(path, rewrite=True)
    assert path.read_text() == text
