"""Podman as the engine behind Docker's Compose client, in namespaces of its own that have no route out.

No registry is used. Compose builds tools/Containerfile on a stand-in for that file's base image. The stand-in
for apache/kafka has Kafka's jars. As in the published image, Kafka's own class turns the variables into a file.
"""

import os
import re
import shutil
import subprocess
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.kafka.lab.releases import NEWEST
from tests.machines.host import run
from tests.machines.kubernetes.images import base_files
from tests.support.networks import assert_isolated
from tests.support.polling import eventually
from tests.support.releases import SOURCES
from yakt.lab.dev.releases import TOOLS, cached_release

CONDA = SOURCES / ".venv/programs"
COMPOSE = Path(shutil.which("docker-compose") or CONDA / "bin/docker-compose")
PACKAGES = {"podman": "podman", "crun": "crun", "iptables": "iptables", "mmdebstrap": "mmdebstrap", "kcat": "kcat"}
_JAVA = "/opt/jvm/bin/java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp '/opt/kafka/libs/*'"
_RUN_KAFKA = f"""\
said=$({_JAVA} kafka.docker.KafkaDockerWrapper setup --default-configs-dir /etc/kafka/docker \\
    --mounted-configs-dir /mnt/shared/config --final-configs-dir /opt/kafka/config 2>&1) ||
    case $said in *"already formatted"*) ;; *) echo "$said"; exit 1 ;; esac
exec {_JAVA} -Dlog4j2.level=INFO ${{KAFKA_HEAP_OPTS:--Xmx512m}} $KAFKA_OPTS \\
    kafka.Kafka /opt/kafka/config/server.properties
"""
_KAFKA_RECIPE = """\
FROM {base}
COPY jvm /opt/jvm
COPY kafka /opt/kafka
COPY docker /etc/kafka/docker
RUN useradd --uid 1000 appuser && mkdir -p /opt/kafka/config /mnt/shared/config /var/lib/kafka/data
RUN chown -R appuser /opt/kafka/config /var/lib/kafka
USER appuser
CMD ["sh", "/etc/kafka/docker/run"]
"""
_DOCKER = """\
#!/bin/sh
[ "$1" = compose ] || exec podman "$@"
shift
exec {compose} "$@"
"""
_HEALTH_CHECKS = """
while sleep 2; do
    podman ps -q --filter health=starting --filter health=unhealthy | xargs -rn1 podman healthcheck run
done
"""
"""Podman leaves the health checks to systemd, which does not run here."""


