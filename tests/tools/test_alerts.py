"""The alerts for Prometheus fire when they should, and what they tell people to type is understood."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from yakt.errors import RefusedError
from yakt.line import grammar

ALERTS = Path(__file__).parents[2] / "tools" / "alerts.yml"
CASES = Path(__file__).parent / "alerts_test.yml"


@pytest.mark.external
@pytest.mark.parametrize("arguments", [("check", "rules", ALERTS), ("test", "rules", CASES)], ids=["check", "test"])
def test_promtool(arguments: tuple[str | Path, ...]) -> None:
    if shutil.which("promtool") is None:
        pytest.skip("promtool is needed (Debian: apt-get install prometheus)")
    done = subprocess.run(["promtool", *arguments], capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_every_alert_has_a_case() -> None:
    alerts = re.findall(r"- alert: (\w+)", ALERTS.read_text(encoding="utf-8"))
    assert sorted(alerts) == sorted(set(re.findall(r'alertname="(\w+)"', CASES.read_text(encoding="utf-8"))))


def test_the_commands_in_the_descriptions_exist() -> None:
    text = " ".join(ALERTS.read_text(encoding="utf-8").split())
    commands = re.findall(r"`yakt ([^`]*)`", text)
    assert len(commands) > 10
    for command in commands:
        line = command.removesuffix(" --server HOST:PORT").replace("TOPIC:PARTITION", "orders:0").replace("ID", "11")
        parsed = grammar.parse(line.encode())
        assert parsed is not None
        assert not isinstance(parsed.request, RefusedError), command
