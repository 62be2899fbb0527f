"""`yakt apply` with nothing to do, for 3 and for 30 hosts that are 80 ms away: `python -m tests.bench.apply`, as root.

Each host has systemd, sshd and a real broker, and three also have a node. All of them share this machine's cores.
The directory is in a git repository with 10,000 commits.
"""

import statistics
import subprocess
import sys
import tempfile
from contextlib import contextmanager
from pathlib import Path

from tests.bench.degraded.network import run_ip
from tests.bench.distance.links import Link, open_sites
from tests.kafka.lab.releases import NEWEST
from tests.lifecycle import software, tasks
from tests.lifecycle.cluster import BROKERS, Cluster
from tests.lifecycle.hosts import running_hosts
from tests.lifecycle.root_directory import ADDRESSES, ADMIN
from tests.machines import host as machine
from tests.machines import wheels
from tests.support.releases import SOURCES

HOSTS = [f"b{number}" for number in range(1, 31)]
ADDED_AT_ONCE = 9
ROUNDS = 5
COMMITS = 10_000
_TIMED = """
import resource, subprocess, time
began = time.monotonic()
subprocess.run(["yakt", "apply", "cluster"], check=True, capture_output=True)
print(time.monotonic() - began, resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss * 1024 / 1e6)
"""


def relay():
    """This runs in the hosts' network, until its input ends. `links` knows the devices by other names."""
    run_ip("link property add dev bridge0 altname switch")
    with open_sites(["laptop", "servers"], Link(80)) as sites:
        for name in (ADMIN, *HOSTS):
            run_ip(f"link property add dev to-{name} altname port{ADDRESSES[name].rpartition('.')[2]}")
            sites.place("laptop" if name == ADMIN else "servers", ADDRESSES[name])
        print("ready", flush=True)
        sys.stdin.read()


@contextmanager
def distant_administrator(hosts):
    script = f"cd {SOURCES}; exec {sys.executable} -c 'from tests.bench.apply import relay; relay()'"
    with subprocess.Popen(hosts.sandbox.command(script), stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout.readline() == b"ready\n"
        yield


def add_history(cluster):
    """Each commit has another version of a broker's settings."""
    commit = "commit refs/heads/main\ncommitter Operator <operator@example.com> 0 +0000\ndata 0\n"
    change = "M 644 inline b1/server.properties\ndata <<END\nnum.io.threads={}\nEND\n"
    history = "".join(commit + change.format(number) for number in range(COMMITS))
    cluster.admin.run("cd cluster; git init -q -b main; git fast-import --quiet; git add -A", input=history)


def measure(cluster):
    rounds = [map(float, cluster.admin.run("python3", input=_TIMED).split()) for _ in range(ROUNDS)]
    return [statistics.median(figures) for figures in zip(*rounds, strict=True)]


def compare_sizes(hosts, wheel):
    cluster = Cluster(hosts, has_brokers=True)
    cluster.nodes = list(BROKERS)
    kafka = software.find_kafka(NEWEST)
    for host in hosts.boot(*HOSTS):
        software.install_kafka(host, kafka)
        (host.root / "yakt-reserve").touch()  # Real reserves would take 30 GiB.

    with distant_administrator(hosts):
        tasks.set_up_by_apply(cluster, wheel)
        add_history(cluster)
        small_s, small_mb = measure(cluster)
        for first in range(len(BROKERS), len(HOSTS), ADDED_AT_ONCE):
            cluster.operator.type(f"yakt init cluster --add-brokers {','.join(HOSTS[first : first + ADDED_AT_ONCE])}")
            cluster.operator.apply()
        large_s, large_mb = measure(cluster)
    print(f"3 hosts: {small_s:.1f} s, {small_mb:.0f} MB; 30 hosts: {large_s:.1f} s, {large_mb:.0f} MB")
    print(f"ratio of the times: {large_s / small_s:.2f}")


def main():
    with tempfile.TemporaryDirectory() as scratch:
        sources, dist, directory, bytecode = (Path(tempfile.mkdtemp(dir=scratch)) for _ in range(4))
        wheel = wheels.of_working_tree(sources, dist)
        with running_hosts(directory, bytecode) as hosts:
            machine.run("install", "-m", "644", wheel.file, hosts.shared)
            compare_sizes(hosts, wheel)


if __name__ == "__main__":
    main()
