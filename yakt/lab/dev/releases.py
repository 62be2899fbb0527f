"""Finds releases of Apache Kafka, has Maven download their jars on first use, and runs their programs with Java.

A release is taken from `$KAFKA_HOME/libs` if it is there, and otherwise from a cache that Maven fills.
"""

import fcntl
import os
import re
import shutil
import subprocess
import time
import zipfile
from collections.abc import Callable, Iterable, Iterator
from functools import cache
from pathlib import Path

import attrs

from yakt.errors import ConfigError
from yakt.quoting import shell_words

TRIED = ("3.9.1", "4.1.1", "4.2.1", "4.3.1", "4.4.0")
"""The tested releases. Others from 3.9 on may work too; earlier ones do not support metadata.version 21."""
DEFAULT = TRIED[-1]
FETCH_S = 600.0
_FILES = Path(__file__).with_name("kafka")
_PACKAGES = ("org.apache.kafka.tools", "kafka.admin", "kafka.tools")
"""Where the main classes of the tools are. Newer releases have moved them from the last two to the first."""
_PROGRESS_S = 2.0

TOOLS = {
    "acls": "AclCommand",
    "broker-api-versions": "BrokerApiVersionsCommand",
    "cluster": "ClusterTool",
    "configs": "ConfigCommand",
    "console-consumer": "consumer.ConsoleConsumer",
    "console-producer": "ConsoleProducer",
    "console-share-consumer": "consumer.ConsoleShareConsumer",
    "consumer-groups": "consumer.group.ConsumerGroupCommand",
    "delete-records": "DeleteRecordsCommand",
    "dump-log": "DumpLogSegments",
    "features": "FeatureCommand",
    "get-offsets": "GetOffsetShell",
    "leader-election": "LeaderElectionCommand",
    "log-dirs": "LogDirsCommand",
    "metadata-quorum": "MetadataQuorumCommand",
    "reassign-partitions": "reassign.ReassignPartitionsCommand",
    "share-groups": "consumer.group.ShareGroupCommand",
    "storage": "StorageTool",
    "streams-groups": "streams.StreamsGroupCommand",
    "topics": "TopicCommand",
    "transactions": "TransactionsCommand",
    "verifiable-consumer": "VerifiableConsumer",
    "verifiable-producer": "VerifiableProducer",
}
"""The class of each of Kafka's tools, by name without `kafka-`."""


@attrs.frozen
class Release:
    """One release: its jars, and the Java that runs them."""

    version: str
    jars: Path
    java: str

    def command(self, main: str, *arguments: str, heap: str = "256m", level: str = "WARN") -> list[str]:
        """The command that runs a main class; its log goes to standard error."""
        return [
            self.java,
            f"-Xmx{heap}",
            "-XX:+UseSerialGC",
            "-XX:TieredStopAtLevel=1",  # starts faster, and is fast enough
            "-Xlog:disable",
            "-Xlog:all=warning:stderr",  # by default, the JVM writes warnings between the output of a tool
            f"-Dyakt.level={level}",
            f"-Dlog4j.configuration=file:{_FILES / 'log4j.properties'}",
            f"-Dlog4j2.configurationFile=file:{_FILES / 'log4j2.properties'}",
            "-cp",
            f"{self.jars}/*",
            main,
            *arguments,
        ]

    def main_of(self, tool: str) -> str:
        """The main class of one of TOOLS in this release. Raises ConfigError if it has none."""
        main = self._find(tool)
        if main is None:
            raise ConfigError([f"Kafka {self.version} in {self.jars} has no kafka-{tool} ({TOOLS[tool]})"])
        return main

    def write_tools(self, directory: Path) -> None:
        """Write a script to `directory` for each tool of this release, named as in Kafka's own bin directory."""
        directory.mkdir(exist_ok=True)
        for tool in TOOLS:
            main = self._find(tool)
            if main is None:
                continue
            script = directory / f"kafka-{tool}.sh"
            script.write_text(f'#!/bin/sh\nexec {shell_words(self.command(main))} "$@"\n')
            script.chmod(0o700)

    def _find(self, tool: str) -> str | None:
        """The main class of one of TOOLS. 3.9 has no share groups, for example."""
        mains = (f"{package}.{TOOLS[tool]}" for package in _PACKAGES)
        classes = _classes_of(self.jars, self.version)
        return next((main for main in mains if main.replace(".", "/") + ".class" in classes), None)


def find_release(version: str | None, say: Callable[[str], None]) -> Release:
    """A release, by default that of $KAFKA_HOME, else DEFAULT. Downloads it if need be; `say` prints the progress.

    Raises ConfigError with one line that says what is missing and how to install it.
    """
    home = _home_jars()
    if home is not None and version in (None, home[0]):
        version, jars = home
        _check_version(version)
        return Release(version, jars, _find_java(version))
    version = version or DEFAULT
    _check_version(version)
    return cached_release(version, say)


def cached_release(version: str, say: Callable[[str], None]) -> Release:
    """Return any release from the cache, even one whose brokers cannot run on YAKt. Raises ConfigError."""
    jars = cache_directory() / version
    complete = jars / ".complete"
    lacks_maven = not complete.exists() and shutil.which("mvn") is None
    java = _find_java(version, lacks_maven=lacks_maven)
    if not complete.exists():
        try:
            jars.mkdir(parents=True, exist_ok=True)
            with jars.with_name(f"{jars.name}.lock").open("w") as lock:  # one process at a time
                fcntl.flock(lock, fcntl.LOCK_EX)
                if not complete.exists():
                    _fetch(version, jars, say)
                    complete.touch()
        except OSError as exc:
            raise ConfigError(
                [f"yakt: {exc.filename or jars}: {exc.strerror}; set YAKT_KAFKA to another directory"]
            ) from None
    return Release(version, jars, java)


