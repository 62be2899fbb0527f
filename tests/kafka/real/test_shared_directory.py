"""Kafka's controller and the node that replaces it are both started on one directory, as after a reboot."""

import attrs
import pytest
import trio

from tests.kafka.lab.kafka_controller import KafkaController
from tests.kafka.real.kafka_quorum import STANDALONE, START_S, VOTERS, KafkaQuorum
from tests.support.kafka_lock import REFUSAL, state_of
from tests.support.releases import SOURCES, check_out, run_release
from yakt import cli
from yakt.client.trio_client import open_client
from yakt.lab.dev import processes
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs
from yakt.storage.format import LOG_DIRECTORY

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]
WITHOUT_LOCK = "2748daa1"


def formatted(tools, how, directory):
    """A node's configuration, and a quorum of one controller with the same id, port and directory."""
    [config] = dev_configs(directory, nodes=1, base_port=0)
    address = config.kafka.listen
    controller = KafkaController(
        id=1, port=address.port, voters=[f"1@{address}"] if how == VOTERS else [], data=config.node.data,
        release=tools.release, log_path=directory / "kafka.log", report=print,
        more={} if how == VOTERS else {"controller.quorum.bootstrap.servers": str(address)},
    )  # fmt: skip
    kafka = KafkaQuorum(tools, [controller])
    kafka.format(how, config.cluster.id)
    return attrs.evolve(config, http=None), kafka


async def ask(node, line):
    async with open_client(str(node.line_address)) as client:
        return await client.ask_line(f"{line} timeout=60000", timeout=START_S)


async def serve(cluster):
    cluster.start(1)
    await cluster.wait_serving()


async def stop(node):
    node.terminate()
    await node.wait_until("down")


async def is_kept_out(second, first, data, nursery):
    """Start `second` while `first` has the directory. `first` is paused, so that any change would be the other's."""
    first.pause()
    second.log_path.write_text("")
    await trio.sleep(0.5)  # No event tells that all threads have left their system calls.
    before = state_of(data)
    second.start(nursery)
    with trio.fail_after(START_S):
        await second.wait_until("down", "serving")
    assert state_of(data) == before
    first.resume()
    return (REFUSAL if second.noun == "node" else "Failed to acquire lock on file .lock") in second.log_path.read_text()


@pytest.mark.parametrize(("version", "how"), [("3.9.1", VOTERS), ("4.4.0", STANDALONE)])
async def test_whichever_starts_second_changes_nothing(kafka_tools, version, how, tmp_path, tmp_path_factory):
    config, kafka = formatted(kafka_tools(version), how, tmp_path)
    [controller], data = kafka.controllers, config.node.data
    sources = SOURCES

    def command(file):
        return run_release(sources, "serve", str(file))

    async with open_cluster([config], tmp_path, print, command=command) as cluster, trio.open_nursery() as nursery:
        node = cluster.nodes[1]
        try:
            await kafka.start(nursery)
            for _ in range(2):
                assert await is_kept_out(node, controller, data, nursery)
            await kafka.stop()

            # An earlier release migrates the controller, and is upgraded.
            sources = check_out(WITHOUT_LOCK, tmp_path_factory.mktemp("release"))
            await serve(cluster)
            await ask(node, "QUOTA SET user=before producer_byte_rate=1")
            await stop(node)
            sources = SOURCES
            await serve(cluster)
            for _ in range(2):
                assert await is_kept_out(controller, node, data, nursery)
            await ask(node, "QUOTA SET user=after producer_byte_rate=2")

            # The rollback follows a crash, which leaves the node's file. Then the controller is migrated again.
            await node.kill()
            await kafka.start(nursery)
            assert await is_kept_out(node, controller, data, nursery)
            await kafka.stop()
            await serve(cluster)
            assert await is_kept_out(controller, node, data, nursery)
            assert len((await ask(node, "QUOTA LIST")).rows) == 2
            await stop(node)
        finally:
            processes.kill_all([controller])
    assert cli.main(["log", str(data), "--verify"]) == 0


@pytest.mark.parametrize("how", [VOTERS, STANDALONE])
async def test_the_metadata_shell_reads_a_formatted_node_until_kafka_has_used_it(kafka_tools, how, tmp_path):
    tools = kafka_tools("4.4.0")
    config, kafka = formatted(tools, how, tmp_path)
    [controller], data = kafka.controllers, config.node.data
    async with open_cluster([config], tmp_path, print) as cluster, trio.open_nursery() as nursery:
        node = cluster.nodes[1]
        try:
            await serve(cluster)
            await ask(node, "QUOTA SET user=alice producer_byte_rate=1")
            await ask(node, "SNAPSHOT CREATE wait=true")
            snapshot = max((data / LOG_DIRECTORY).glob("*.checkpoint"))
            tools.metadata_shell(snapshot, "ls", "/image/clientQuotas", wanted="alice")
            await stop(node)

            await kafka.start(nursery)
            await kafka.stop()
            await serve(cluster)  # This start removes Kafka's indexes.
            await stop(node)
            await serve(cluster)
            assert await is_kept_out(controller, node, data, nursery)
        finally:
            processes.kill_all([controller])
