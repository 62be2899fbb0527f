"""Which of conda-forge's packages .ci/run asks for."""

import re
import subprocess

import pytest

from tests.support.releases import SOURCES

FUNCTIONS = re.findall(r"(?ms)^(?:runs_part|install_programs)\(\) \{.*?^\}", (SOURCES / ".ci/run").read_text())
OF_PARTS = {"coredns", "kubernetes-node", "docker-compose"}


@pytest.mark.processes
@pytest.mark.parametrize(
    ("arguments", "installed", "expected"),
    [
        ("", [], set()),
        ("", ["coredns", "docker-compose"], OF_PARTS),
        ("--before-release containers", [], {"docker-compose"}),
        ("--before-release containers", ["coredns"], OF_PARTS),
    ],
)
def test_a_run_keeps_the_programs_of_release_parts_that_it_does_not_run(tmp_path, arguments, installed, expected):
    (tmp_path / "bin").mkdir()
    for program in installed:
        (tmp_path / "bin" / program).touch()
    lines = [*FUNCTIONS, 'quietly() { echo "$@"; }', "PROGRAMS=.", f"install_programs {arguments}"]
    command = subprocess.check_output(["bash", "-c", "\n".join(lines)], cwd=tmp_path, text=True)
    assert OF_PARTS.intersection(command.split()) == expected
