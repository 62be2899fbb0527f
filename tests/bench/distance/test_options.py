import pytest

from tests.bench.distance.options import SCENARIOS, parse_options
from tests.bench.distance.scenarios import chosen_scenarios


def test_later_round_trips_replace_earlier_ones_in_both_directions():
    topology = parse_options(["--voters", "5", "--regions", "2,4=80,4-1=30.5"]).regions
    pairs = [(1, 2), (2, 4), (4, 5), (1, 4), (4, 1)]
    assert [topology.round_trip_ms(*pair) for pair in pairs] == [2, 80, 80, 30.5, 30.5]
    assert topology.farthest([1, 2, 3, 4, 5]) == 4


def test_each_scenario_can_be_chosen_alone():
    alone = [
        scenario.title for name in SCENARIOS for scenario in chosen_scenarios(parse_options(["--scenarios", name]))
    ]
    assert len(set(alone)) == len(SCENARIOS)
    assert alone == [scenario.title for scenario in chosen_scenarios(parse_options([]))]


@pytest.mark.parametrize(
    ("words", "systems"),
    [
        ("--before abc", "yakt kafka etcd before"),
        ("--systems yakt yakt --before abc --old-voters 1", "yakt mixed"),
        ("--systems before --before abc --old-voters 1 2", "before mixed"),
    ],
)
def test_an_earlier_release_adds_a_system(words, systems):
    assert parse_options(words.split()).systems == systems.split()


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("--regions 80ms", "'80ms' is no round trip"),
        ("--regions 1-2=80", "one round trip for all links"),
        ("--regions 2,80,80", "one round trip for all links"),
        ("--regions 80,2-2=1", "joins a voter to itself"),
        ("--uneven 2,4=80", "--uneven names voter 4, but the voters are 1 to 3"),
        ("--rounds 0", "from 1 to 1000, but got '0'"),
        ("--loss-percent nan", "from 0 to 100"),
        ("--old-voters 1", "add --before COMMIT"),
        ("--before abc --old-voters 1 2 3", "needs both releases"),
        ("--before abc --systems mixed", "needs both releases"),
        ("--data /dev/null", "must be an existing directory"),
    ],
)
def test_a_mistake_is_explained(words, message, capsys):
    with pytest.raises(SystemExit):
        parse_options(words.split())
    assert message in capsys.readouterr().err
