"""Directories on one volume count once, and equal disks are not mistaken for one."""

import pytest

from yakt.ops.reassign.model import LogDir
from yakt.ops.reassign.volumes import SharedVolumes, as_one_directory, volumes_of

GIB = 1 << 30


def directories(*pairs):
    """Directories on volumes of 100 GiB, each with the GiB of its logs and the GiB that its volume has free."""
    return [
        LogDir(f"/d{number}", {("t", number): int(logs * GIB)}, int(free * GIB), False, 100 * GIB)
        for number, (logs, free) in enumerate(pairs)
    ]


@pytest.mark.parametrize(
    ("pairs", "groups"),
    [
        ([(30, 40), (30, 40.01)], [2]),
        ([(0, 93), (0, 93), (2, 93)], [3]),
        ([(30, 40), (30, 70), (30, 40)], [2, 1]),
        ([(30, 65), (30, 65)], [1, 1]),
        ([(2, 93), (2, 93)], [1, 1]),
        ([(0.05, 94.95), (0, 95)], [1, 1]),
        ([(0, 95), (0, 95)], [1, 1]),
    ],
)
def test_directories_are_grouped_only_if_their_logs_show_one_volume(pairs, groups):
    assert list(map(len, volumes_of({1: directories(*pairs)})[1])) == groups


def test_an_empty_broker_is_like_the_others_if_those_agree():
    brokers = {1: directories((0, 95), (0, 95)), 2: directories((30, 40), (30, 40))}
    assert list(map(len, volumes_of(brokers).values())) == [1, 1]
    assert list(map(len, volumes_of(brokers | {3: directories((30, 70), (30, 70))}).values())) == [2, 1, 2]


def test_a_volume_takes_replicas_although_one_of_its_directories_is_cordoned():
    first, second = directories((30, 40), (30, 40))
    assert as_one_directory([first._replace(is_cordoned=True), second]).takes_replicas


@pytest.mark.parametrize(
    ("verdicts", "volumes", "is_settled"),
    [
        ("?", 1, False),
        ("2??", 1, False),
        ("22??", 2, False),
        ("111122", 1, False),
        ("2211", 1, False),
        ("1" * 9, 1, True),
    ],
)
def test_one_misleading_measurement_does_not_change_the_volumes(verdicts, volumes, is_settled):
    figures = {"?": (0, 95), "1": (30, 40), "2": (30, 70)}
    sharing = SharedVolumes()
    for verdict in verdicts:
        sharing.measure(found := directories(*[figures[verdict]] * 2), has_all_sizes=True)
    assert (len(sharing.group(found)), sharing.is_settled) == (volumes, is_settled)


def test_the_sizes_of_only_some_replicas_do_not_join_two_disks():
    sharing = SharedVolumes()
    for pairs in [[(30, 70), (30, 70)]] * 2 + [[(5, 70), (0, 70)]] * 5:
        sharing.measure(found := directories(*pairs), has_all_sizes=False)
    assert len(sharing.group(found)) == 2
