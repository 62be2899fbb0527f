"""In systemd's journal, and only there, each line of a node has a priority."""

import os
import subprocess
import sys

import pytest

from yakt.server.log_lines import LogLines


@pytest.fixture
def journal(tmp_path, monkeypatch):
    with open(tmp_path / "journal", "w+") as file:
        status = os.fstat(file.fileno())
        monkeypatch.setenv("JOURNAL_STREAM", f"{status.st_dev}:{status.st_ino}")
        yield file


def lines_of(file):
    file.seek(0)
    return file.read().splitlines()


def test_each_line_has_the_priority_of_its_level_even_in_a_traceback(journal):
    write = LogLines(journal.fileno(), "text", "debug")
    for level in ("debug", "info", "warning"):
        write(level, "event", {})
    write("error", "event", {"exc_info": ValueError("one\n<6>two")})
    assert [line[:3] for line in lines_of(journal)] == ["<7>", "<6>", "<4>", "<3>", "<3>", "<3>"]


def test_output_that_a_service_has_redirected_has_no_priorities(journal, tmp_path):
    with open(tmp_path / "node.log", "w+") as file:
        LogLines(file.fileno(), "json", "info")("warning", "event", {})
        assert lines_of(file)[0].startswith("{")


@pytest.mark.slow_variants
@pytest.mark.processes
@pytest.mark.parametrize(("sabotage", "said"), [("", "node.toml"), ("serve.load_config = None", "TypeError")])
def test_the_reason_for_an_exit_is_an_error(journal, tmp_path, sabotage, said):
    (tmp_path / "node.toml").write_text("[node]\nidd = 1\n")
    program = f"from yakt.server import serve\n{sabotage}\nimport runpy\nrunpy.run_module('yakt', run_name='__main__')"
    done = subprocess.run([sys.executable, "-c", program, "serve", tmp_path / "node.toml"], stderr=journal, check=False)
    lines = lines_of(journal)
    assert done.returncode == 1
    assert said in lines[-1]
    assert {line[:3] for line in lines} == {"<3>"}
