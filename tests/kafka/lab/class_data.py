"""Archives of parsed and verified classes (Java's class-data sharing), with which Kafka starts in half the CPU time.

An archive is built once for each release and each Java, from the classes that a server and some tools load. Benchmarks
of start times must not use one, because Kafka's own scripts do not.
"""

import fcntl
import os
import re
import shlex
import subprocess
import tempfile
import zlib
from pathlib import Path

import attrs

from tests.kafka.lab.releases import OLDEST_KRAFT
from tests.kafka.lab.tools import running_tools
from tests.support.polling import eventually
from tests.support.sockets import free_ports
from yakt.lab.dev.releases import Release, cache_directory

_SERVER = """
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@{controller}
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://{broker},CONTROLLER://{controller}
advertised.listeners=PLAINTEXT://{broker}
log.dirs={data}
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
group.initial.rebalance.delay.ms=0
"""


@attrs.frozen
class _ReleaseWithOption(Release):
    option: str

    def command(self, *arguments, **options):
        java, *words = super().command(*arguments, **options)
        return [java, self.option, *words]


def with_class_data(release: Release) -> Release:
    """The same release, whose commands use an archive. The first call on a machine builds it."""
    # Java rejects an archive once its own build or a jar has changed.
    inputs = [Path(release.java).resolve(), *sorted(release.jars.glob("*.jar"))]
    checksum = zlib.crc32(repr([(path, path.stat().st_mtime) for path in inputs]).encode())
    archive = cache_directory() / "class-data" / f"{release.version}-{checksum:08x}.jsa"
    archive.parent.mkdir(parents=True, exist_ok=True)
    with archive.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not archive.exists():
            with tempfile.TemporaryDirectory(dir=archive.parent) as scratch:
                # A truncated archive crashes Java, so only a complete one gets the name.
                _build(release, Path(scratch)).rename(archive)
    return _with_option(release, f"-XX:SharedArchiveFile={archive}")


def write_java_home(release, directory):
    """Return a `JAVA_HOME` whose Java uses the release's archive, for programs that build their own command lines."""
    java = directory / "bin" / "java"
    java.parent.mkdir(parents=True)
    java.write_text(f'#!/bin/sh\nexec {shlex.join([release.java, with_class_data(release).option])} "$@"\n')
    java.chmod(0o700)
    return directory


def _with_option(release, option):
    return _ReleaseWithOption(release.version, release.jars, release.java, option)


def _build(release, scratch):
    lines = [line for path in _list_classes(release, scratch) for line in path.read_text().splitlines()[:-1]]
    # Newer Javas number the classes of each list, and add those of other class loaders with their source.
    names = dict.fromkeys(re.sub(r" id: \d+$", "", line) for line in lines if " source: " not in line)
    merged = scratch / "merged"
    merged.write_text("\n".join(names) + "\n")
    archive = scratch / "archive"
    options = ["-Xshare:dump", f"-XX:SharedClassListFile={merged}", f"-XX:SharedArchiveFile={archive}"]
    done = subprocess.run([release.java, *options, "-cp", f"{release.jars}/*"], capture_output=True, timeout=600)
    assert done.returncode == 0, done.stdout[-2000:] + done.stderr[-2000:]
    with archive.open("rb") as file:
        os.fsync(file)
    return archive


def _list_classes(release, scratch):
    """Write and read a record. Return the files that list the loaded classes, whose last lines may be incomplete."""
    lists = [scratch / "server-classes", scratch / "tool-classes"]
    for_server, for_tools = (_with_option(release, f"-XX:DumpLoadedClassList={path}") for path in lists)
    broker, controller = (f"127.0.0.1:{port}" for port in free_ports(2))
    properties = scratch / "server.properties"
    properties.write_text(_SERVER.format(broker=broker, controller=controller, data=scratch / "data"))
    log = scratch / "server.log"
    topic = ("--bootstrap-server", broker, "--topic", "orders")
    with running_tools(for_tools) as tools, log.open("w") as output:
        tools("storage", "format", "--cluster-id", "MkU3OEVBNTcwNTJENDM2Qg", "--config", str(properties))
        command = for_server.command("kafka.Kafka", str(properties), heap="384m", level="INFO")
        with subprocess.Popen(command, stdout=output, stderr=output) as server:
            try:
                eventually(log.read_text, lambda text: "Kafka Server started" in text)
                tools("topics", *topic, "--create")
                tools("console-producer", *topic, stdin="hello\n")
                if release.version != OLDEST_KRAFT:  # Its consumer is in another package.
                    tools("console-consumer", *topic, "--from-beginning", "--max-messages", "1")
                tools("topics", *topic, "--describe")
                tools("configs", *topic, "--describe")
            finally:
                server.terminate()
    return lists
