"""No sequence of commands gets around the topic policies. The test judges only the image, with rules of its own."""

import math
import random
from collections import Counter
from typing import get_args

import attrs
import pytest

from tests.controller.cluster import SETTINGS, Cluster, code_of
from tests.controller.kafka_commands import isr_change
from tests.node.cluster import parse
from tests.support.policies import policies_of
from tests.support.seeds import seeds
from yakt.controller.decide import JUDGED
from yakt.controller.registrations import FEATURES
from yakt.metadata import commands as c
from yakt.metadata.entities import Entity
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG

POLICIES = """[controller]
topic_policies = [
  { topics = ["p*"], protected = true },
  { topics = ["b*"], min_replication = 2, max_partitions = 3 },
  { topics = ["b*"], configs = { "retention.ms" = { max = 200 }, "min.insync.replicas" = { min = 2 } } },
  { topics = ["no"], allow_creation = false },
]"""
EXEMPT = {
    c.RegisterBroker, c.RegisterKafkaBroker, c.HeartbeatBroker, c.ChangeBroker, c.FenceBroker, c.UnregisterBroker,
    c.DemoteBroker, c.PromoteBroker, c.RegisterController, c.UnregisterController, c.CancelReassignment, c.ElectLeader,
    c.ElectPreferredLeaders, c.AlterIsr, c.AlterPartitions, c.AssignDirectories, c.AlterQuota, c.DeleteQuotas,
    c.SetScramCredential, c.UpsertScramCredential, c.DeleteScramCredentials, c.AddAcls, c.DeleteAcls, c.DeleteToken,
    c.AllocateProducerIds, c.RegisterProducer, c.DeleteProducer, c.AddVoter, c.RemoveVoter,
    c.CreateToken, c.RenewToken, c.ExpireToken,
    c.Batch,  # Each of its commands is judged.
}  # fmt: skip
BROKERS = (11, 12, 13, 14)
CONFIGS = {
    "retention.ms": ("log.retention.ms", ["100", "200", " 300", "-1"]),
    "retention.bytes": ("log.retention.bytes", ["100", "+200", "-5"]),
    "cleanup.policy": ("log.cleanup.policy", ["delete", "compact", "compact,delete"]),
    "min.compaction.lag.ms": ("log.cleaner.min.compaction.lag.ms", ["0", "100"]),
    "delete.retention.ms": ("log.cleaner.delete.retention.ms", ["0", "86400000", "99999999"]),
    "min.insync.replicas": ("min.insync.replicas", ["1", "2", "3"]),
}
COMPACTION_DEFAULTS = {"min.compaction.lag.ms": 0, "delete.retention.ms": 86_400_000}
UNRELATED = [
    *(
        parse(line).command
        for line in (
            "QUOTA SET user=a producer_byte_rate=1", "QUOTA DELETE user=a", "SCRAM SET a password=b", "SCRAM DELETE a",
            "ACL ADD topic/p1 principal=User:a operation=ALL", "ACL DELETE topic/p1 principal=User:a",
        )
    ),
    c.DeleteToken("t"), c.DeleteProducer(1), c.UnregisterController(7), c.RegisterController(7, b"i" * 16),
    c.UpsertScramCredential("a", 1, 4096, b"salt", bytes(32)),
    c.CreateToken("User:a", "User:a", (), -1), c.RenewToken("t", "User:a", 1), c.ExpireToken("t", "User:a", 1),
]  # fmt: skip


