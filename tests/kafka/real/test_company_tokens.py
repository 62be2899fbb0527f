"""A cluster whose clients log in with delegation tokens migrates, survives a failover, and goes back."""

import re
from functools import partial

import pytest
from trio.to_thread import run_sync

from tests.kafka.real.company_migration import Company, run
from tests.support.polling import until
from yakt.lab.dev.releases import DEFAULT
from yakt.ops.migration import delegation_tokens

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]

TOKEN_COMMAND = "org.apache.kafka.tools.DelegationTokenCommand"
MECHANISM = "SCRAM-SHA-256"
MODULE = "org.apache.kafka.common.security.scram.ScramLoginModule required"
ADMIN = f'{MODULE} username="admin" password="admin-secret";'


class CompanyWithTokens(Company):
    format_options = ("--add-scram", f"{MECHANISM}=[name=admin,password=admin-secret]")

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.monkeypatch.setattr(delegation_tokens, "KEY_DIRECTORY", self.directory / "etc")
        self.hmacs = {}
        """By token id. Each stage adds a token."""

    def server_properties(self, role):
        return {
            "delegation.token.secret.key": r"\ a k\u00e9y \ud83d\ude00 with escapes  ",
            "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,CLIENTS:SASL_PLAINTEXT",
            "sasl.enabled.mechanisms": MECHANISM,
            "sasl.mechanism.inter.broker.protocol": MECHANISM,
            f"listener.name.clients.{MECHANISM.lower()}.sasl.jaas.config": ADMIN,
        }

    def client_properties(self):
        return {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": MECHANISM, "sasl.jaas.config": ADMIN}

    async def prepare(self):
        for controller in self.controllers:
            await run(*self.printed(controller, "sudo install -D -m 600")[1:])

    async def check(self, stage):
        self.hmacs.update([await self.create()])
        for token_id, hmac in self.hmacs.items():
            # Kafka's controller learns a new token's HMAC only after its reply, as the brokers do.
            log_in = partial(self.list_topics, token_id, hmac)
            await until(log_in, lambda told: stage in told.split(), within_s=60)

            renewed = await self.tool(TOKEN_COMMAND, "--renew", "--renew-time-period", "-1", "--hmac", hmac)
            assert "Completed renew operation" in renewed
            await until(log_in, lambda told: stage in told.split(), within_s=60)
        print(f"{len(self.hmacs)} tokens were renewed, and have logged in")

        if stage == "failover":
            await self.check_revocation()

    async def check_revocation(self):
        token_id, hmac = await self.create()
        log_in = partial(self.list_topics, token_id, hmac)
        await until(log_in, lambda told: "failover" in told.split(), within_s=60)
        await self.tool(TOKEN_COMMAND, "--expire", "--expiry-time-period", "-1", "--hmac", hmac)
        await until(log_in, lambda told: "Authentication failed" in told, within_s=60)

    async def create(self):
        created = await self.tool(TOKEN_COMMAND, "--create", "--max-life-time-period", "-1")
        return re.search(r"(\S+) +(\S+==)", created).groups()

    async def list_topics(self, token_id, hmac):
        """What kafka-topics.sh prints when it logs in with this token."""
        login = f'{MODULE} username="{token_id}" password="{hmac}" tokenauth="true";'
        properties = self.client_properties() | {"sasl.jaas.config": login}
        file = self.directory / "token.properties"
        file.write_text("".join(f"{key}={value}\n" for key, value in properties.items()))
        options = ("--bootstrap-server", self.bootstrap, "--command-config", str(file))
        said = await run_sync(self.tools.run, "topics", *options, "--list")
        return said.out + said.err


async def test_each_controller_renews_the_tokens_of_those_before_it(kafka_tools, tmp_path, monkeypatch):
    await CompanyWithTokens(kafka_tools(DEFAULT), tmp_path, monkeypatch).there_and_back()
