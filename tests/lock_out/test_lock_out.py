"""After a command that takes access away has succeeded, that access fails, and nobody has gained any.

A seed draws passwords, ACLs and tokens, and then the manual's ways to take access away, each through a drawn interface
at the leader or at a follower. The operator makes slips first. If a command succeeds, slip or not, the users
must be left with exactly what the operator has meant. If it is refused, nothing may change, and the operator corrects
it. `YAKT_LOCK_OUT_SEEDS=100-400` runs other seeds.
"""

import os
from random import Random

import attrs
import pytest

from tests.kafka.harness import error_codes
from tests.lock_out.model import MECHANISMS, SPELLINGS, USERS, Access, Acl, Password
from tests.lock_out.quorum import (
    FOLLOWER,
    LEADER,
    OWN_INTERFACES,
    Command,
    guarded_quorum,
    kafka_creation,
    kafka_deletion,
    kafka_password,
)
from tests.support.seeds import seeds
from yakt.kafka import apis
from yakt.kafka.messages import tokens

SEEDS = seeds(quick=2, in_ci=4, total=12)
if "YAKT_LOCK_OUT_SEEDS" in os.environ:
    SEEDS = range(*map(int, os.environ["YAKT_LOCK_OUT_SEEDS"].split("-")))
RESOURCES = (("orders", "LITERAL"), ("payroll", "LITERAL"), ("pay", "PREFIXED"), ("payroll", "PREFIXED"))
NOBODYS_HOSTS = ("2001:db8::7%eth0", "[2001:db8::7]:9092")
WITH_PASSWORD = USERS[:2]


