"""The printed steps leave a machine that survives a reboot, and can be monitored."""

import os
import pwd
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.kafka_directories import with_log
from tests.support.releases import SOURCES
from yakt.config.file import load_config

DEDICATED = "process.roles=controller\nlisteners=CTRL://127.0.0.1:9093\n"


def dedicated(machine, data="data"):
    if not Path(data).is_absolute():
        with_log(Path(data), 1)
    return machine.translate(f"{DEDICATED}log.dirs={data}\n")


def override(told):
    """What the printed command writes."""
    return subprocess.check_output(re.search(r"(printf .*) \| sudo tee", told)[1], shell=True, text=True)


@pytest.mark.parametrize("is_combined", [False, True])
def test_kafka_is_disabled_before_the_node_starts_as_its_user_and_without_http(machine, is_combined):
    told = machine.translate() if is_combined else dedicated(machine)
    config = load_config(next(Path().glob("node*.toml")))
    data, user = config.node.data.resolve(), pwd.getpwuid(os.geteuid()).pw_name
    assert told.index("systemctl disable --now") < told.index("systemctl enable --now yakt")
    assert override(told).startswith(f'[Service]\nUser={user}\nReadWritePaths="{data}"\n')
    assert (f"WorkingDirectory={Path.cwd()}\n" in override(told)) == (not is_combined)
    assert (f"install -d -m 700 -o {user} {data}" in told) == is_combined
    assert ("Enable Kafka's service again" in told) == is_combined
    assert "uncomment [http]" in told
    assert config.http is None


@pytest.mark.parametrize(
    ("parent", "more"), [("/srv", []), ("/home/kafka", ["ProtectHome=read-only"]), ("/tmp", ["PrivateTmp=no"])]
)
def test_the_unit_hides_all_that_the_node_does_not_need(machine, parent, more):
    lines = override(dedicated(machine, f"{parent}/on-another-machine")).splitlines()
    assert (lines[1], lines[3:-2]) == ("User=KAFKA_USER", more)


@pytest.mark.external
def test_systemd_reads_the_directory_from_the_override(machine):
    if shutil.which("systemd-analyze") is None:
        pytest.skip("systemd-analyze is needed (Debian: apt-get install systemd)")
    data = """Kafka's "100%n" data"""
    unit = (SOURCES / "tools/yakt.service").read_text()
    Path("yakt.service").write_text(unit.replace("/opt/yakt/bin/yakt", sys.executable))
    Path("yakt.service.d").mkdir()
    Path("yakt.service.d/kafka.conf").write_text(override(dedicated(machine, data)))
    done = subprocess.run(
        ["systemd-analyze", "verify", "--man=no", "./yakt.service"],
        env={**os.environ, "SYSTEMD_LOG_LEVEL": "debug"}, capture_output=True, text=True, check=True,
    )  # fmt: skip
    assert f"ReadWritePaths: {Path(data).resolve()}\n" in done.stdout
    assert f"RequiresMountsFor: {Path(data).resolve()} (" in done.stdout


def test_the_nodes_user_can_read_its_file_after_a_strict_umask(machine):
    previous = os.umask(0o027)
    try:
        subprocess.run(re.search(r"chmod .*", dedicated(machine))[0], shell=True, check=True)
    finally:
        os.umask(previous)
    assert next(Path().glob("node*.toml")).stat().st_mode & 0o777 == 0o644
