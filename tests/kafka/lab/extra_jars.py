"""Jars of Kafka that brokers and tools do not need. Maven downloads each one when a test first asks for it."""

import shutil
import subprocess
import tempfile
from pathlib import Path

from yakt.errors import ConfigError
from yakt.lab.dev.releases import FETCH_S, cache_directory

CONNECT_RELEASE = "4.3.1"
"""The newest tested release whose connectors are published as jars."""


def find_tiered_storage(version: str) -> Path:
    """The jar with LocalTieredStorage, Kafka's plugin that keeps remote segments in a directory."""
    return _find("kafka-storage", version, "test")


def find_connectors() -> list[Path]:
    """The jars of MirrorMaker 2 and of the file connectors. The release CONNECT_RELEASE has the rest of Connect."""
    return [_find(name, CONNECT_RELEASE) for name in ("connect-mirror", "connect-mirror-client", "connect-file")]


def _find(name: str, version: str, *classifier: str) -> Path:
    """The path of one jar, without its dependencies. Raises ConfigError."""
    jar = cache_directory() / "extra" / f"{'-'.join([name, version, *classifier])}.jar"
    if jar.exists():
        return jar
    if shutil.which("mvn") is None:
        raise ConfigError([f"{jar.name} is missing; install Maven to download it (Debian: apt-get install maven)"])

    artifact = ":".join(["org.apache.kafka", name, version, "jar", *classifier])
    jar.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=jar.parent) as scratch:
        copy_from_maven(artifact, Path(scratch))
        return Path(scratch, jar.name).rename(jar)


def copy_from_maven(artifact: str, directory: Path) -> None:
    done = subprocess.run(
        ["mvn", "-B", "dependency:copy", f"-Dartifact={artifact}", f"-DoutputDirectory={directory}"],
        capture_output=True, text=True, check=False, timeout=FETCH_S, stdin=subprocess.DEVNULL,
    )  # fmt: skip
    if done.returncode != 0:
        raise ConfigError([f"Maven could not download {artifact}: {done.stdout[-1000:]}"])
