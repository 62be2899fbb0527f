"""The commands that run the voters of each system. All have their default timeouts."""

from pathlib import Path

from tests.bench.crashes.cluster import say
from tests.bench.distance.clients import CLIENT_PORT
from tests.bench.quorums import CLUSTER_ID, LINGER_MS
from tests.kafka.lab.class_data import with_class_data
from tests.kafka.lab.kafka_controller import AT_3_9, UntunedController
from tests.kafka.lab.releases import NEWEST
from tests.kafka.lab.tools import running_tools
from tests.support.releases import run_release
from yakt.lab.dev.releases import Release, find_release

_PEER_PORT = 7101


def kafka_release() -> Release:
    """The first call may download it, which is impossible within the namespaces. No start of a JVM is timed."""
    return with_class_data(find_release(NEWEST, say))


def yakt_commands(directory: Path, hosts: dict[int, str], sources: dict[int, Path]) -> dict[int, list[str]]:
    voters = ", ".join(f'{{ id = {voter}, address = "{host}:{_PEER_PORT}" }}' for voter, host in hosts.items())
    commands = {}
    for voter, host in hosts.items():
        path = directory / f"voter{voter}.toml"
        path.write_text(
            f'cluster = {{ id = "{CLUSTER_ID}", voters = [{voters}] }}\n'
            f'node = {{ id = {voter}, data = "{directory}/voter{voter}" }}\n'
            f'peer.listen = "{host}:{_PEER_PORT}"\n'
            f'line.listen = "{host}:7201"\n'
            f'kafka.listen = "{host}:{CLIENT_PORT}"\n'
            "access.required = false\n"
        )
        commands[voter] = run_release(sources[voter], "serve", str(path))
    return commands


def kafka_commands(directory: Path, hosts: dict[int, str]) -> dict[int, list[str]]:
    release = kafka_release()
    commands = {}
    with running_tools(release) as tools:
        for voter, host in hosts.items():
            controller = UntunedController(
                id=voter,
                port=CLIENT_PORT,
                voters=[f"{other}@{hosts[other]}:{CLIENT_PORT}" for other in hosts],
                data=directory / f"voter{voter}",
                release=release,
                log_path=directory / f"voter{voter}.log",
                report=say,
                heap="1g",
                more={
                    "listeners": f"CONTROLLER://{host}:{CLIENT_PORT}",
                    "controller.quorum.append.linger.ms": str(LINGER_MS),
                    # Otherwise a restarted voter would still replay the writes of the warming when it has to lead.
                    "metadata.log.max.snapshot.interval.ms": "60000",
                },
            )
            controller.format(tools, CLUSTER_ID, *AT_3_9)
            commands[voter] = list(controller.command())
    return commands


def etcd_commands(directory: Path, hosts: dict[int, str]) -> dict[int, list[str]]:
    members = ",".join(f"voter{voter}=http://{host}:{_PEER_PORT}" for voter, host in hosts.items())
    return {
        voter: [
            "etcd",
            f"--name=voter{voter}",
            f"--data-dir={directory}/voter{voter}",
            f"--listen-client-urls=http://{host}:{CLIENT_PORT}",
            f"--advertise-client-urls=http://{host}:{CLIENT_PORT}",
            f"--listen-peer-urls=http://{host}:{_PEER_PORT}",
            f"--initial-advertise-peer-urls=http://{host}:{_PEER_PORT}",
            f"--initial-cluster={members}",
        ]
        for voter, host in hosts.items()
    }