class Engine:
    """`home` is a file system in memory that only the commands of `run` see."""

    def __init__(self, holder, directory):
        self._directory = directory
        self.home = directory / "home"
        children = f"--pid=/proc/{holder.pid}/ns/pid_for_children"
        variables = {
            "PATH": f"{directory}/bin:{os.environ['PATH']}",
            "CONTAINERS_CONF": directory / "containers.conf",
            "CONTAINERS_STORAGE_CONF": directory / "storage.conf",
            "DOCKER_HOST": f"unix://{self.home}/socket",
            "DOCKER_CONFIG": directory,
            "DOCKER_BUILDKIT": 0,  # Podman has only Docker's older interface for builds.
        }
        self._namespaces = ("nsenter", f"--target={holder.pid}", "--net", "--mount", children)
        self._variables = [f"{name}={value}" for name, value in variables.items()]

    def entering(self, directory):
        """The words that run a command beside the engine, in this directory."""
        return (*self._namespaces, "env", f"--chdir={directory}", *self._variables)

    def run(self, *words, cwd=SOURCES, **options):
        """What the command has printed."""
        return run(*self.entering(cwd), *words, **options)

    def type(self, script, cwd=SOURCES):
        """Run the lines of a manual's block. Each must succeed."""
        return self.run("bash", "-ec", f"set -o pipefail\n{script}", cwd=cwd)

    def _start(self):
        assert_isolated(self.entering("/"))
        self._configure()
        self.run("ip", "link", "set", "lo", "up")
        for path in (self.home, "/run"):
            self.run("mount", "-t", "tmpfs", "tmpfs", path)

        # The containers use no cgroups, but crun 1.8 refuses to start where it sees both versions of them.
        self.run("sh", "-c", "! mountpoint -q /sys/fs/cgroup/unified || umount /sys/fs/cgroup/unified")

        self._build_images()
        for service in ('podman system service --time=0 "$DOCKER_HOST"', _HEALTH_CHECKS):
            self.run("sh", "-c", f"({service}) > /dev/null 2>&1 &")
        eventually(lambda: "socket" in self.run("ls", self.home).split())

    def _configure(self):
        home = self.home
        home.mkdir()
        _write(self._directory / "config.json", "{}")
        _write(self._directory / "bin/docker", _DOCKER.format(compose=COMPOSE))
        _write(
            self._directory / "containers.conf",
            'containers = { cgroups = "disabled", default_ulimits = [], default_sysctls = [], '
            'log_driver = "k8s-file" }\n'
            f'network = {{ network_backend = "netavark", network_config_dir = "{home}/networks" }}\n'
            'engine = { cgroup_manager = "cgroupfs", events_logger = "file", runtime = "crun", '
            f'tmp_dir = "{home}/libpod" }}\n',
        )
        storage = f'driver = "overlay", graphroot = "{home}/root", runroot = "/run/storage"'
        _write(self._directory / "storage.conf", f"storage = {{ {storage} }}\n")

    def _build_images(self):
        recipe = SOURCES / "tools/Containerfile"
        base, python = re.search(r"^FROM (python:([\d.]+)-slim)", recipe.read_text(), re.MULTILINE).groups()
        variables = ("PATH=/usr/local/bin:/usr/sbin:/usr/bin", "PIP_NO_INDEX=1", "PIP_FIND_LINKS=/wheels")
        changes = (f"--change=ENV {variable}" for variable in variables)
        self.run("podman", "import", *changes, base_files(python), f"docker.io/library/{base}")

        build = ("podman", "build", "--network=none", "--pull-never", "--format=docker")
        context = _write_kafka_context(self._directory / "kafka", base)
        self.run(*build, f"--tag=docker.io/apache/kafka:{NEWEST}", context)
        shutil.rmtree(context)


def _write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(0o755)


def _write_kafka_context(context, base):
    release = cached_release(NEWEST, print)
    shutil.copytree(CONDA / "lib/jvm", context / "jvm", ignore_dangling_symlinks=True)
    shutil.copytree(release.jars, context / "kafka/libs")
    for tool in TOOLS:
        _write(context / f"kafka/bin/kafka-{tool}.sh", f'#!/bin/sh\nexec {_JAVA} {release.main_of(tool)} "$@"\n')
    _write(context / "docker/run", _RUN_KAFKA)
    for name in ("server.properties", "log4j.properties", "tools-log4j.properties"):
        _write(context / "docker" / name, "")
    for name in ("log4j2.yaml", "tools-log4j2.yaml"):
        _write(context / "docker" / name, "Configuration: {Loggers: {Root: {level: INFO}, Logger: []}}\n")
    _write(context / "Containerfile", _KAFKA_RECIPE.format(base=base))
    return context


@contextmanager
def running_engine(directory: Path):
    """All containers end with the first process of the namespaces, which ends when its standard input is closed."""
    missing = [package for program, package in PACKAGES.items() if shutil.which(program) is None]
    missing += [f"conda-forge's {path.name}" for path in (COMPOSE, CONDA / "lib/jvm") if not path.exists()]
    if missing or os.geteuid() != 0:
        pytest.skip(f"needs root, and what `.ci/run --before-release containers` installs; missing: {missing}")

    namespaces = ("unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc")
    command = (*namespaces, "bash", "-c", "echo ready; cat; exit")  # While bash waits for cat, it reaps all orphans.
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as holder:
        assert holder.stdout.readline() == "ready\n"
        engine = Engine(holder, directory)
        engine._start()
        yield engine
