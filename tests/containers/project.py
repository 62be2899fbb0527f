"""A Compose project, and the checkout from which its nodes are built."""

import re
import shutil
import sys
from contextlib import contextmanager

import yaml

from tests.kafka.lab.releases import NEWEST
from tests.machines.host import run
from tests.support.polling import eventually
from tests.support.releases import SOURCES

KAFKA_IMAGE = f"apache/kafka:{NEWEST}"
BROKERS = "127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094"
PRIVATE_FILES = ("cluster/admin/ca.key", "data/node1/meta.properties", ".venv/pyvenv.cfg", ".git/config")
"""What a checkout has after some use, besides the files of the repository."""


def write_checkout(directory):
    """Write every file of the working tree, and PRIVATE_FILES, as a user with `umask 027` would."""
    listed = run("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", cwd=SOURCES)
    for name in listed.split("\0"):
        if (SOURCES / name).is_file():
            (directory / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(SOURCES / name, directory / name)

    for name in PRIVATE_FILES:
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text("private\n")
    run("chmod", "-R", "g-w,o=", directory)
    return directory


class Project:
    """A directory with a Compose file. The clients run outside the containers, and use the published ports."""

    def __init__(self, engine, directory):
        self.engine = engine
        self.directory = directory
        self.acknowledged = []
        self.login = ()
        """The options with which kcat logs in."""

    def compose(self, *words, **options):
        return self.engine.run("docker", "compose", *words, cwd=self.directory, **options)

    def override(self, settings):
        (self.directory / "compose.override.yaml").write_text(yaml.safe_dump(settings))

    def yakt(self, *words, **options):
        return self.engine.run(sys.executable, "-m", "yakt", *words, "--timeout=60s", **options)

    def write(self, topic):
        values = [f"record {len(self.acknowledged) + number}" for number in range(100)]
        options = ("-Xacks=all", "-Xenable.idempotence=true", "-Xmax.in.flight=1", "-Xmessage.timeout.ms=120000")
        self.engine.run("kcat", "-b", BROKERS, "-Pq", "-t", topic, *options, *self.login, input="\n".join(values))
        self.acknowledged += values

    def assert_all_records_remain(self, topic):
        """A new leader shows its last records only after its followers have fetched them."""

        def read():
            consumer = ("kcat", "-b", BROKERS, "-Ceq", "-t", topic, *self.login)
            printed = self.engine.run("timeout", "20", *consumer, check=False)
            return sorted(re.findall(r"^record \d+$", printed, re.MULTILINE))

        eventually(read, lambda values: values == sorted(self.acknowledged), within_s=60)

    def wait_until_in_sync(self):
        eventually(lambda: "OK count=0" in self.yakt("partition", "list", "--under-replicated", check=False))


@contextmanager
def used(engine, directory):
    project = Project(engine, directory)
    try:
        yield project
    finally:
        print(project.compose("logs", "--tail=60", check=False))
        project.compose("down", "--volumes", "--timeout=0")
