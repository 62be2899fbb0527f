"""`yakt dev --secure`: what it prints can be copied into a shell, and works."""

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pexpect
import pytest

pytestmark = pytest.mark.processes

HANGS_S = 120
PYTHON_YAKT = f"{shlex.quote(sys.executable)} -m yakt"


@pytest.mark.slow
def test_what_it_prints_can_be_copied(tmp_path: Path) -> None:
    environment = {**os.environ, "TMPDIR": str(tmp_path)}
    words = ["-m", "yakt", "dev", "--secure", "--nodes", "1", "--base-port", "0"]
    dev = pexpect.spawn(
        sys.executable, words, encoding="utf-8", timeout=HANGS_S, dimensions=(50, 500),
        env=environment,  # type: ignore[arg-type]
    )  # fmt: skip
    dev.expect("Ctrl-C ends it")
    printed = str(dev.before).replace("\r", "")
    commands = re.findall(r"^  ((?:export |YAKT_|\S*yakt ).*)$", printed, re.MULTILINE)
    script = re.sub(r"\S*yakt (?=status|topic)", f"{PYTHON_YAKT} ", "\n".join(commands))
    script += f"\n{PYTHON_YAKT} health; YAKT_CERT= YAKT_KEY= {PYTHON_YAKT} status || true"
    found = subprocess.run(["bash", "-ec", script], capture_output=True, text=True, timeout=HANGS_S, check=True)
    assert [line.split(" ")[0] for line in found.stdout.splitlines()] == ["OK"] * 3, found.stdout
    assert found.stderr.startswith("ERR UNAUTHENTICATED "), found.stderr

    [certs] = tmp_path.glob("*/certs")
    passwords = [path.read_text().strip() for path in certs.glob("*.password")]
    arguments = [path.read_text() for path in Path("/proc").glob("[0-9]*/cmdline") if os.access(path, os.R_OK)]
    assert len(passwords) == 3
    assert not any(password in text for password in passwords for text in [printed, *arguments])
    dev.sendline("config set topic/orders retention.ms=1")  # typed here, it has an answer too
    dev.expect("ERR UNKNOWN_TOPIC")
    dev.sendintr()
    dev.expect(pexpect.EOF)
    dev.close()
    assert dev.exitstatus == 0
    assert list(tmp_path.iterdir()) == []


@pytest.mark.slow
def test_the_tour_plays_with_tls_too(tmp_path: Path) -> None:
    command = [*shlex.split(PYTHON_YAKT), "dev", "--secure", "--tour", "--base-port", "0", "--data", str(tmp_path)]
    tour = subprocess.run(command, capture_output=True, text=True, timeout=HANGS_S, stdin=subprocess.DEVNULL)
    assert tour.returncode == 0, tour.stdout + tour.stderr
