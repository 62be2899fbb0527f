"""MirrorMaker 2 and Kafka Connect as processes. Their release is `extra_jars.CONNECT_RELEASE`."""

import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from tests.kafka.lab.cluster import WAIT_S
from tests.kafka.lab.extra_jars import find_connectors
from yakt.lab.dev.releases import Release

MIRROR_MAKER = "org.apache.kafka.connect.mirror.MirrorMaker"
WORKER = "org.apache.kafka.connect.cli.ConnectDistributed"


def mirror_properties(source: str, target: str, topics: str) -> dict[str, str]:
    """The properties with which MirrorMaker copies each topic NAME to `source.NAME`, with its configs and ACLs.

    `source` and `target` are bootstrap servers, and `topics` is a regular expression. What MirrorMaker does every ten
    minutes by default, it does every second here.
    """
    replicated = ("", "checkpoints.topic.", "heartbeats.topic.", "offset-syncs.topic.")
    stores = ("offset.storage.", "status.storage.", "config.storage.")
    return {
        "clusters": "source,target",
        "source.bootstrap.servers": source,
        "target.bootstrap.servers": target,
        "source->target.enabled": "true",
        "source->target.topics": topics,
        "emit.heartbeats.enabled": "false",  # Heartbeats would need a second worker, for the opposite direction.
        "emit.checkpoints.enabled": "false",
        "refresh.topics.interval.seconds": "1",
        "sync.topic.configs.interval.seconds": "1",
        "sync.topic.acls.interval.seconds": "1",
        "offset.storage.partitions": "1",
        "status.storage.partitions": "1",
        # Scanning all classes for plugins takes many seconds. MirrorMaker and its worker would each do that.
        "plugin.discovery": "service_load",
        "target.plugin.discovery": "service_load",
        **{f"{prefix}replication.factor": "1" for prefix in (*replicated, *stores)},
    }


def command_of(release: Release, main: str) -> list[str]:
    """The command of MIRROR_MAKER or a WORKER, without the path of its properties."""
    command = release.command(main, heap="384m", level="INFO")
    command[command.index("-cp") + 1] += "".join(f":{jar}" for jar in find_connectors())
    return command


@contextmanager
def running_connect(release: Release, main: str, properties: Mapping[str, str], directory: Path) -> Iterator[Path]:
    """Run MIRROR_MAKER or a WORKER, and yield the path of its log. This does not wait until the program works.

    At the end the program is stopped with SIGTERM, so that it commits its offsets.
    """
    directory.mkdir(parents=True, exist_ok=True)
    path = directory / "connect.properties"
    path.write_text("".join(f"{key}={value}\n" for key, value in properties.items()))
    command = [*command_of(release, main), str(path)]

    log_path = directory / "connect.log"
    with (
        log_path.open("a") as log,
        subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log) as process,
    ):
        try:
            yield log_path
            process.terminate()
            process.wait(WAIT_S)
        finally:
            process.kill()