def cache_directory() -> Path:
    """Where downloaded jars are kept, a directory for each release: $YAKT_KAFKA, else below the user's cache."""
    if place := os.environ.get("YAKT_KAFKA"):
        return Path(place)
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "yakt" / "kafka"


def _check_version(version: str) -> None:
    numbers = re.fullmatch(r"(\d+)\.(\d+)\.\d+", version)
    if numbers is None or (int(numbers[1]), int(numbers[2])) < (3, 9):
        raise ConfigError(
            [f"yakt: Kafka {version} cannot run on YAKt, which needs 3.9.0 or newer; tested are {', '.join(TRIED)}"]
        )


def _home_jars() -> tuple[str, Path] | None:
    """Version and jars of the Kafka in $KAFKA_HOME; None if that is not set. Raises ConfigError if it has none."""
    home = os.environ.get("KAFKA_HOME")
    if not home:
        return None
    libs = Path(home) / "libs"
    for jar in libs.glob("kafka_2.1[0-9]-*.jar"):
        if found := re.fullmatch(r"kafka_2\.\d+-(\d+\.\d+\.\d+)\.jar", jar.name):
            return found[1], libs
    raise ConfigError([f"yakt: KAFKA_HOME={home}: {libs} has no kafka_2.13-….jar; set it to an unpacked Kafka"])


def _find_java(version: str, *, lacks_maven: bool = False) -> str:
    """The path of a Java that can run this release. With `lacks_maven`, an error says to install both programs."""
    needed = 17 if int(version.partition(".")[0]) >= 4 else 11
    install = f"install Java {needed} or newer (Debian: apt-get install default-jre-headless)"
    if lacks_maven:
        install += ", and Maven for the download of Kafka (apt-get install maven)"
    home = os.environ.get("JAVA_HOME")
    java = shutil.which(f"{home}/bin/java" if home else "java")
    if java is None:
        where = f"JAVA_HOME={home} has no bin/java" if home else "there is no java on PATH"
        raise ConfigError([f"yakt: Kafka brokers need Java, but {where}: {install}"])
    major = java_major(java)
    if major is None or major < needed:
        raise ConfigError([f"yakt: {java} is Java {major or '(unknown)'}, but Kafka {version} needs more: {install}"])
    return java


@cache
def java_major(java: str) -> int | None:
    said = subprocess.run([java, "-version"], capture_output=True, text=True, check=False, stdin=subprocess.DEVNULL)
    found = re.search(r'version "(?:1\.)?(\d+)', said.stderr)
    return int(found[1]) if found else None


def _fetch(version: str, jars: Path, say: Callable[[str], None]) -> None:
    """Have Maven download the jars of a release into `jars`."""
    if shutil.which("mvn") is None:
        raise ConfigError(
            [
                f"yakt: Kafka {version} is not installed: set KAFKA_HOME to an unpacked Kafka, or install Maven "
                f"(Debian: apt-get install maven), which then downloads the jars once into {jars}"
            ]
        )
    say(f"Maven downloads Kafka {version} into {jars}, about 100 MB")
    profile = ["-P", "log4j2"] if int(version.partition(".")[0]) >= 4 else []
    command = [
        "mvn", "-B", "-f", str(_FILES / "pom.xml"), *profile, "dependency:copy-dependencies",
        f"-Dkafka.version={version}", f"-DoutputDirectory={jars}",
    ]  # fmt: skip
    errors = []
    with subprocess.Popen(
        command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as maven:
        try:
            assert maven.stdout is not None
            for line in _with_progress(maven.stdout, say):
                # Maven can put a terminal's control sequence before the label, and also labels empty lines.
                _, _, reason = line.partition("[ERROR]")
                if reason.strip():
                    errors.append(reason.strip())
        except BaseException:
            maven.kill()
            raise
    if maven.returncode != 0:
        why = (errors or ["it gives no reason"])[0]
        raise ConfigError([f"yakt: Maven could not download Kafka {version} (tested are {', '.join(TRIED)}): {why}"])


def _with_progress(lines: Iterable[str], say: Callable[[str], None]) -> Iterator[str]:
    """Yield Maven's output, and report progress through `say` periodically. Raises ConfigError after FETCH_S."""
    fetched = 0
    began = said_at = time.monotonic()
    for line in lines:
        yield line
        now = time.monotonic()
        if now - began > FETCH_S:
            raise ConfigError(
                [f"yakt: Maven did not download Kafka within {FETCH_S:g} s; run the command again to continue"]
            )
        fetched += " Downloaded from " in line
        if now - said_at >= _PROGRESS_S and fetched:
            said_at = now
            say(f"  {fetched} files downloaded")


@cache
def _classes_of(jars: Path, version: str) -> frozenset[str]:
    """The names of all class files in the jars with Kafka's tools."""
    names: set[str] = set()
    for jar in (*jars.glob(f"kafka-tools-{version}.jar"), *jars.glob(f"kafka_2.*-{version}.jar")):
        with zipfile.ZipFile(jar) as archive:
            names.update(archive.namelist())
    return frozenset(names)