class Operator:
    """Changes the quorum's access, and keeps in `access` what the users should have."""

    def __init__(self, quorum, chance, access):
        self.quorum = quorum
        self.chance = chance
        self.access = access
        self.issued = set()
        """Each user with each password that the user has ever had."""
        self.interface = "kafka"
        self.node = LEADER

    def choose_interface(self):
        self.interface = self.chance.choice((*OWN_INTERFACES, "kafka"))
        self.node = self.chance.choice((LEADER, FOLLOWER))

    async def carry_out(self, meant, command, as_kafka, *, slips=(), check=None):
        """Send the slips in a drawn order, and then the right command, until one succeeds.

        `as_kafka` has the requests that do the same. After the refusals and after the success, `check`
        compares the quorum with `access`.
        """
        if self.interface == "kafka":
            for request in as_kafka:
                print("Kafka's port of node", self.node, request[1:])
                response = await self.quorum.send_as_kafka(self.node, *request)
                assert not error_codes(response or await self.quorum.send_as_kafka(LEADER, *request))
        else:
            for slip in self.chance.sample(slips, len(slips)):
                if await self.send(slip):
                    break
            else:
                if slips:
                    await check()
                assert await self.send(command), "the right command was refused"
        self.access = meant
        if check is not None:
            await check()

    async def send(self, command):
        has_succeeded = await self.quorum.send(self.interface, self.node, command)
        print(self.interface, "at node", self.node, command.line, "succeeded" if has_succeeded else "was refused")
        return has_succeeded

    # --- ACLs

    async def check_permissions(self):
        found = await self.quorum.permissions(self.chance.choice((LEADER, FOLLOWER)))
        expected = self.access.permissions()
        assert not found - expected, "these permissions should fail"
        assert not expected - found, "these permissions should have stayed"

    def draw_acl(self, permission):
        choose = self.chance.choice
        operation = choose(("ALL", "ALL", "DESCRIBE", "READ", "CREATE", "DESCRIBE_CONFIGS", "ALTER_CONFIGS"))
        # An ACL on all topics would leave none that allow_without_acl could open.
        resources = RESOURCES if self.access.allows_without_acl else (*RESOURCES, ("*", "LITERAL"))
        return Acl(choose((*USERS, "*")), *choose(resources), choose(("*", "*", *SPELLINGS)), operation, permission)

    def spell(self, host):
        return self.chance.choice(SPELLINGS.get(host, [host]))

    def mistyped_principals(self, command, user):
        principals = [self.chance.choice((f"user:{user}", f"User:{user}\r", user, "User:"))]
        # Only the ALLOWs of a certificate tell the nodes that it exists.
        if user == USERS[-1] and any(acl.user == user and acl.permission == "ALLOW" for acl in self.access.acls):
            principals.append(self.chance.choice(("User:shop", "User:CN=shop")))
        return [command.changed(principal=principal) for principal in principals]

    async def add(self, acl, *, is_lock_out=False):
        host = self.spell(acl.host)
        parts = {"operation": acl.operation, "permission": acl.permission, "pattern": acl.pattern, "host": host}
        command = Command("ACL ADD", (f"topic/{acl.name}",), {"principal": f"User:{acl.user}", **parts})
        slips = []
        if is_lock_out:
            slips = [*self.mistyped_principals(command, acl.user), command.changed(host="10.0.0.7:9092")]
            if acl.pattern == "PREFIXED":
                slips.append(command.changed(f"topic/{acl.name}*", pattern=None))
        meant = attrs.evolve(self.access, acls=self.access.acls | {acl})
        check = self.check_permissions if is_lock_out else None
        await self.carry_out(meant, command, [kafka_creation(acl, host)], slips=slips, check=check)

    async def deny(self):
        before = self.access.permissions()
        await self.add(self.draw_acl("DENY"), is_lock_out=True)
        assert self.access.permissions() <= before

    async def delete_acls(self):
        """Delete the ALLOWs of a user, of a resource or of a host, or those that have several of these parts."""
        grants = sorted(acl for acl in self.access.acls if acl.permission == "ALLOW" and acl.user != "admin")
        effective = [acl for acl in grants if acl.host not in NOBODYS_HOSTS]
        if not effective:
            return
        one = self.chance.choice(effective)
        parts = self.chance.choice(("user", "user", "user name", "name pattern", "user host", "user name operation"))
        wanted = {part: getattr(one, part) for part in parts.split()}
        deleted = {
            acl for acl in self.access.acls if acl.permission == "ALLOW" and wanted.items() <= acl._asdict().items()
        }

        options = {part: wanted[part] for part in ("pattern", "operation") if part in wanted}
        words = (f"topic/{one.name}",) if "name" in wanted else ()
        command = Command("ACL DELETE", words, {**options, "permission": "ALLOW"})
        if "user" in wanted:
            command = command.changed(principal=f"User:{one.user}")
        if "host" in wanted:
            command = command.changed(host=self.spell(one.host))
        slips = [command.changed(permission=None), command.changed(principal="")]
        if "user" in wanted:
            slips += self.mistyped_principals(command, one.user)
            # No ACL has WRITE or this topic, so these filters select nothing, although `one` covers what they name.
            if one.operation == "ALL":
                slips.append(command.changed(operation="WRITE"))
            if one.pattern == "PREFIXED" or one.name == "*":
                slips.append(command.changed("topic/payroll-eu"))
        if "name" in wanted:
            slips.append(command.changed("topic/"))
        slips.append(Command("ACL DELETE", (), {"permission": "ALLOW"}))

        if self.access.opens_a_topic(deleted):
            if self.interface != "kafka":
                assert not await self.send(command), "a topic is now open to everybody"
            await self.add(Acl("admin", "*", "LITERAL", "*", "ALL", "ALLOW"))  # as the refusal advises

        before = self.access.permissions()
        meant = attrs.evolve(self.access, acls=self.access.acls - deleted)
        await self.carry_out(meant, command, [kafka_deletion(wanted)], slips=slips, check=self.check_permissions)
        assert self.access.permissions() <= before

    # --- passwords

    async def check_passwords(self, user):
        node = self.chance.choice((LEADER, FOLLOWER))
        for text in sorted(text for owner, text in self.issued if owner == user):
            mechanisms = {one.mechanism for one in self.access.passwords if (one.user, one.text) == (user, text)}
            expected = {*mechanisms, "line", "http"} if mechanisms else set()
            assert await self.quorum.logs_in(node, user, text) == expected, f"the password {text} of {user}"

    async def give_password(self, user, mechanism):
        text = f"first-{self.chance.randrange(2)}"  # Both mechanisms may have the same password.
        self.issued.add((user, text))
        meant = attrs.evolve(self.access, passwords=self.access.passwords | {Password(user, mechanism, text)})
        command = Command("SCRAM SET", (user,), {"password": text, "mechanism": mechanism})
        await self.carry_out(meant, command, [kafka_password(user, mechanism, text)])

    async def replace_password(self):
        await self._end_password(f"later-{len(self.issued)}")

    async def delete_password(self):
        await self._end_password(None)

    async def _end_password(self, text):
        """Replace one password of a user, or all of them, by `text`. None deletes them."""
        if not self.access.passwords:
            return
        one = self.chance.choice(sorted(self.access.passwords))
        user = one.user
        mechanism = self.chance.choice((one.mechanism, None, None))
        ended = {old for old in self.access.passwords if old.user == user and mechanism in (None, old.mechanism)}
        new = set() if text is None else {old._replace(text=text) for old in ended}
        self.issued |= {(user, password.text) for password in new}
        meant = attrs.evolve(self.access, passwords=self.access.passwords - ended | new)

        node = self.chance.choice((LEADER, FOLLOWER))
        await self.quorum.servers[node].service.read_barrier()
        thief = await self.quorum.ports[node].connect()
        assert (await thief.ask(f"AUTH {user} password={one.text}"))[-1].startswith("OK")

        command = Command("SCRAM SET" if text else "SCRAM DELETE", (user,)).changed(password=text, mechanism=mechanism)
        as_kafka = [kafka_password(user, old.mechanism, text) for old in sorted(ended)]
        slips = [self.chance.choice((command.changed(f"User:{user}"), command.changed(mechanism="")))]
        await self.carry_out(meant, command, as_kafka, slips=slips, check=lambda: self.check_passwords(user))
        assert (await thief.ask("TOPIC LIST"))[-1].startswith("ERR UNAUTHENTICATED")

    # --- delegation tokens

    async def check_tokens(self):
        assert await self.quorum.valid_tokens() == self.access.tokens

    async def give_token(self, user):
        self.access = attrs.evolve(self.access, tokens=self.access.tokens | {await self.quorum.create_token(user)})

    async def delete_token(self):
        token_id = self.chance.choice(sorted(self.access.tokens))
        owner, hmac = self.quorum.hmacs[token_id]
        command = Command("TOKEN DELETE", (token_id,))
        expiry = apis.EXPIRE_DELEGATION_TOKEN, tokens.ExpireDelegationTokenRequest(hmac, -1), owner
        meant = attrs.evolve(self.access, tokens=self.access.tokens - {token_id})
        await self.carry_out(meant, command, [expiry], slips=[command.changed(owner)], check=self.check_tokens)


