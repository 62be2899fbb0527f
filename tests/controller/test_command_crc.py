"""CRCs of commands. The log keeps them with request ids, so they must never change."""

import typing

import pytest

from yakt.controller.idempotency import command_crc
from yakt.ids import Uuid
from yakt.metadata import commands as c
from yakt.metadata.acls import Acl, AclFilter
from yakt.metadata.entities import Entity
from yakt.metadata.records import BrokerEndpoint, BrokerFeature, ControllerEndpoint, ControllerFeature

UUID_1, UUID_2 = Uuid(bytes(range(16))), Uuid(bytes(range(16, 32)))

# The numbers were computed by release a3a0cb1, or by the first release that had the command.
CRCS = [
    (c.RegisterBroker(1, "b1", 9092), 0x117D35B9),
    (c.RegisterBroker(7, "b7", 9092, "r1", "SSL", UUID_1, 4000, True), 0x5EB633B1),
    (
        c.RegisterKafkaBroker(
            2,
            "c",
            UUID_1,
            (BrokerEndpoint("PLAINTEXT", "h", 1, 0),),
            (BrokerFeature("metadata.version", 19, 21),),
            None,
            (UUID_2,),
        ),
        0xB3DD2D17,
    ),
    (c.HeartbeatBroker(1), 0x4E155A3C),
    (c.HeartbeatBroker(1, 5, 70, True, True, (UUID_2,)), 0x4069DD8D),
    (c.ChangeBroker(1, "b2", None, "SSL", ""), 0x7926E139),
    (
        c.RegisterController(
            3000, UUID_1, (ControllerEndpoint("CONTROLLER", "h", 1, 0),), (ControllerFeature("kraft.version", 0, 1),)
        ),
        0x44920055,
    ),
    (c.UnregisterController(3000), 0x1106A0AB),
    (c.UnregisterBroker(1), 0x15854066),
    (c.FenceBroker(1), 0x87F99115),
    (c.DemoteBroker(1), 0x13B73434),
    (c.PromoteBroker(1), 0xBEE05B3D),
    (c.CreateTopic("t"), 0xAD69C5ED),
    (c.CreateTopic("t", 3, 3, None, (("retention.ms", "60000"),)), 0xA8DB473A),
    (c.CreateTopic("t", assignment=((1, 2), (2, 1))), 0x1DE9991A),
    (c.DeleteTopic("t"), 0x7DFB0D13),
    (c.AddPartitions("t", 6, ((1,), (2,))), 0x7F802474),
    (c.CreatePartition("t", 2, (1, 2), (1,), 1), 0x42136054),
    (c.DeletePartition("t", 2), 0x4E9E64D1),
    (c.ReassignPartition("t", 0, (2, 1)), 0xB71737AF),
    (c.CancelReassignment("t", 0), 0x65301F0B),
    (c.ElectLeader("t", 0, True, 2), 0x3572D016),
    (c.ElectPreferredLeaders("t", 2, 10), 0x23CE7F99),
    (c.AssignDirectories(1, 5, ((UUID_1, UUID_2, 0),)), 0xE01B5732),
    (c.AlterIsr("t", 0, 1, 5, 0, (1, 2), 3), 0xC8A27179),
    (c.AlterPartitions(1, 5, (c.IsrChange(UUID_1, 0, 1, 2, ((1, -1), (2, 9)), 0),)), 0xE7377DB4),
    (c.SetConfigs(Entity("topic", "t"), (("retention.ms", "1"), ("segment.ms", "2"))), 0xE25C0766),
    (c.DeleteConfigs(Entity("topic", "t"), ("retention.ms",)), 0x54E82A6D),
    (
        c.AlterConfigs(Entity("broker", ""), (c.ConfigChange("a", "set", "1"), c.ConfigChange("b", "delete")), True),
        0xAA888868,
    ),
    (
        c.AlterQuota(
            (("user", "alice"), ("client-id", None)),
            (c.QuotaChange("producer_byte_rate", 1024.0), c.QuotaChange("request_percentage", None)),
        ),
        0x492264F2,
    ),
    (c.DeleteQuotas((("user", "alice"),), ("producer_byte_rate",)), 0xC3928811),
    (c.SetScramCredential("alice", 1, "secret", 4096), 0x85EA3DB3),
    (c.SetScramCredential("alice", None, "secret", 4096), 0x85EA3DB3),  # what a line without mechanism= has become
    (c.UpsertScramCredential("alice", 2, 4096, b"salt", b"salted"), 0x68753846),
    (c.DeleteScramCredentials("alice", 1), 0xD184F20E),
    (c.AddAcls((Acl(2, "t", 3, "User:alice", "*", 3, 3),)), 0x07D0B189),
    (c.DeleteAcls((AclFilter(), AclFilter(2, "t", 2, "User:alice", "*", 3, 3, UUID_1))), 0x135D84DC),
    (c.CreateToken("User:a", "User:b", ("User:c",), 5), 0xAE67F398),
    (c.RenewToken("token", "User:a", 5), 0x6826154C),
    (c.ExpireToken("token", "User:a", 5), 0x2E3172A2),
    (c.DeleteToken("token"), 0x9451E61D),
    (c.SetFeatures((c.FeatureChange("group.version", 1), c.FeatureChange("metadata.version", 20, "safe"))), 0x3F4608F8),
    (c.AllocateProducerIds(1, 5), 0x9AD12FCF),
    (c.RegisterProducer(1, 5, 7000), 0x5484D8A0),
    (c.DeleteProducer(7000), 0x360A8EDE),
    (c.AddVoter(4, UUID_1, "10.0.0.4:7101"), 0x58C02F48),
    (c.RemoveVoter(3, None, True), 0x7A05FBC5),
]


@pytest.mark.parametrize(("command", "crc"), CRCS, ids=[type(command).__name__ for command, _ in CRCS])
def test_a_request_id_of_an_older_release_still_finds_its_command(command: c.Command, crc: int) -> None:
    assert command_crc(command) == crc


def test_every_command_is_covered() -> None:
    """A Batch has no request id, nor has a command that only comes in one."""
    covered = {type(command) for command, _ in CRCS}
    assert covered == set(_classes(c.Command)) - {c.Batch, c.DeleteTopicById}


def _classes(union: object) -> list[object]:
    parts = typing.get_args(union)
    return [one for part in parts for one in _classes(part)] if parts else [union]
