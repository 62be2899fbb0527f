"""Kafka's own controllers, as processes."""

from collections.abc import Mapping, Sequence
from pathlib import Path

import attrs

from tests.kafka.lab.tools import Tools
from yakt.lab.dev.processes import Process
from yakt.lab.dev.releases import Release

AT_3_9 = ("--release-version", "3.9-IV0")
"""For `format`: the features of a new cluster of YAKt."""
_STARTED = "Kafka Server started"


@attrs.define(eq=False, kw_only=True)
class KafkaController(Process):
    """One controller. `voters` are `id@host:port` of all controllers; `more` are properties that override the
    others, and leave one out if they are empty."""

    noun: str = "controller"
    port: int
    voters: Sequence[str]
    data: Path
    release: Release
    heap: str = "384m"
    more: Mapping[str, str] = attrs.field(factory=dict)

    @property
    def properties_path(self) -> Path:
        """Its configuration file, beside its log."""
        return self.log_path.with_suffix(".properties")

    def command(self) -> Sequence[str]:
        """The command that starts it, after its configuration was written."""
        self.prepare()
        return self.release.command("kafka.Kafka", str(self.properties_path), heap=self.heap, level="INFO")

    def is_serving_line(self, line: str) -> bool:
        """Whether a line of its log says that it serves."""
        return _STARTED in line

    def prepare(self) -> None:
        """Write its configuration."""
        properties = {
            "process.roles": "controller",
            "node.id": str(self.id),
            "controller.quorum.voters": ",".join(self.voters),
            "controller.listener.names": "CONTROLLER",
            "listeners": f"CONTROLLER://127.0.0.1:{self.port}",
            "listener.security.protocol.map": "CONTROLLER:PLAINTEXT",
            "log.dirs": str(self.data),
            **self.more,
        }
        self.properties_path.write_text("".join(f"{key}={value}\n" for key, value in properties.items() if value))

    def format(self, tools: Tools, cluster_id: str, *more: str) -> None:
        """Format its directory with `kafka-storage.sh`, which chooses the newest features unless told otherwise."""
        self.prepare()
        tools("storage", "format", "-t", cluster_id, "-c", str(self.properties_path), *more)


class UntunedController(KafkaController):
    """A controller with the garbage collector and the compiler that Kafka's own scripts choose."""

    def command(self) -> Sequence[str]:
        """The command with the options of kafka-server-start.sh, instead of those for a faster start."""
        java, *words = super().command()
        return [
            java,
            f"-Xms{self.heap}",
            "-XX:+UseG1GC",
            "-XX:MaxGCPauseMillis=20",
            "-XX:InitiatingHeapOccupancyPercent=35",
            "-XX:+ExplicitGCInvokesConcurrent",
            "-XX:MaxInlineLevel=15",
            "-XX:-UseDynamicNumberOfCompilerThreads",  # ours: the CPU time of a thread that has ended cannot be read
            *(word for word in words if word not in ("-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1")),
        ]
