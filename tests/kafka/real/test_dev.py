"""`yakt dev --brokers`."""

import re
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pexpect
import pytest
import trio

from tests.kafka.lab.cluster import WAIT_S
from tests.kafka.lab.tools import Tools
from yakt.lab.dev.brokers import BrokerProcess
from yakt.lab.dev.processes import ProcessError, wait_serving
from yakt.lab.dev.releases import TRIED

pytestmark = [pytest.mark.processes, pytest.mark.slow]


@pytest.mark.before_release
def test_commands_typed_at_a_terminal(kafka_tools: Callable[[str], Tools], tmp_path: Path) -> None:
    version = kafka_tools(TRIED[0]).release.version
    words = ("dev", "--brokers", "1", "--kafka-version", version, "--base-port", "0", "--data", str(tmp_path))
    dev = pexpect.spawn(
        sys.executable, ["-m", "yakt", *words], encoding="utf-8", timeout=120, dimensions=(50, 160)
    )  # fmt: skip
    try:
        dev.expect(rf"broker 11 starts \(Kafka {version}\)")
        dev.expect_exact("Kafka clients connect to")
        dev.sendline("topic create orders")
        dev.expect(r"\r\nOK offset=\d+ id=\S+ partitions=1 replication=1")
        dev.sendline("kill 11")
        dev.expect(r"broker 11 was killed \(SIGKILL\)")
        dev.sendline("kill 14")
        dev.expect_exact("there is no 14; the nodes are 1, 2, 3, the brokers 11")
        dev.sendline("start 11")
        dev.expect(r"broker 11 serves 127.0.0.1:\d+, \d+\.\d s after its start")
        dev.sendline("pause 11")
        dev.expect(r"broker 11 is paused \(SIGSTOP\)")
        dev.sendline("start 11")
        dev.expect(r"broker 11 continues \(SIGCONT\)")
        dev.sendline("stop 11")
        dev.expect(r"broker 11 stops \(SIGTERM\)")
        dev.expect(r"broker 11 stopped \(SIGTERM\)")
        dev.sendintr()
        dev.expect("stopping")
        dev.expect(pexpect.EOF)
        assert dev.wait() == 0
    finally:
        dev.close(force=True)
    assert (tmp_path / "bin" / "kafka-topics.sh").is_file()


async def test_a_broker_that_cannot_start_shows_the_end_of_its_log(
    kafka_tools: Callable[[str], Tools], tmp_path: Path
) -> None:
    told: list[str] = []
    broker = BrokerProcess(
        id=1, port=1, voters=["1@127.0.0.1:9"], cluster_id="x", directory=tmp_path,
        release=kafka_tools(TRIED[-1]).release, log_path=tmp_path / "broker1.log", report=told.append,
    )  # fmt: skip
    async with trio.open_nursery() as nursery:
        broker.start(nursery)
        with pytest.raises(ProcessError, match="broker 1 ended before it served"):
            await wait_serving([broker], WAIT_S)
        await broker.wait_until("down")
    [said] = told
    assert said.startswith("broker 1 ended with exit status 1 unexpectedly; its last lines:\n")
    assert "If process.roles contains just the 'broker' role, the node id 1 must not be included" in said


def test_jvm_warnings_are_not_in_the_output_of_a_tool(
    kafka_tools: Callable[[str], Tools], monkeypatch: pytest.MonkeyPatch
) -> None:
    """By default the JVM writes them to standard output, for example that the machine has no large pages."""
    monkeypatch.setenv("JDK_JAVA_OPTIONS", "-XX:+UseLargePages")
    release = kafka_tools(TRIED[-1]).release
    command = release.command(release.main_of("storage"), "random-uuid")
    said = subprocess.run(command, capture_output=True, text=True, check=True, timeout=WAIT_S)
    assert re.fullmatch(r"[\w-]{22}\n", said.stdout)


@pytest.mark.before_release
def test_clients_of_the_brokers_in_a_secure_cluster_log_in(kafka_tools: Callable[[str], Tools], tmp_path: Path) -> None:
    tools = kafka_tools(TRIED[-1])
    words = ("--secure", "--brokers", "1", "--kafka-version", tools.release.version, "--base-port", "0")
    dev = pexpect.spawn(
        sys.executable, ["-m", "yakt", "dev", *words, "--data", str(tmp_path)], encoding="utf-8", timeout=WAIT_S,
        dimensions=(50, 200),
    )  # fmt: skip
    try:
        dev.expect(r"Kafka clients log in at (\S+):\r\n")
        assert dev.match is not None
        address = dev.match[1]
        dev.sendline("topic create orders partitions=3")
        dev.expect(r"\r\nOK offset=\d+ id=\S+ partitions=3 replication=1")
        as_admin = ("--bootstrap-server", address, "--command-config", str(tmp_path / "certs" / "admin.properties"))
        assert tools("topics", *as_admin, "--create", "--topic", "payments") == "Created topic payments.\n"
        dev.sendline("history topic/payments")
        dev.expect_exact("principal=User:admin")
        dev.sendline("quit")
        dev.expect(pexpect.EOF)
        assert dev.wait() == 0
    finally:
        dev.close(force=True)
