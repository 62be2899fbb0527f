"""Kafka's command-line tools. Those of one release run one after another in one JVM (Tools.java), which starts
faster."""

import base64
import re
import shutil
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import attrs

from tests.kafka.lab.compiled import with_classes
from yakt.lab.dev.releases import Release

TOOL_S = 180.0
SHELL_S = (15.0, 15.0, 15.0, 30.0, 30.0, 60.0, 120.0)
"""The timeout of each attempt to run the metadata shell, which takes half a minute to start on a busy machine."""
TIMEOUT_OPTIONS = {
    "console-consumer": ("--timeout-ms", "120000"),
    "console-share-consumer": ("--timeout-ms", "120000"),
    "console-producer": ("--message-send-max-retries", "1000000", "--request-timeout-ms", "30000"),
    "consumer-groups": ("--timeout", "60000"),
}
"""Longer timeouts for tools that otherwise give up after seconds, with exit status 0."""
_DAMAGE = re.compile(r"payload: Error at \d+, skipping|isvalid: false")
_SOURCE = Path(__file__).with_name("Tools.java")


@attrs.frozen
class ToolResult:
    """The exit status and the output of a tool."""

    status: int
    out: str
    err: str


class Tools:
    """The tools of one release. Any thread may call them; they run one at a time. Made by `running_tools`."""

    def __init__(self, release: Release) -> None:
        self.release = release
        self._process: subprocess.Popen[str] | None = None
        self._has_open_client = False
        self._lock = threading.Lock()

    def run(self, tool: str, *arguments: str, stdin: str = "") -> ToolResult:
        """Run one of `yakt.lab.dev.releases.TOOLS`, or any main class by its full name."""
        main = tool if "." in tool else self.release.main_of(tool)
        with self._lock:
            process = self._running()
            assert process.stdin is not None
            assert process.stdout is not None
            limit = threading.Timer(TOOL_S, process.kill)
            limit.start()
            try:
                words = (main, stdin, *arguments, *TIMEOUT_OPTIONS.get(tool, ()))
                process.stdin.write(" ".join(base64.b64encode(word.encode()).decode() for word in words) + "\n")
                process.stdin.flush()
                status, out, err, has_open_client = (process.stdout.readline() for _ in range(4))
            finally:
                limit.cancel()
            self._has_open_client = has_open_client == "true\n"
        assert status, f"{tool} {arguments} took more than {TOOL_S:g} s, or ended the JVM"
        return ToolResult(int(status), base64.b64decode(out).decode(), base64.b64decode(err).decode())

    def __call__(self, tool: str, *arguments: str, stdin: str = "") -> str:
        """What a tool printed. Raises AssertionError if it fails."""
        result = self.run(tool, *arguments, stdin=stdin)
        assert result.status == 0, f"{tool} {arguments}: {result.out}\n{result.err[-3000:]}"
        return result.out

    def dump_log(self, *files: Path) -> str:
        """The output of `kafka-dump-log.sh --cluster-metadata-decoder` for these files.

        Raises AssertionError for a record that Kafka cannot decode, or a batch with a wrong checksum. The tool itself
        exits with status 0 in both cases.
        """
        dumped = self("dump-log", "--cluster-metadata-decoder", "--files", ",".join(map(str, files)))
        damaged = [line for line in dumped.splitlines() if _DAMAGE.search(line)]
        assert not damaged, f"Kafka {self.release.version} rejects {len(damaged)} records or batches: {damaged[:3]}"
        return dumped

    def metadata_shell(self, file: Path, *command: str, wanted: str) -> str:
        """Run a command of `kafka-metadata-shell.sh` on a snapshot or log file until its output contains `wanted`.

        The shell has two races, with Kafka's own files too: it may run the command before it has read the file, and
        it may wait forever for the last record. So it is run again, each time in a new JVM and with a timeout.
        """
        outputs = []
        for limit_s in SHELL_S:
            try:
                done = subprocess.run(
                    self.release.command("org.apache.kafka.shell.MetadataShell", "--snapshot", str(file), *command),
                    capture_output=True, text=True, check=False, timeout=limit_s, stdin=subprocess.DEVNULL,
                )  # fmt: skip
            except subprocess.TimeoutExpired:
                outputs.append(f"nothing in {limit_s:g} s")
                continue
            assert done.returncode == 0, done.stdout + done.stderr
            if wanted in done.stdout:
                return done.stdout
            outputs.append(done.stdout)
        raise AssertionError(f"{wanted!r} is in none of {outputs}")

    def close_clients(self) -> None:
        """End the JVM if a tool has left a client open in it, as kafka-transactions.sh does."""
        if self._has_open_client:
            self._has_open_client = False
            self.end()

    def end(self) -> None:
        """End the JVM, if there is one."""
        if self._process is not None:
            with self._process:
                self._process.kill()

    def _running(self) -> "subprocess.Popen[str]":
        """The JVM. It is started when it is first needed, and again after a tool has hung or left a client open."""
        if self._process is None or self._process.poll() is not None:
            self.end()
            command = with_classes(self.release.command(_SOURCE.stem), _SOURCE)
            self._process = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True
            )
        return self._process


@contextmanager
def running_tools(release: Release) -> Iterator[Tools]:
    """The tools of a release. They need a JDK, which compiles Tools.java."""
    assert shutil.which("javac"), (
        "running Kafka's tools in one JVM needs a JDK (Debian: apt-get install default-jdk-headless)"
    )
    tools = Tools(release)
    try:
        yield tools
    finally:
        tools.end()
