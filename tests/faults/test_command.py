"""`python -m tests.faults`, with real brokers."""

import itertools
import os
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from tests.bench.degraded.network import missing_requirement
from tests.faults.__main__ import main, read_history
from tests.faults.history import COMMIT, LEDGER
from tests.support.polling import HANGS_S, eventually
from tests.support.releases import SOURCES, have_changed

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.external]
COMMAND = (sys.executable, "-m", "tests.faults")
HARNESS = (
    "tests/faults",
    "tests/bench/crashes",
    "tests/bench/degraded",
    "tests/bench/distance",
    "tests/kafka/lab",
    ":!*.md",
    ":!*/test_*.py",
    ":!tests/kafka/lab/download.py",
)
checks_the_harness = pytest.mark.before_release(only_if=lambda: have_changed(HARNESS))
"""These tests run only an earlier release or Kafka's controllers, so they check the harness, and not this release."""


@pytest.fixture
def data(tmp_path):
    if problem := missing_requirement():
        pytest.skip(problem)
    return tmp_path


@pytest.fixture
def report(data, capfd):
    def of(words, steps=None):
        if steps:
            (data / "steps").write_text(steps.replace(";", "\n"))
        status = main([*words.split(), f"--data={data}", *([f"--schedule={data / 'steps'}"] if steps else ())])
        output = capfd.readouterr()
        assert status == output.out.startswith("FAILED"), output.err
        return output.out

    return of


@pytest.mark.before_release
def test_a_cluster_survives_an_unreachable_broker_while_its_active_controller_cannot_sync(report, data):
    text = report("--seed 32 --minutes 1.5")
    assert text.startswith("PASSED: seed 32"), text
    assert "1 block-port, 1 hang-syncs, 1 pause" in text
    assert sorted(path.name for path in data.glob("*/*")) == ["history.json", "picture.svg", "schedule.txt"]

    # The evidence for skipped markers is read from the brokers' files, and must agree with what consumers read.
    history = read_history(next(data.iterdir()))
    entries = itertools.pairwise(history.ledger_logs[0])
    committed = [entry.value for entry, following in entries if following.value == COMMIT and not entry.is_marker]
    assert committed[0] == next(value for partition, value in history.records[LEDGER] if partition == 0)


@checks_the_harness
def test_the_same_seed_finds_that_an_earlier_release_overlooks_an_unreachable_broker(report):
    assert "although it could have" in report("--seed 32 --minutes 3 --commit 561dbd75")


@checks_the_harness
def test_hanging_syncs_get_healthy_brokers_fenced_on_an_earlier_release(report):
    """Brokers stay with the old controller only if it still answers them, so its sync must hang in a worker thread.

    A node uses that thread for its log only after slow syncs. So the disk stalls briefly before each long hang. The
    stalls can miss all syncs, and therefore there are several hangs.
    """
    steps = []
    for start in (10, 65, 120):
        steps += [f"{start - number / 2} 0.35 hang-syncs active" for number in range(1, 15)]
        steps.append(f"{start} 35 hang-syncs active")
    assert "violation: the healthy broker" in report("--commit 561dbd75", ";".join(steps))


@checks_the_harness
def test_a_restarted_broker_revives_deleted_configs_on_an_earlier_release(report):
    text = report("--elect --commit b0a3df48", "15 1 restart 11")
    assert "broker 11 says, unlike the log, that topic again" in text


@pytest.mark.before_release
def test_unclean_elections_lose_records(report):
    text = report("--unclean", "5 27 cut 11 all; 30 25 kill 12; 30 25 kill 13")
    assert "records of java with acks=all are lost" in text


@checks_the_harness
def test_restarted_brokers_double_the_retries_of_java_on_kafkas_controllers_too(report):
    """The hanging follower keeps several batches unanswered, and the cuts hold their retries back."""
    restarts = (f"13 15 cut {one} clients; 14 1 restart {one}" for one in (12, 13, 14))
    assert "java are doubled" in report("--kafka", f"5 30 hang-data-disk 11; 14 25 kill 11; {';'.join(restarts)}")


@pytest.mark.before_release
def test_a_cluster_on_long_links_survives_the_loss_of_a_site_with_all_its_transactions(report):
    """Brokers of 4.1.1 skip no markers, so no wrong transaction can get another verdict."""
    steps = "2 50 power-off-site 11; 90 50 cut-site active"
    text = report("--round-trip-ms 80 --jitter-ms 10 --brokers 4.1.1 --elect", steps)
    assert text.startswith("PASSED"), text
    assert "cut-site, 3 power-off-site" in text
    assert "failovers: 0" not in text


def processes_in(directory):
    found = []
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        with suppress(OSError):
            found += [path] if bytes(directory) in path.read_bytes() else []
    return found


def network():
    return [subprocess.check_output(words.split()) for words in ("ip -br link", "ip netns", "nft list tables")]


@pytest.mark.before_release
def test_ctrl_c_leaves_nothing_behind_even_of_paused_and_hanging_servers(data):
    (data / "steps").write_text("0 99 pause 11\n0 99 hang-disk active\n0 99 cut 12 all\n2 99 pause standby\n")
    before = network()
    words = [*COMMAND, f"--schedule={data / 'steps'}", f"--data={data}"]
    with subprocess.Popen(words, cwd=SOURCES, stderr=subprocess.PIPE, text=True, start_new_session=True) as run:
        assert any("controller" in line and ": pause" in line for line in run.stderr)
        assert len(processes_in(data)) > 7
        os.killpg(run.pid, signal.SIGINT)
        assert run.wait(HANGS_S) == 130
        assert "Traceback" not in run.stderr.read()
    eventually(lambda: processes_in(data), lambda found: not found)
    assert [path.name for path in data.iterdir()] == ["steps"]
    assert network() == before


@pytest.mark.usefixtures("data")
@pytest.mark.parametrize(
    ("prefix", "words"), [("env PATH=", "java, javac"), ("setpriv --bounding-set=-sys_admin", "run this as root")]
)
def test_it_says_what_is_missing(prefix, words):
    result = subprocess.run([*prefix.split(), *COMMAND], cwd=SOURCES, capture_output=True, text=True, check=False)
    assert result.returncode == 2
    assert words in result.stderr
