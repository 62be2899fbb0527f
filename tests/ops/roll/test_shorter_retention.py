"""A roll of modelled brokers does not spread a shorter retention, however it is interrupted and resumed."""

import pytest

from tests.ops.roll.model_brokers import DOWN_S, ModelBrokers
from yakt.ops.apply.roller import parse_roll_options
from yakt.ops.roll.roll_file import RollFileError, open_roll_file

KEEPS_LESS = "broker 11 keeps less since its restart: log.retention.ms is 1 hour instead of 7 days"


@pytest.fixture
def brokers(monkeypatch, tmp_path, autojump_clock):
    brokers = ModelBrokers(monkeypatch, tmp_path / "roll", [[11, 12, 13, 14], [12, 13, 14, 11]], 4)
    brokers.change = "keeps less"
    return brokers


def is_contained(brokers):
    return brokers.restarted == [11] and all(partition.leader != 11 for partition in brokers.partitions)


@pytest.mark.parametrize("rules", [{}, {"skip": frozenset([11])}, {"only": frozenset([12])}], ids=str)
async def test_no_repetition_goes_on_without_acceptance(brokers, rules):
    assert KEEPS_LESS in await brokers.roll()
    assert KEEPS_LESS in await brokers.roll(**rules)
    assert is_contained(brokers)


async def test_a_roll_that_was_killed_before_its_check_makes_it_when_resumed(brokers):
    assert await brokers.roll(kill_after_s=DOWN_S / 2) == "killed"
    assert KEEPS_LESS in await brokers.roll()
    assert is_contained(brokers)


async def test_a_repeated_restart_is_compared_with_the_time_before_the_first(brokers):
    assert await brokers.roll(kill_after_s=DOWN_S / 2) == "killed"
    with open_roll_file(brokers.path) as file:
        file.change([11], state="started")
    assert KEEPS_LESS in await brokers.roll()
    assert brokers.restarted == [11, 11]


async def test_stopping_and_skipping_the_broker_does_not_spread_its_change(brokers):
    assert KEEPS_LESS in await brokers.roll()
    brokers.restart(11, "keeps less", down_s=10_000)
    assert KEEPS_LESS in await brokers.roll(skip=frozenset([11]))
    assert is_contained(brokers)


async def test_the_roll_resumes_once_the_broker_keeps_as_much_as_before(brokers):
    assert KEEPS_LESS in await brokers.roll()
    brokers.change = None
    brokers.restart(11)
    assert (await brokers.roll(), sorted(brokers.restarted)) == ("finished", [11, 12, 13, 14])


@pytest.mark.parametrize("setting", ["log.retention.ms", "log.retention.hours"])
async def test_only_a_property_of_the_shorter_retention_accepts_it(brokers, setting):
    assert KEEPS_LESS in await brokers.roll(accept=["log.retention.bytes"])
    assert (await brokers.roll(accept=[setting]), sorted(brokers.restarted)) == ("finished", [11, 12, 13, 14])


async def test_a_longer_retention_needs_no_acceptance(brokers):
    brokers.change = None
    brokers.faults = dict.fromkeys((11, 12, 13, 14), "keeps less")
    assert await brokers.roll() == "finished"


async def test_a_broker_that_does_not_tell_its_retentions_is_neither_restarted_nor_elected(brokers):
    brokers.hides_retention = {11}
    assert "broker 11 could not be asked for its retentions" in await brokers.roll()
    assert brokers.restarted == []

    brokers.hides_retention = set()
    assert await brokers.roll(kill_after_s=DOWN_S / 2) == "killed"
    brokers.hides_retention = {11}
    assert "broker 11 could not be asked for its retentions" in await brokers.roll()
    assert is_contained(brokers)


def test_a_file_with_a_finding_about_an_unknown_setting_counts_as_damaged(tmp_path):
    entry = '{"id":11,"state":"restarted","retentions":{"effective":{},"stored":{},"shortened":{"x":"y"}}}'
    (tmp_path / "roll").write_text(f'{{"yakt_roll":1,"cluster":"c"}}\n{entry}\n')
    with pytest.raises(RollFileError, match="damaged"), open_roll_file(tmp_path / "roll"):
        pass


def test_apply_does_not_ignore_an_accept_among_the_options_of_its_roll(capsys):
    with pytest.raises(SystemExit):
        parse_roll_options(["--accept", "log.retention.ms"])
    assert "move it before --" in capsys.readouterr().err