def commands(cluster, chance):
    """One random command of each kind."""
    image = cluster.image
    name = chance.choice(["p1", "p2", "b1", "b2", "free", "no"])
    row = chance.choice([*image.partitions.rows()])
    replicas = tuple(chance.sample(BROKERS, chance.randint(1, 4)))
    broker = replicas[0]
    epochs = Counter({one.id: one.epoch for one in image.brokers.rows()})
    entity = chance.choice(
        [Entity("topic", row.topic), Entity("topic", name), Entity("broker", ""), Entity("broker", "11")]
    )
    own = tuple((key, chance.choice(CONFIGS[key][1])) for key in chance.sample([*CONFIGS], chance.randint(0, 2)))
    values = own if entity.kind == "topic" else tuple((CONFIGS[key][0], value) for key, value in own)
    operation = chance.choice(["set", "set", "delete", "append", "subtract"])
    changes = tuple(c.ConfigChange(key=key, operation=operation, value=value) for key, value in values)
    judged = [
        c.CreateTopic(name, chance.randint(0, 4), len(replicas), configs=own),
        c.DeleteTopic(name),
        c.DeleteTopicById(row.topic, row.topic_id),
        c.AddPartitions(name, chance.randint(1, 4)),
        c.CreatePartition(row.topic, partition=chance.choice([None, row.partition]), replicas=replicas),
        c.DeletePartition(row.topic, row.partition),
        c.ReassignPartition(row.topic, row.partition, replicas),
        c.SetConfigs(entity, values),
        c.DeleteConfigs(entity, tuple(dict(values))),
        c.AlterConfigs(entity, changes, replace=chance.random() < 0.5, is_forwarded=True),
        parse("FEATURE SET metadata.version=25 eligible.leader.replicas.version=1").command,
    ]
    return [
        *judged * 4,
        *[c.Batch((chance.choice(judged),))] * 8,
        *[c.RegisterBroker(broker, "h", 1, alive=True), c.HeartbeatBroker(broker)] * 2,
        c.RegisterKafkaBroker(
            broker, SETTINGS.cluster_id, cluster.new_uuid(), (), FEATURES, None, (cluster.new_uuid(),)
        ),
        c.ChangeBroker(broker, host="g"),
        *(kind(broker) for kind in (c.FenceBroker, c.DemoteBroker, c.PromoteBroker)),
        c.UnregisterBroker(14),
        c.CancelReassignment(row.topic, row.partition),
        c.ElectLeader(row.topic, row.partition, unclean=True),
        c.ElectPreferredLeaders(),
        c.AlterIsr(
            topic=row.topic,
            partition=row.partition,
            broker=row.leader,
            epoch=epochs[row.leader],
            leader_epoch=row.leader_epoch,
            isr=(row.leader,),
        ),
        c.AlterPartitions(row.leader, epochs[row.leader], (isr_change(row, *row.replicas),)),
        c.AssignDirectories(broker, epochs[broker], ((cluster.new_uuid(), *row.key),)),
        c.AllocateProducerIds(broker, epochs[broker]),
        c.RegisterProducer(broker, epochs[broker]),
        *UNRELATED,
    ]


def started(seed):
    cluster = Cluster(attrs.evolve(SETTINGS, controller_ids=frozenset({1}), topic_policies=policies_of(POLICIES)), seed)
    for broker_id in BROKERS:
        cluster.broker(broker_id)
    if seed % 2:
        cluster.do(parse("CONFIG SET broker/ log.retention.ms=200 log.cleanup.policy=delete").command)
    for name in ("p1", "b1"):
        cluster.topic(name, BROKERS[:3])
    return cluster


def in_force(image, topic, broker, key):
    """None if the value is in the brokers' files."""
    default = CONFIGS[key][0]
    places = [(TOPIC_CONFIG, topic, key), (BROKER_CONFIG, str(broker), default), (BROKER_CONFIG, "", default)]
    text = next((text for place in places if (text := image.config(*place)) is not None), None)
    if text is None:
        return None
    return {*text.split(",")} - {""} if key == "cleanup.policy" else math.inf if int(text) < 0 else int(text)


def facts(image):
    """By topic id and broker: the name, the replication factor of each partition, and the configs."""
    return {
        (topic.id, broker): (
            topic.name,
            [row.target_replication for row in image.partitions_of(topic) if not row.is_deleted],
            {key: in_force(image, topic.name, broker, key) for key in CONFIGS},
        )
        for topic in image.topics.rows()
        for broker in BROKERS[:2]
    }


def check(before, after):
    for name, factors, configs in after.values():
        assert name != "no"
        if name.startswith("b"):
            assert len(factors) <= 3
            assert min(factors, default=2) >= 2
            assert (configs["retention.ms"] or 0) <= 200
            assert (configs["min.insync.replicas"] or 2) >= 2
    for place, (name, factors, old) in before.items():
        if name.startswith("p"):
            assert place in after
            _, new_factors, new = after[place]
            assert len(new_factors) == len(factors)
            assert new["cleanup.policy"] == old["cleanup.policy"] or new["cleanup.policy"] < old["cleanup.policy"]
            cleanup = {"compact", "delete"} if new["cleanup.policy"] is None else new["cleanup.policy"]
            for key, default in COMPACTION_DEFAULTS.items() if "compact" in cleanup else ():
                assert (default if new[key] is None else new[key]) >= (default if old[key] is None else old[key])
            for key in ("retention.ms", "retention.bytes") if "delete" in cleanup else ():
                assert new[key] == old[key] or (new[key] or 0) >= (old[key] or math.inf)


@pytest.mark.parametrize("seed", seeds(quick=2, in_ci=10, total=30))
def test_no_command_breaks_a_policy(seed):
    cluster = started(seed)
    chance = random.Random(seed)
    codes = Counter()
    for _ in range(300):
        before = facts(cluster.follower)
        command = chance.choice(commands(cluster, chance))
        print(command)
        codes[code_of(cluster.submit(command))] += 1
        cluster.commit()
        check(before, facts(cluster.follower))
    assert min(codes["OK"], codes["POLICY_VIOLATION"]) > 20


def test_every_command_is_classified_and_sent():
    kinds = set(get_args(c.Command))
    assert kinds == JUDGED ^ EXEMPT, "add a new command to JUDGED if it can change a topic, and otherwise to EXEMPT"
    needs_quorum = {c.AddVoter, c.RemoveVoter}
    assert kinds - needs_quorum == {*map(type, commands(started(0), random.Random(0)))}
