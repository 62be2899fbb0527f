"""How the record that changes a partition is built, case by case."""

from typing import Any

import pytest

from tests.controller.building import build
from tests.controller.cluster import SETTINGS
from tests.controller.partition_changes import DIRS, ONLINE, PREFERRED, UNCLEAN, change, image_of, partition_of
from yakt.controller.leader_election import ElectionType, PartitionTarget
from yakt.controller.partition_change import PartitionChangeBuilder, default_directory
from yakt.ids import Uuid
from yakt.image.effective_configs import is_unclean_election_allowed
from yakt.metadata import records as r
from yakt.metadata.directories import LOST, MIGRATING, UNASSIGNED
from yakt.metadata.records import PartitionChangeRecord
from yakt.metadata.rows import BrokerRow
from yakt.metadata.settings import ControllerSettings


@pytest.mark.parametrize(
    ("row", "brokers", "target", "election", "record"),
    [
        # nothing to do
        ({}, {}, PartitionTarget(), ONLINE, None),
        ({}, {}, PartitionTarget(isr=(1, 2, 3)), ONLINE, None),
        # ISR alone: no leader epoch
        ({}, {}, PartitionTarget(isr=(1, 2)), ONLINE, change(isr=(1, 2))),
        # the leader leaves: the first valid in replica order
        ({}, {}, PartitionTarget(isr=(2, 3)), ONLINE, change(isr=(2, 3), leader=2)),
        ({"replicas": (3, 1, 2)}, {}, PartitionTarget(isr=(2, 3)), ONLINE, change(isr=(2, 3), leader=3)),
        ({}, {"fenced": (2,)}, PartitionTarget(isr=(2, 3)), ONLINE, change(isr=(2, 3), leader=3)),
        ({}, {"shutting_down": (2,)}, PartitionTarget(isr=(2, 3)), ONLINE, change(isr=(2, 3), leader=3)),
        # nobody left: the old ISR stays, so that its last member can come back as leader
        ({"isr": (1,)}, {}, PartitionTarget(isr=()), ONLINE, change(leader=-1)),
        ({"isr": (1,), "leader": -1}, {"fenced": (1,)}, PartitionTarget(), ONLINE, None),
        ({"isr": (1,), "leader": -1}, {}, PartitionTarget(), ONLINE, change(leader=1)),
        # unclean: outside the ISR, recovering
        (
            {"isr": (1,)},
            {"fenced": (1,)},
            PartitionTarget(),
            UNCLEAN,
            change(isr=(2,), leader=2, leader_recovery_state=1),
        ),
        ({"isr": (1, 3)}, {"fenced": (1,)}, PartitionTarget(), UNCLEAN, change(leader=3)),
        ({"isr": (1,)}, {"fenced": (1, 2, 3)}, PartitionTarget(), UNCLEAN, change(leader=-1)),
        # preferred
        ({"leader": 2}, {}, PartitionTarget(), PREFERRED, change(leader=1)),
        ({"leader": 2, "isr": (2, 3)}, {}, PartitionTarget(), PREFERRED, None),
        ({"leader": 2, "isr": (2, 3)}, {"fenced": (2,)}, PartitionTarget(), PREFERRED, change(leader=3)),
        ({"leader": 1}, {}, PartitionTarget(), PREFERRED, None),
        # recovery ends
        ({"isr": (1,), "recovery": 1}, {}, PartitionTarget(recovery=0), ONLINE, change(leader_recovery_state=0)),
        # replicas that go bump the leader epoch, leader or not; that come, do not
        (
            {},
            {},
            PartitionTarget(replicas=(1, 2), isr=(1, 2)),
            ONLINE,
            change(replicas=(1, 2), isr=(1, 2), leader=1, directories=(DIRS[1], DIRS[2])),
        ),
        (
            {},
            {},
            PartitionTarget(replicas=(1, 2, 3, 4), adding=(4,)),
            ONLINE,
            change(replicas=(1, 2, 3, 4), adding_replicas=(4,), directories=tuple(DIRS[one] for one in (1, 2, 3, 4))),
        ),
        # a reassignment that completes with the target ISR
        (
            {"replicas": (4, 2, 1), "adding": (4,), "removing": (1,), "isr": (1, 2)},
            {},
            PartitionTarget(isr=(1, 2, 4), may_remove_leader=True),
            ONLINE,
            change(
                replicas=(4, 2),
                isr=(2, 4),
                adding_replicas=(),
                removing_replicas=(),
                leader=4,
                directories=(DIRS[4], DIRS[2]),
            ),
        ),
        (
            {"replicas": (4, 2, 1), "adding": (4,), "removing": (1,), "isr": (1, 2)},
            {},
            PartitionTarget(isr=(1,)),
            ONLINE,
            change(isr=(1,)),
        ),
    ],
)
def test_builder(
    row: dict[str, Any],
    brokers: dict[str, Any],
    target: PartitionTarget,
    election: ElectionType,
    record: PartitionChangeRecord | None,
) -> None:
    assert build(image_of(**brokers), partition_of(**row), target, election) == record


