"""Kafka's own loader arrives at the nodes' image, wherever its steps end. See `yakt.controller.replay_bugs`."""

from random import Random

import pytest

from tests.controller.replay_bugs import without_workarounds
from tests.kafka.lab import histories
from tests.kafka.lab.histories import CREATE, DELETE, FAMILIES, MIN_ISR
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST
from yakt.controller.decide import DECIDE
from yakt.lab.dev.releases import TRIED
from yakt.metadata import commands as c
from yakt.metadata.features import KAFKA_4_2_LEVEL

pytestmark = [pytest.mark.processes, pytest.mark.slow]

_ALL_USERS_REPLACED = (
    "A snapshot is one step, so it can lose the new users if it has none of the broker's earlier ones."
)
REMAINING = {
    "extra replica after a snapshot": "Kafka takes each topic of a snapshot for new, and overlooks removed replicas.",
    "wrong image of users after a snapshot": _ALL_USERS_REPLACED,
    "missing login after a snapshot": f"{_ALL_USERS_REPLACED} The next start locks them out.",
    "extra login after a snapshot": f"{_ALL_USERS_REPLACED} A second snapshot then cannot delete them.",
}
"""The differences that no record can prevent, with their reasons. docs/leftovers.md lists them too."""
SHORT_LIVED = f"{CREATE} config.retention.ms=1000"
BUGS = {
    "deleted_topic": ("topics", [SHORT_LIVED, DELETE, CREATE], "extra config"),
    "many_deleted_topics": ("topics", [SHORT_LIVED, "delete among many", CREATE], "extra config"),
    "cleared_elr": ("elr", [CREATE, DELETE, f"{MIN_ISR}1"], "NullPointerException"),
    "deleted_user": ("users", ["user a 1", "user b 1", "SCRAM DELETE a"], "missing login"),
    "deleted_last_user": ("users", ["user a 1", "SCRAM DELETE a", "user b 1"], "missing login"),
    "replaced_user": ("replaced_users", ["user a 1", "SCRAM DELETE a & user b 1"], "wrong image of users"),
}
"""A family, a history, and what differs after it without the workarounds."""
WITH_ALL_BUGS = "4.1.1"
IN_CI = (WITH_ALL_BUGS, NEWEST)
SAMPLE_HISTORIES = 8
SAMPLE_LENGTH = 8
EXTRA_DRAWS_MAX = 200


@pytest.fixture(scope="module")
def sample():
    """By family, its histories of BUGS, and random ones that are longer than those of the complete set."""
    chosen = {}
    for name, family in FAMILIES.items():
        random = Random(name)
        chosen[name] = [histories.random_history(family, random, SAMPLE_LENGTH) for _ in range(SAMPLE_HISTORIES)]

        # Some lines are accepted only in rare states.
        for _ in range(EXTRA_DRAWS_MAX):
            unused = set(family.lines).difference(*chosen[name])
            if not unused:
                break
            history = histories.random_history(family, random, SAMPLE_LENGTH)
            if unused.intersection(history):
                chosen[name].append(history)
    for name, history, _ in BUGS.values():
        chosen[name].append(history)
    return chosen


@pytest.fixture(scope="module")
def sample_directory(sample, tmp_path_factory):
    directory = tmp_path_factory.mktemp("sample")
    for name, family in FAMILIES.items():
        with (directory / name).open("wb") as file:
            for history in sample[name]:
                file.writelines(histories.entries_of(family, history))
    with without_workarounds():
        for bug, (name, history, _) in BUGS.items():
            (directory / bug).write_bytes(b"".join(histories.entries_of(FAMILIES[name], history)))
    return directory


@pytest.fixture(scope="module")
def complete_directory(tmp_path_factory):
    directory = tmp_path_factory.mktemp("complete")
    for name, family in FAMILIES.items():
        with (directory / name).open("wb") as file:
            file.writelines(histories.all_entries(family))
    return directory


def families_for(version):
    return [name for name, family in FAMILIES.items() if family.level <= histories.highest_level(version)]


def unexplained(found):
    return {(name, kind): path for (name, kind), path in found.items() if name in FAMILIES and kind not in REMAINING}


def test_the_sample_has_every_kind_of_write(sample):
    kinds = set()
    for name, family in FAMILIES.items():
        assert set().union(*sample[name]) == set(family.lines), name
        for history in sample[name]:
            kinds |= histories.Leader(family, history).kinds
    # Voters are in control records, which the loader skips. A password becomes the record of UpsertScramCredential.
    assert DECIDE.keys() - kinds == {c.AddVoter, c.RemoveVoter, c.SetScramCredential}


@pytest.mark.parametrize("version", [pytest.param(one, marks=[] if one in IN_CI else BEFORE_RELEASE) for one in TRIED])
def test_a_sample_gives_the_image_of_the_nodes_but_only_with_the_workarounds(kafka_tools, sample_directory, version):
    families = families_for(version)
    bugs = [bug for bug, (name, _, _) in BUGS.items() if name in families]
    found = histories.differences(kafka_tools(version).release, [sample_directory / name for name in families + bugs])
    assert unexplained(found) == {}

    absent = [bug for bug in bugs if (bug, BUGS[bug][2]) not in found]
    assert absent == (["cleared_elr"] if histories.highest_level(version) >= KAFKA_4_2_LEVEL else [])


@BEFORE_RELEASE
@pytest.mark.parametrize("version", TRIED)
def test_all_histories_give_the_image_of_the_nodes(kafka_tools, complete_directory, version):
    files = [complete_directory / name for name in families_for(version)]
    assert unexplained(histories.differences(kafka_tools(version).release, files)) == {}
