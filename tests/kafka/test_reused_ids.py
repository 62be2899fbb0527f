"""What the nodes say when a broker registers with an id that another process, or other directories, had before."""

import pytest
import trio
from msgspec.structs import replace

from tests.controller.cluster import SETTINGS, Cluster
from tests.kafka.live_quorum import ask, registration, running
from tests.logs import capture_logs
from tests.node.cluster import parse
from yakt.controller.registrations import FEATURES
from yakt.kafka import apis
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import brokers
from yakt.metadata.commands import RegisterKafkaBroker
from yakt.metadata.records import RegisterBrokerRecord
from yakt.net.log_limiter import REASONS_MAX

pytestmark = pytest.mark.usefixtures("autojump_clock")

BY_HAND = "BROKER REGISTER 11 host=localhost port=9092 session=3600000 alive=true"
WITH_INCARNATION = f"{BY_HAND} incarnation=9vsFxkUMQOKGDi9vZ31sLA"
UNREGISTER = "BROKER UNREGISTER 11"


async def send(nodes, api, version, request):
    client = await nodes.servers[1].connect()
    async with client.stream:
        return await client.ask(api, version, request, "broker")


async def register(nodes, start=1, disks="a", broker_id=11):
    """Register with one log directory for each letter of `disks`."""
    directories = tuple(f"{broker_id}{disk}".encode().ljust(16, b"d") for disk in disks)
    request = replace(registration(broker_id, start=start), log_dirs=directories)
    return await send(nodes, apis.BROKER_REGISTRATION, 4, request)


async def heartbeat(nodes, epoch, *, shut_down=False):
    request = brokers.BrokerHeartbeatRequest(11, epoch, 1 << 40, False, shut_down)
    assert not (await send(nodes, apis.BROKER_HEARTBEAT, 1, request)).error_code


async def restart(nodes, disks):
    """Start broker 11 again, which repeats its registration until the old session has ended."""
    for _ in range(10):
        if not (await register(nodes, 2, disks)).error_code:
            return
        await trio.sleep(2)
    pytest.fail("the broker is still refused")


def about_directories(logs):
    return [log for log in logs if "log.dirs" in log.get("reason", "")]


# --- new directories


@pytest.mark.parametrize(("before", "after"), [("a", "x"), ("ab", "xy")])
async def test_one_warning_names_log_dirs_when_all_directories_of_a_broker_are_new(before, after):
    async with running() as nodes:
        await heartbeat(nodes, (await register(nodes, 1, before)).broker_epoch)
        with capture_logs() as logs:
            await restart(nodes, after)
            await trio.sleep(60)
            assert not (await register(nodes, 2, after)).error_code
        [warning] = about_directories(logs)
        assert warning["log_level"] == "warning"
        assert warning["reason"].startswith("all log directories of broker 11 are new")


@pytest.mark.parametrize(
    ("after", "shut_down"),
    [
        pytest.param("ab", False, id="killed"),
        pytest.param("ba", True, id="rolled"),
        pytest.param("ax", True, id="one disk replaced"),
        pytest.param("abx", True, id="disk added"),
    ],
)
async def test_a_broker_that_keeps_a_directory_gets_no_warning(after, shut_down):
    async with running() as nodes:
        with capture_logs() as logs:
            epoch = (await register(nodes, 1, "ab")).broker_epoch
            await heartbeat(nodes, epoch)
            await heartbeat(nodes, epoch, shut_down=shut_down)
            await restart(nodes, after)
        assert about_directories(logs) == []


@pytest.mark.parametrize("line", [BY_HAND, WITH_INCARNATION])
async def test_a_broker_that_takes_over_from_a_made_up_one_gets_no_warning(line):
    async with running() as nodes:
        await ask(nodes, line.replace("3600000", "3000"))
        with capture_logs() as logs:
            await restart(nodes, "a")
        assert about_directories(logs) == []


async def test_a_broker_whose_earlier_registration_has_no_directories_gets_no_warning():
    """A metadata.version from before Kafka 3.7 stores none."""
    cluster = Cluster()
    cluster.write(RegisterBrokerRecord(11, cluster.new_uuid(), cluster.image.end_offset, (), FEATURES, None))
    cluster.wait(60)
    directories = (cluster.new_uuid(),)
    command = RegisterKafkaBroker(11, SETTINGS.cluster_id, cluster.new_uuid(), (), FEATURES, None, directories)
    assert "warning" not in cluster.do(command)


async def test_a_client_that_registers_ever_new_directories_cannot_flood_the_log():
    async with running(1) as nodes:
        with capture_logs() as logs:
            for start, disk in enumerate("abc"):
                for broker_id in range(11, 31):
                    assert not (await register(nodes, start, disk, broker_id)).error_code
        assert len(about_directories(logs)) == REASONS_MAX


# --- an id that BROKER REGISTER holds


async def said_after_refusals(nodes, holder_epoch=None):
    """The log, HEALTH and EXPLAIN after a broker has been refused for longer than a crash can explain."""
    with capture_logs() as logs:
        for _ in range(12):
            if holder_epoch is not None:
                await heartbeat(nodes, holder_epoch)
            assert (await register(nodes, start=2)).error_code == ErrorCode.DUPLICATE_BROKER_REGISTRATION
            await trio.sleep(2)
    explanation = await nodes.servers[2].service.submit(parse("EXPLAIN broker/11"))
    return str(logs), str(await ask(nodes, "HEALTH", at=2)), str(explanation.rows)


@pytest.mark.parametrize("line", [BY_HAND, WITH_INCARNATION])
async def test_the_log_health_and_explain_say_how_to_free_the_id_of_a_made_up_broker(line):
    async with running() as nodes:
        await ask(nodes, line)
        for text in await said_after_refusals(nodes):
            assert UNREGISTER in text
            assert "unused node.id" not in text

        await ask(nodes, UNREGISTER)
        assert not (await register(nodes, start=2)).error_code
        assert "codes" not in await ask(nodes, "HEALTH")


async def test_nobody_is_told_to_unregister_a_running_kafka_broker():
    async with running() as nodes:
        epoch = (await register(nodes)).broker_epoch
        for text in await said_after_refusals(nodes, epoch):
            assert "DUPLICATE_BROKER" in text
            assert "UNREGISTER" not in text
        assert "UNREGISTER" not in (await nodes.servers[1].service.submit(parse(BY_HAND))).message


async def test_a_repeated_broker_register_says_how_to_free_the_id():
    async with running(1) as nodes:
        await ask(nodes, BY_HAND)
        assert UNREGISTER in (await nodes.servers[1].service.submit(parse(BY_HAND))).message