def test_a_broker_about_to_change_counts_as_it_will_be() -> None:
    row = partition_of()
    assert PartitionChangeBuilder(image_of(), not_active=1).build(
        row, PartitionTarget(isr=(1, 2, 3)), ONLINE
    ) == change(leader=2)
    lone = partition_of(isr=(2,), leader=-1)
    image = image_of(fenced=(2,))
    assert build(image, lone, PartitionTarget(), ONLINE) is None
    assert PartitionChangeBuilder(image, also_active=2).build(lone, PartitionTarget(), ONLINE) == change(leader=2)


@pytest.mark.parametrize(
    ("directory", "registered", "online"),
    [
        (DIRS[1], (DIRS[1],), True),
        (DIRS[2], (DIRS[1],), False),
        (UNASSIGNED, (DIRS[1],), True),
        (MIGRATING, (DIRS[1],), True),
        (LOST, (DIRS[1],), False),
        (LOST, (), False),
        (DIRS[2], (), True),
    ],
)
def test_directories(directory: Uuid, registered: tuple[Uuid, ...], online: bool) -> None:
    assert broker_with(registered).is_online(directory) is online


@pytest.mark.parametrize(
    ("registered", "directory"),
    [((DIRS[1],), DIRS[1]), ((DIRS[1], DIRS[2]), UNASSIGNED), ((), MIGRATING)],
)
def test_default_directories(registered: tuple[Uuid, ...], directory: Uuid) -> None:
    assert default_directory(broker_with(registered)) == directory


def test_a_leader_whose_directory_is_gone_leads_no_more() -> None:
    row = partition_of(directories=(LOST, DIRS[2], DIRS[3]))
    assert build(image_of(), row, PartitionTarget(), ONLINE) == change(leader=2)


def broker_with(directories: tuple[Uuid, ...]) -> BrokerRow:
    return BrokerRow(1, 1, DIRS[1], (), (), None, False, False, directories, 0, 0)


@pytest.mark.parametrize(
    ("topic", "node", "cluster", "static", "allowed"),
    [
        (None, None, None, False, False),
        (None, None, None, True, True),
        (None, None, "true", False, True),
        (None, "false", "true", True, False),
        ("True", "false", "false", False, True),
        ("false", "true", "true", True, False),
    ],
)
def test_unclean_election_is_asked_of_topic_node_cluster_and_controller(
    topic: str | None, node: str | None, cluster: str | None, static: bool, allowed: bool
) -> None:
    image = image_of()
    key = "unclean.leader.election.enable"
    for resource, value in (((2, "t"), topic), ((4, "1"), node), ((4, ""), cluster)):
        if value is not None:
            image.replay(image.end_offset, 1, 0, [r.ConfigRecord(*resource, key, value)])
    settings = ControllerSettings(
        node_id=SETTINGS.node_id, cluster_id=SETTINGS.cluster_id, unclean_leader_election=static
    )
    assert is_unclean_election_allowed(image, settings, "t") is allowed
