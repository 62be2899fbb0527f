"""Downloads the jars with the tests of a Kafka release, and compiles the adapter against them."""

import fcntl
import hashlib
import os
import re
import shutil
import subprocess
import tempfile
import zipfile
from pathlib import Path

import attrs

from yakt.errors import ConfigError
from yakt.lab.dev.releases import FETCH_S, cache_directory

ADAPTER = Path(__file__).with_name("adapter")
POM = Path(__file__).with_name("pom.xml")
QUICK_START = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC")
JUNIT = {"4.0": "5.10.2", "4.1": "5.13.1", "4.2": "5.13.1", "4.3": "5.14.3", "4.4": "5.14.3"}
"""The version of JUnit for each series of Kafka. Kafka's harness uses classes of JUnit that change between versions."""
_WITH_TESTS = ("kafka_2.13", "kafka-server", "kafka-storage", "kafka-tools")
_CONFLICTING = "bcprov-jdk15,bcprov-jdk15on,xml-apis"
"""Old dependencies of the Kerberos server, which would hide the classes of newer ones."""


@attrs.frozen
class Jars:
    release: str
    directory: Path
    adapter: Path

    def with_tests(self):
        return [self.directory / f"{module}-{self.release}-test.jar" for module in _WITH_TESTS]

    def class_path(self):
        return os.pathsep.join(map(str, sorted(self.directory.glob("*.jar"))))


def find_jars(release, say=print):
    """Download and compile what the cache lacks. Raises ConfigError."""
    series = _series(release)
    directory = cache_directory() / "suite" / f"{release}-{_digest([POM])}"
    sources = sorted(ADAPTER.glob("*.java"))
    jars = Jars(release, directory, directory / "adapter" / f"{_digest(sources)}.jar")
    jars.adapter.parent.mkdir(parents=True, exist_ok=True)

    with (directory / ".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (directory / ".complete").exists():
            say(f"Maven downloads the tests of Kafka {release} into {directory}")
            _download(jars, series)
            (directory / ".complete").touch()
        if not jars.adapter.exists():
            _compile(jars, sources)
    return jars


def require(program, package):
    if shutil.which(program) is None:
        raise ConfigError([f"Kafka's tests need {program}: install it (Debian: apt-get install {package})"])


def _series(release):
    parts = re.fullmatch(r"(\d+\.\d+)\.\d+", release)
    if parts is None:
        raise ConfigError([f"{release!r} is not a release of Kafka: give three numbers, such as 4.4.0"])
    if parts[1] not in JUNIT:
        known = ", ".join(JUNIT)
        raise ConfigError([f"the adapter does not know the test harness of Kafka {release}: use a release of {known}"])
    return parts[1]


def _digest(files):
    return hashlib.sha256(b"".join(file.read_bytes() for file in files)).hexdigest()[:12]


def _download(jars, series):
    require("mvn", "maven")
    properties = {
        "kafka.version": jars.release,
        "junit.version": JUNIT[series],
        "fixtures": "test-fixtures" if series >= "4.4" else "test",
        "excludeArtifactIds": _CONFLICTING,
        "outputDirectory": jars.directory,
    }
    options = [f"-D{name}={value}" for name, value in properties.items()]
    command = ["mvn", "-q", "-B", "-f", POM, "dependency:copy-dependencies", *options]
    _run(command, f"Maven could not download the tests of Kafka {jars.release}")


def _compile(jars, sources):
    require("javac", "default-jdk-headless")
    with tempfile.TemporaryDirectory(dir=jars.adapter.parent) as name:
        classes = Path(name)
        options = [f"-J{option}" for option in QUICK_START]
        command = ["javac", *options, "-proc:none", "-nowarn", "-cp", jars.class_path(), "-d", classes, *sources]
        _run(command, f"the adapter does not compile with Kafka {jars.release}; it needs Java 17 or newer")

        with zipfile.ZipFile(classes / "new.jar", "w") as jar:
            jar.writestr("META-INF/MANIFEST.MF", "Premain-Class: adapter.Agent\n")
            for file in classes.rglob("*.class"):
                jar.write(file, file.relative_to(classes))
        (classes / "new.jar").rename(jars.adapter)


def _run(command, problem):
    environment = {"MAVEN_OPTS": " ".join(QUICK_START), **os.environ}
    try:
        subprocess.check_output(
            command, stdin=subprocess.DEVNULL, stderr=subprocess.STDOUT, text=True, timeout=FETCH_S, env=environment
        )
    except subprocess.CalledProcessError as exc:
        raise ConfigError([f"{problem}:\n{exc.output[:2000]}"]) from None
    except subprocess.TimeoutExpired:
        raise ConfigError([f"{problem} within {FETCH_S:g} s: run the command again to continue"]) from None
