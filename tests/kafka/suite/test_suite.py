"""Parts of Kafka's own tests on YAKt, and the command that runs them."""

import os
import shutil
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from tests.kafka.suite.catalog import CONTROLLER_CLASSES, find_methods
from tests.kafka.suite.jars import find_jars
from tests.kafka.suite.jvm import ROOT, check_machine
from tests.kafka.suite.report import Report
from tests.kafka.suite.results import Results
from tests.kafka.suite.running import run_methods
from tests.kafka.suite.verdicts import load_known
from tests.support.polling import eventually
from yakt.errors import ConfigError
from yakt.lab.dev.releases import DEFAULT

pytestmark = [
    pytest.mark.external,
    pytest.mark.processes,
    pytest.mark.slow,
    pytest.mark.skipif(sys.platform != "linux", reason="only Linux has namespaces"),
]

SAMPLE = (
    "AllocateProducerIdsRequestTest#testAllocateProducersIdSentToController",
    "AlterUserScramCredentialsRequestTest#testAlterSameThingTwice",
    "AlterUserScramCredentialsRequestTest#testDeleteSomethingThatDoesNotExist",
    "BootstrapControllersIntegrationTest#testDescribeMetadataQuorum",
    "BootstrapControllersIntegrationTest#testUpdateFeatures",
    "ClientQuotasRequestTest#testAlterClientQuotasInvalidEntityCombination",
    "ClientQuotasRequestTest#testAlterClientQuotasInvalidRequests",
    "TopicCommandTest#testAlterPartitionCount",
    "TopicCommandTest#testCreateWhenAlreadyExists",
    "TopicCommandTest#testCreateWithTopicNameCollision",
)
"""These check the controller's responses, or wait for the brokers. Many other tests rely on a fast machine."""

BUGS = {
    "ClientQuotasRequestTest#testAlterClientQuotasRequest": (
        "controller/quotas.py",  # A quota is never removed.
        "if value != before:",
        "if value != before and value is not None:",
    ),
    "TopicCommandTest#testAlterPartitionCount": (
        "controller/topics.py",  # A topic grows by its new total.
        "added = command.count - row.partitions",
        "added = command.count",
    ),
    "EligibleLeaderReplicasIntegrationTest#testElrMemberShouldBeKickOutWhenUncleanShutdown": (
        "controller/eligible_leaders.py",  # A crashed broker stays an eligible leader.
        " and member != failed",
        "",
    ),
    "BootstrapControllersIntegrationTest#testUpdateFeatures": (
        "kafka/cluster.py",  # The response is right, but the node logs a traceback.
        "        changes = []\n",
        "        changes = []\n        try:\n            1 / 0\n        except ZeroDivisionError as exc:\n"
        "            from yakt.logger import logger\n            logger.error('a bug', exc_info=exc)\n",
    ),
}
"""By a test that must catch it: the file of a deliberate bug, the right code, and the wrong code."""


@pytest.fixture(scope="module")
def jars():
    try:
        check_machine()
        return find_jars(DEFAULT)
    except ConfigError as exc:
        pytest.skip(str(exc))


def command(directory, *arguments):
    return [sys.executable, "-m", "tests.kafka.suite", "--results", directory, *arguments]


def run(directory, *arguments):
    done = subprocess.run(command(directory, *arguments), cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_a_sample_of_kafkas_tests_passes(jars, tmp_path):
    assert f" {len(SAMPLE)} passed\n" in run(tmp_path, "--jobs=1", *SAMPLE)


@pytest.mark.before_release
def test_the_classes_that_use_the_controller_most_have_the_listed_results(jars, tmp_path):
    run(tmp_path, "--jobs=3", *CONTROLLER_CLASSES)


@pytest.mark.before_release
@pytest.mark.parametrize("catcher", BUGS)
async def test_a_deliberate_bug_fails_on_yakt_alone(jars, tmp_path, catcher):
    name, right, wrong = BUGS[catcher]
    file = shutil.copytree(ROOT / "yakt", tmp_path / "yakt") / name
    assert file.read_text().count(right) == 1
    file.write_text(file.read_text().replace(right, wrong))

    methods = await find_methods(jars, [catcher])
    results = Results(tmp_path / "results")
    await run_methods(jars, methods, results, source=tmp_path)

    assert not Report(methods, results, load_known(DEFAULT)).is_as_expected
    ((attempt,),) = results.attempts.values()
    assert all(result.brokers for result in attempt.on_yakt), "the cluster did not even start"
    assert [result.outcome for result in attempt.on_kafka.values()] == ["passed"]


def commands_that_name(path):
    commands = []
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        with suppress(OSError):  # The process has ended.
            commands.append(file.read_bytes())
    return [words for words in commands if bytes(path) in words]


@pytest.mark.before_release
def test_an_interrupted_run_leaves_nothing_behind_and_is_resumed(jars, tmp_path):
    arguments = (tmp_path / "results", "--jobs=1", *SAMPLE[:2])
    scratch = tmp_path / "scratch"
    scratch.mkdir()
    environment = os.environ | {"TMPDIR": str(scratch)}
    with subprocess.Popen(command(*arguments), cwd=ROOT, env=environment, stdout=subprocess.PIPE, text=True) as first:
        assert any(line.startswith("[1/2]") for line in first.stdout)
        assert commands_that_name(scratch)
        first.send_signal(signal.SIGINT)
        assert "To resume it" in first.stdout.read()

    assert first.returncode == 130
    assert list(scratch.iterdir()) == []
    eventually(lambda: commands_that_name(scratch), lambda commands: not commands)

    output = run(*arguments)
    assert "1 of 2 methods have to run" in output
    assert " 2 passed\n" in output
