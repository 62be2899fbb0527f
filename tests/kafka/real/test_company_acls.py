"""A cluster with passwords and no authorizer migrates. No ACL that an application adds locks anybody out."""

import re
from functools import partial

import pytest
import trio
from trio.to_thread import run_sync

from tests.kafka.real.company_migration import Company, run, stop
from tests.support import checking
from tests.support.polling import until
from yakt.lab.dev.releases import DEFAULT

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]

MECHANISM = "SCRAM-SHA-256"
USERS = ("broker", "admin", "app")


def login(user):
    return f'org.apache.kafka.common.security.scram.ScramLoginModule required username="{user}" password="secret";'


class CompanyWithoutAuthorizer(Company):
    """Brokers log in with SCRAM. Kafka's controllers use PLAIN among themselves, to elect their first leader."""

    format_options = tuple(f"--add-scram={MECHANISM}=[name={user},password=secret]" for user in USERS)

    def server_properties(self, role):
        return {
            "listener.security.protocol.map": "CONTROLLER:SASL_PLAINTEXT,CLIENTS:SASL_PLAINTEXT",
            "sasl.enabled.mechanisms": MECHANISM if role == "broker" else f"PLAIN,{MECHANISM}",
            "sasl.mechanism.inter.broker.protocol": MECHANISM,
            "sasl.mechanism.controller.protocol": MECHANISM if role == "broker" else "PLAIN",
            f"listener.name.clients.{MECHANISM.lower()}.sasl.jaas.config": login("broker"),
            f"listener.name.controller.{MECHANISM.lower()}.sasl.jaas.config": login("broker"),
            "listener.name.controller.plain.sasl.jaas.config": "org.apache.kafka.common.security.plain.PlainLoginModule"
            ' required username="admin" password="secret" user_admin="secret";',
        }

    def client_properties(self):
        jaas = login("admin")
        return {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": MECHANISM, "sasl.jaas.config": jaas}

    async def prepare(self):
        self.monkeypatch.setenv("YAKT_PASSWORD", "secret")

    async def roll_back(self):
        """Kafka's controllers refuse SCRAM until they have loaded their logs, and AclPublisher comes last in that."""
        await super().roll_back()
        for controller in self.controllers:
            await until(controller.log_path.read_text, lambda log: log.count("initializing AclPublisher") == 2)

    async def add_own_acl(self):
        """kafka-acls.sh would first list the ACLs, which a broker without an authorizer refuses."""
        from confluent_kafka import admin

        credentials = {"sasl.mechanism": MECHANISM, "sasl.username": "app", "sasl.password": "secret"}
        client = admin.AdminClient(
            {"bootstrap.servers": self.bootstrap, "security.protocol": "SASL_PLAINTEXT", "log_level": 0, **credentials}
        )
        cluster = (admin.ResourceType.BROKER, "kafka-cluster", admin.ResourcePatternType.LITERAL)
        permission = (admin.AclOperation.IDEMPOTENT_WRITE, admin.AclPermissionType.ALLOW)
        [created] = client.create_acls([admin.AclBinding(*cluster, "User:app", "*", *permission)]).values()
        await run_sync(created.result)

    async def delete_that_acl(self):
        assert "deleted=1" in await run("yakt", "acl", "delete", "cluster/", "--principal", "User:app")

    async def restart_with(self, setting):
        key = setting.split()[0]
        for node in self.nodes:
            file = trio.Path(f"node{node.id}.toml")
            without = re.sub(rf"(?m)^{key} = .*\n", "", await file.read_text())
            await file.write_text(without.replace("[access]\n", f"[access]\n{setting}\n"))
            await stop([node])
            await self.start([node])
            await until(partial(run, "yakt", "health", status=None), lambda told: "tolerates=1" in told)

    async def findings(self):
        return await until(partial(run_sync, checking.check), lambda found: "nodes_unknown" not in found)

    async def follow(self, code):
        advice = (await self.findings())[code]["advice"]
        await self.restart_with(re.search(r"set (\w+ = \w+) in \[access\]", advice)[1])
        assert code not in await self.findings()


async def test_an_applications_acl_ends_no_broker(kafka_tools, tmp_path, monkeypatch):
    company = CompanyWithoutAuthorizer(kafka_tools(DEFAULT), tmp_path, monkeypatch)
    async with company.running():
        await company.start_kafka()
        await company.migrate()
        await company.add_own_acl()
        await company.use("yakt")
        lost = await company.kill_leader()
        await company.use("failover")
        await company.start([lost])
        await company.delete_that_acl()

        # These are the settings that 0.9.0 wrote.
        await company.restart_with("ignore_acls = false")
        await company.follow("first_acl_locks_out")
        await company.add_own_acl()

        # The way to enforced ACLs locks nobody out either, although the application's ACL is still there.
        await company.restart_with('super_users = ["User:broker", "User:admin"]')
        await company.follow("acls_not_enforced")
        assert "FORBIDDEN" in await run("yakt", "broker", "list", "--user", "app", status=None)
        await company.use("enforced")

        await company.roll_back()
        await company.use("back")
