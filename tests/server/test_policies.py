"""Policies from the nodes' files apply at a follower's ports, and an override is forwarded and recorded."""

from urllib.error import HTTPError
from urllib.request import Request, urlopen

import attrs
import pytest

from tests.controller.cluster import SETTINGS, Cluster
from tests.kafka.harness import running_server
from tests.node.cluster import parse
from tests.support.cluster import HANGS_S, ask, leader_of, ok, steady
from tests.support.policies import policies_of
from yakt.image.access import AccessRules
from yakt.kafka import apis
from yakt.kafka.authorization import Authorizer
from yakt.kafka.messages import configs as wire
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs, with_policies
from yakt.metadata import request


def delete(url):
    urlopen(Request(url, method="DELETE"), timeout=HANGS_S).close()


def test_an_override_needs_alter_on_the_cluster():
    cluster = Cluster()
    origin = request.Origin(principal="User:a", override_policy=True)
    deletion = request.Request(parse("TOPIC DELETE t").command, origin)
    cluster.do(parse("ACL ADD topic/t principal=User:a operation=ALL").command)
    refusal = AccessRules(frozenset()).refusal(cluster.image, deletion)
    assert "ALTER cluster/" in refusal.message
    cluster.do(parse(refusal.hint).command)
    assert AccessRules(frozenset()).refusal(cluster.image, deletion) is None


@pytest.mark.parametrize(("user", "is_named"), [("a", True), ("b", False)])
def test_a_refused_default_names_the_topic_only_to_users_who_may_see_it(user, is_named):
    cluster = Cluster(attrs.evolve(SETTINGS, topic_policies=policies_of()))
    for broker_id in (1, 2, 3):
        cluster.broker(broker_id)
    cluster.topic("payments.a", (1, 2, 3))
    cluster.do(parse("ACL ADD topic/payments.a principal=User:a operation=DESCRIBE").command)
    command = parse("CONFIG SET broker/ log.retention.ms=1").command
    sent = request.Request(command, request.Origin(principal=f"User:{user}"))
    while (outcome := cluster.active.submit(sent, cluster.now, cluster.now_ms)) is None:
        pass
    refusal = AccessRules(frozenset()).shown(cluster.image, sent, outcome.result)
    assert ("payments.a" in refusal.message, "topic" in refusal.details) == (is_named, is_named)


@pytest.mark.parametrize(("user", "is_named"), [("admin", True), ("ann", False)])
async def test_a_brokers_client_learns_no_hidden_topic_even_if_logins_are_optional(autojump_clock, user, is_named):
    async with running_server(topic_policies=policies_of()) as server:
        server.authorizer = Authorizer(AccessRules(frozenset({"User:admin"})))
        for line in (
            "BROKER REGISTER 1 host=h port=1 session=3600000",
            "BROKER HEARTBEAT 1",
            "TOPIC CREATE payments.a override-policy=true",
            "ACL ADD cluster/ principal=User:ann operation=ALTER_CONFIGS",
        ):
            await server.service.submit(parse(line))
        change = wire.IncrementalAlterConfig("log.retention.ms", 0, "1")
        client = await server.connect(principal="User:admin")
        body = wire.IncrementalAlterConfigsRequest((wire.IncrementalAlterConfigsResource(4, "", (change,)),))
        [result] = (await client.forward(user, apis.INCREMENTAL_ALTER_CONFIGS, 1, body)).responses
    assert (result.error_code, "payments.a" in result.error_message) == (44, is_named)


@pytest.mark.slow
@pytest.mark.processes
async def test_a_follower_refuses_by_line_and_by_http_until_the_policy_is_overridden(tmp_path):
    configs = with_policies([*map(steady, dev_configs(tmp_path, nodes=3, base_port=0))], policies_of())
    async with open_cluster(configs, tmp_path, print) as cluster:
        for node_id in cluster.nodes:
            cluster.start(node_id)
        await cluster.wait_serving()
        follower = cluster.node((await leader_of(cluster, cluster.node(1))).id % 3 + 1)
        for broker_id in (11, 12, 13):
            await ok(follower, f"BROKER REGISTER {broker_id} host=b port=9092 session=3600000 alive=true")
        for name in ("payments.a", "payments.b"):
            await ok(follower, f"TOPIC CREATE {name} replication=3")
        assert "POLICY_VIOLATION" in str(await ask(follower, "TOPIC DELETE payments.a"))
        await ok(follower, "TOPIC DELETE payments.a override-policy=true")

        url = f"http://{follower.config.http.listen}/v1/topics/payments.b"
        with pytest.raises(HTTPError) as refused:
            delete(url)
        with refused.value:
            assert b"it cannot be deleted" in refused.value.read()
        delete(f"{url}?override-policy=true")

        for name in ("payments.a", "payments.b"):
            rows, _ = await ask(follower, f"HISTORY topic/{name}")
            assert [row.pairs["override_policy"] for row in rows if "override_policy" in row.pairs] == [True]
        cluster.kill_all()
