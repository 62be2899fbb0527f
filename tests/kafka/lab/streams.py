"""Programs with Kafka Streams. They need one more jar than brokers and tools, which Maven downloads."""

import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from yakt.errors import ConfigError
from yakt.lab.dev.releases import FETCH_S, Release, cache_directory

_SOURCE = Path(__file__).with_name("WordCount.java")


def find_streams(release: Release) -> Path:
    """The jar of Kafka Streams. Downloads it if need be. Raises ConfigError."""
    name = f"kafka-streams-{release.version}.jar"
    directory = cache_directory() / "streams"
    for jar in (release.jars / name, directory / name):
        if jar.exists():
            return jar
    if shutil.which("mvn") is None:
        raise ConfigError([f"{name} is missing, and there is no Maven to download it (Debian: apt-get install maven)"])
    done = subprocess.run(
        [
            "mvn", "-B", "dependency:copy", f"-Dartifact=org.apache.kafka:kafka-streams:{release.version}",
            f"-DoutputDirectory={directory / 'new'}",
        ],
        capture_output=True, text=True, check=False, timeout=FETCH_S, stdin=subprocess.DEVNULL,
    )  # fmt: skip
    if done.returncode != 0:
        raise ConfigError([f"Maven could not download {name}: {done.stdout[-1000:]}"])
    return (directory / "new" / name).rename(directory / name)


@contextmanager
def counting_words(release: Release, bootstrap: str, directory: Path, *settings: str) -> Iterator[None]:
    """Run WordCount.java, which counts the words of the topic `lines` into the topic `words`."""
    command = release.command(str(_SOURCE), bootstrap, str(directory), *settings)
    command[command.index("-cp") + 1] += f":{find_streams(release)}"
    with (
        (directory / "streams.log").open("w") as log,
        subprocess.Popen(command, stdin=subprocess.PIPE, stdout=log, stderr=log) as process,
    ):
        try:
            yield
        finally:
            process.kill()


class JavaClients:
    """Runs JoinAndCommit.java. Its commands are methods, with the names that librdkafka's producer has."""

    def __init__(self, release: Release) -> None:
        command = release.command(str(_SOURCE.with_name("JoinAndCommit.java")))
        command[command.index("-cp") + 1] += f":{find_streams(release)}"
        self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def __getattr__(self, name: str):
        def run(*words: object) -> None:
            print(name, *words, file=self._process.stdin, flush=True)
            if self._process.stdout.readline().strip() != name:
                raise ChildProcessError(f"{name} has failed; see standard error")

        return run

    def close(self) -> None:
        with self._process:
            self._process.kill()
