"""The table of mistakes with real brokers."""

from types import SimpleNamespace

import pytest
import trio

from tests.kafka.lab.one_controller import in_thread
from tests.kafka.lab.records import Records
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST, OLDEST
from tests.kafka.mistakes.site import open_site
from tests.kafka.mistakes.table import MISTAKES
from yakt.lab.dev import processes
from yakt.lab.dev.brokers import BrokerProcess

pytestmark = [pytest.mark.processes, pytest.mark.slow, BEFORE_RELEASE]
CASES = [
    (name, version)
    for name, mistake in MISTAKES.items()
    for version in (OLDEST, NEWEST)
    if version == NEWEST or (mistake.key != "release" and mistake.harms_oldest)
]


@pytest.fixture
def real_broker(kafka_tools, tmp_path):
    started = []

    class RealBroker:
        def __init__(self, site, file):
            properties = dict(file)
            self.site = site
            self.process = BrokerProcess(
                id=int(file["node.id"]), port=site.ports[11], voters=[], cluster_id=properties.pop("cluster.id"),
                release=kafka_tools(properties.pop("release")).release, more=properties, directory=tmp_path,
                log_path=tmp_path / f"broker-start{len(started)}.log", report=print,
            )  # fmt: skip
            started.append(self.process)

        def start(self):
            self.process.start(self.site.nursery)

        def log(self):
            return self.process.log_path.read_text() if self.process.log_path.exists() else ""

        async def stop(self):
            if self.process.state != "down":
                await self.process.kill()

        async def shut_down(self):
            self.process.terminate()
            await self.process.wait_until("down")

        async def wait_serving(self):
            await processes.wait_serving([self.process], 300)

    yield RealBroker
    processes.kill_all(started)


@pytest.mark.parametrize(("name", "version"), CASES)
async def test_one_command_names_the_setting_and_after_its_remedy_the_broker_stores_a_record(
    name, version, real_broker, tmp_path, monkeypatch
):
    async with open_site(MISTAKES[name].quorum, tmp_path, 9000, monkeypatch) as site:
        broker, diagnosis = await site.make_and_repair(MISTAKES[name], real_broker, version)
        print(f"{name} ({version}): {diagnosis}")
        records = Records(SimpleNamespace(bootstrap=broker.process.address))
        await in_thread(records.produce, "orders")
        assert await in_thread(records.read, "orders") == records.acknowledged["orders"]
        with trio.fail_after(60):
            await broker.stop()


@pytest.mark.parametrize(("quorum", "version"), [("static", NEWEST), ("dynamic", OLDEST)])
async def test_a_roll_of_brokers_and_nodes_gets_no_warning_about_advertised_addresses(
    quorum, version, real_broker, tmp_path, monkeypatch
):
    async with open_site(quorum, tmp_path, 9000, monkeypatch) as site:
        assert "advertise" not in await site.roll(real_broker, version)
