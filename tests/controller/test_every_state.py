"""The controller leads on in every state that records can make: an exception in a decision would end the node."""

from random import Random

from hypothesis import given
from hypothesis import strategies as st

from tests.controller.cluster import SETTINGS
from tests.queries.images import IMAGES
from yakt.controller.active import ActiveController
from yakt.ids import Instant, Uuid
from yakt.image.image import MetadataImage
from yakt.metadata import commands as c
from yakt.metadata.entities import Entity
from yakt.metadata.request import Request

COMMANDS: list[c.Command] = [
    *(c.HeartbeatBroker(broker_id) for broker_id in (1, 2, 3)),
    c.HeartbeatBroker(1, shutdown=True),
    c.FenceBroker(1),
    c.DemoteBroker(1),
    c.PromoteBroker(1),
    c.RegisterBroker(2, "h", 1),
    c.UnregisterBroker(1),
    c.AllocateProducerIds(1, 1),
    c.CreateTopic("n", 2, 1),
    c.AddPartitions("t", 5),
    c.ElectLeader("t", 0),
    c.ElectLeader("t", 0, unclean=True),
    c.ElectPreferredLeaders(),
    c.ReassignPartition("t", 0, (2,)),
    c.ReassignPartition("t", 0, (2, 1)),
    c.CancelReassignment("t", 0),
    c.SetConfigs(Entity("topic", "t"), (("local.retention.ms", "5"),)),
    c.SetConfigs(Entity("group", "1"), (("consumer.session.timeout.ms", "50000"),)),
    c.DeleteTopic("t"),
]


@given(IMAGES, st.lists(st.sampled_from(COMMANDS), max_size=12), st.randoms(use_true_random=False))
def test_no_state_and_no_command_ends_the_controller(
    image: MetadataImage, commands: list[c.Command], chance: Random
) -> None:
    def new_uuid() -> Uuid:
        return Uuid(b"\1" + chance.randbytes(15))

    active = ActiveController(image, SETTINGS, 2, image.end_offset, Instant(1.0), 10**12, new_uuid, chance.random)
    for command in commands:
        while active.submit(Request(command), Instant(1.0), 10**12) is None:
            pass
    for now in (20.0, 400.0, 4000.0):
        for _ in range(20):
            active.on_deadline(Instant(now), 10**12)
    active.delta.check()
