"""Runs the fuzzer for some seconds, beginning with the frames in FRAMES.md."""

import importlib.util
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.kafka import fuzz
from tests.kafka.frames import FRAMES
from yakt.kafka import codec


def seeds() -> list[bytes]:
    """The requests in FRAMES.md, and the responses, for every API and version that can decode them."""
    frames = [frame[4:] for frame in FRAMES.values()]
    candidates = [bytes((kind,)) + frame for frame in frames for kind in range(len(fuzz.RESPONSES) + 1)]
    return [candidate for candidate in candidates if fuzz.check(candidate)]


def test_all_frames_are_valid_inputs() -> None:
    assert len(seeds()) >= len(FRAMES)


def test_the_fuzzed_function_reports_other_exceptions(monkeypatch: pytest.MonkeyPatch) -> None:
    [*_, request] = [seed for seed in seeds() if seed[0] == 0]
    monkeypatch.setattr(codec, "decode_body", lambda header, frame: frame[9999])
    with pytest.raises(IndexError):
        fuzz.check(request)


@pytest.mark.slow
@pytest.mark.skipif(importlib.util.find_spec("atheris") is None, reason="atheris has no wheel for this platform")
@pytest.mark.parametrize("runs", [10_000, pytest.param(30_000, marks=pytest.mark.before_release)])
def test_fuzzing(tmp_path: Path, runs: int) -> None:
    corpus = tmp_path / "corpus"
    corpus.mkdir()
    for number, seed in enumerate(seeds()):
        (corpus / str(number)).write_bytes(seed)
    done = subprocess.run(
        [
            # libFuzzer checks the peak memory, which a direct child inherits from pytest. A shell's child does not.
            "sh", "-c", '"$@"; exit $?', "sh",
            sys.executable, "-m", "tests.kafka.fuzz", f"-runs={runs}", "-seed=1", "-max_len=4096", "-rss_limit_mb=1024",
            f"-artifact_prefix={tmp_path}/", str(corpus),
        ],
        cwd=Path(__file__).parents[2], capture_output=True, text=True, timeout=600, check=False,
        env={**os.environ, "PYTHONHASHSEED": "1"},  # so that the same seed always gives the same inputs
    )  # fmt: skip
    assert done.returncode == 0, done.stdout[-2000:] + done.stderr[-4000:]
    assert f"Done {runs} runs" in done.stderr
