"""Combined servers with a static quorum migrate without a full stop, as docs/moving.md describes it."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial

import pytest
from trio.to_thread import run_sync

from tests.kafka.lab.checks import check_results
from tests.kafka.lab.verifiable import running_clients
from tests.kafka.real.company_migration import CONTROLLERS, HOST, Company, stop
from tests.support.polling import until
from yakt.storage.format import parse_properties

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]
COMBINED = (4, 5, 6)
FIRST_THAT_CONVERTS = "4.1.1"


class CombinedServers(Company):
    def controller_address(self, server_id):
        place = self.places[server_id]
        return f"{HOST}:{(place.http if server_id in COMBINED else place.kafka).listen.port}"

    def dynamic(self):
        addresses = ",".join(map(self.controller_address, (*CONTROLLERS, *COMBINED)))
        return {"controller.quorum.voters": "", "controller.quorum.bootstrap.servers": addresses}

    def server_properties(self, role):
        return {"offsets.topic.num.partitions": "1", "min.insync.replicas": "2"}

    async def start_kafka(self):
        self.brokers = [self.server(server_id, "broker") for server_id in COMBINED]
        for server in self.brokers:
            server.voters = [f"{voter}@{self.controller_address(voter)}" for voter in COMBINED]
            server.more["process.roles"] = "broker,controller"
            server.more["listeners"] += f",CONTROLLER://{self.controller_address(server.id)}"
            server.format(self.tools, self.cluster_id)
        await self.start(self.brokers)

    async def convert_quorum(self):
        describe = partial(self.tool, "metadata-quorum", "describe", "--status")
        assert '"directoryId": "' not in await describe()
        await self.tool("features", "upgrade", "--feature", "kraft.version=1")
        await until(describe, lambda status: status.count('"directoryId": "') == len(COMBINED))

    async def name_all_controllers(self):
        """Otherwise, a removed server looks for the leader only among the old voters, and cannot shut down."""
        for server in self.brokers:
            await stop([server])
            server.more |= self.dynamic()
            await self.start([server])
            await self.wait_in_sync()

    async def add_controllers(self):
        self.controllers = [self.server(server_id, "controller") for server_id in CONTROLLERS]
        for controller in self.controllers:
            controller.more |= self.dynamic()
            await run_sync(controller.format, self.tools, self.cluster_id, "--no-initial-controllers")
        await self.start(self.controllers)
        for controller in self.controllers:
            await until(partial(self.has_caught_up, controller.id))
            await self.change_voters(COMBINED, "--command-config", str(controller.properties_path), "add-controller")

    async def has_caught_up(self, server_id):
        """Kafka refuses to add a controller that has never been at the end of the log."""
        addresses = ",".join(map(self.controller_address, COMBINED))
        words = ("--bootstrap-controller", addresses, "describe", "--replication")
        head, *rows = map(str.split, (await run_sync(self.tools, "metadata-quorum", *words)).strip().splitlines())
        column = head.index("LastCaughtUpTimestamp")
        return any(row[0] == str(server_id) and int(row[column]) > 0 for row in rows)

    async def change_voters(self, voters, *words):
        """Through a broker, the request can fail with NOT_LEADER_OR_FOLLOWER long after an election."""
        addresses = ",".join(map(self.controller_address, voters))
        await run_sync(self.tools, "metadata-quorum", "--bootstrap-controller", addresses, *words)

    async def turn_into_broker(self, server):
        directory_id = parse_properties((server.data / "meta.properties").read_bytes())["directory.id"]
        await self.change_voters(
            CONTROLLERS, "remove-controller", f"--controller-id={server.id}",
            f"--controller-directory-id={directory_id}",
        )  # fmt: skip
        await stop([server])
        # If its last vote was for itself, Kafka would exit with "Local replica must be in the set of voters".
        (server.data / "__cluster_metadata-0/quorum-state").unlink()
        server.more = self.server(server.id, "broker").more | self.dynamic()
        await self.start([server])
        await self.wait_in_sync()

    async def wait_in_sync(self):
        await until(partial(self.tool, "topics", "--describe", "--under-replicated-partitions"), lambda out: not out)


async def test_a_producer_loses_nothing_while_combined_servers_migrate(kafka_tools, tmp_path, monkeypatch):
    monkeypatch.setattr("tests.kafka.lab.verifiable.RATE", 10)
    tools = kafka_tools(FIRST_THAT_CONVERTS)
    company = CombinedServers(tools, tmp_path, monkeypatch)
    async with company.running():
        await company.start_kafka()
        await company.tool("topics", "--create", "--topic", "load", "--partitions", "3", "--replication-factor", "3")
        with ThreadPoolExecutor(1) as thread, ExitStack() as closing:
            # Trio has to keep reading the servers' output, and the clients end with the thread that starts them.
            starting = running_clients(company.bootstrap, "load", [tools.release], "group", tmp_path)
            clients = await run_sync(thread.submit(closing.enter_context, starting).result)
            restarts = [partial(company.turn_into_broker, server) for server in company.brokers]
            preparations = (company.convert_quorum, company.name_all_controllers, company.add_controllers)
            for step in (*preparations, *restarts, company.migrate):
                await step()
                await run_sync(clients.event_log.wait_acks, 10)

            await company.use("yakt")
            await company.kill_leader()
            await stop(company.brokers[:1])
            await company.start(company.brokers[:1])
            await company.wait_in_sync()
            await run_sync(clients.finish)

    results = clients.event_log.results
    print(f"{len(results.acknowledged)} records were acknowledged")
    assert not results.refused
    assert not check_results(results, clients.event_log.read())