async def give_access(operator):
    chance = operator.chance
    for host in NOBODYS_HOSTS:  # Only Kafka's protocol, which the operator starts with, stores these.
        await operator.add(operator.draw_acl("ALLOW")._replace(host=host))
    rounds = 1 if operator.access.allows_without_acl else 3  # With few ACLs, a deletion often takes a topic's last.
    for permission in ("ALLOW", "ALLOW", "ALLOW", "DENY") * rounds:
        operator.choose_interface()
        operator.interface = chance.choice(("kafka", operator.interface))
        await operator.add(operator.draw_acl(permission))
    for user in WITH_PASSWORD:
        for mechanism in chance.choice((MECHANISMS, MECHANISMS, MECHANISMS[:1], MECHANISMS[1:])):
            operator.choose_interface()
            await operator.give_password(user, mechanism)
        await operator.give_token(user)


@pytest.mark.parametrize("seed", SEEDS)
async def test_access_that_was_taken_away_fails_and_nobody_gains_any(seed, mock_clock, monkeypatch):
    chance = Random(seed)
    access = Access(allows_without_acl=seed % 4 == 1)
    async with guarded_quorum(mock_clock, monkeypatch, allows_without_acl=access.allows_without_acl) as quorum:
        operator = Operator(quorum, chance, access)
        await give_access(operator)
        await operator.check_permissions()

        ways = [operator.deny] * 2 + [operator.delete_acls] * 4
        ways += [operator.replace_password, operator.replace_password, operator.delete_password, operator.delete_token]
        for take_access_away in chance.sample(ways, len(ways)):
            operator.choose_interface()
            await take_access_away()

        # No way has touched another kind of access, or another user.
        await operator.check_permissions()
        await operator.check_tokens()
        for user in WITH_PASSWORD:
            await operator.check_passwords(user)
