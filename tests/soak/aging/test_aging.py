"""Real nodes go through the events of many years in a few minutes, and keep nothing of them."""

import json
import sys

import pytest
import trio

from tests.soak.aging import census
from tests.soak.aging.quorum import LASTING, RELOAD, SNAPSHOT, TRIM, open_quorum, sample
from tests.soak.aging.visitors import Visitors
from tests.support.cluster import HANGS_S
from tests.support.releases import SOURCES

pytestmark = [
    pytest.mark.slow,
    pytest.mark.processes,
    pytest.mark.before_release,
    pytest.mark.skipif(sys.platform != "linux", reason="it reads /proc"),
]

ROUNDS = 102
ROUNDS_PER_SAMPLE = 3
SNAPSHOTS_PER_ROUND = 6
ELECTIONS_PER_ROUND = 20
REGISTRATIONS = (
    "entries of Table(controller).",
    "entries of yakt.wire.batch._PREFIXES",
)
"""As in Kafka, each controller id stays registered in the metadata after its voter is removed. That also makes a
snapshot's batch longer, and there is a prefix for each record of the longest batch."""


@pytest.fixture(autouse=True)
def _nodes_can_import_the_tests(monkeypatch):
    monkeypatch.chdir(SOURCES)


async def age(directory, run_round, *, new_ids=0):
    """Run all rounds. Returns the stopped quorum, and a sentence for each count that has grown."""
    reports = []
    samples = {node_id: [] for node_id in LASTING}

    async def take_sample(node):
        samples[node.id].append(await sample(node))

    async with open_quorum(directory, new_ids, reports.append) as quorum:
        visitors = Visitors([node.config for node in quorum.lasting], quorum.certs, quorum.ask)
        for number in range(1, ROUNDS + 1):
            with trio.fail_after(HANGS_S):
                await run_round(quorum, visitors, number)
            if number % ROUNDS_PER_SAMPLE == 0:
                async with trio.open_nursery() as nursery:
                    for node in quorum.lasting:
                        nursery.start_soon(take_sample, node)
                (directory / "samples.json").write_text(json.dumps(samples))

    print(f"{len(quorum.led_epochs)} elections, {len(quorum.voter_directories)} voters, {dict(visitors.done)}")
    growing = []
    for node_id in LASTING:
        print(f"node {node_id}: {dict(quorum.logged[node_id])}")
        for name in census.ALLOWED:
            print(f"  {name}:", *census.thirds_of_second_half(samples[node_id], name))
        growing += [f"node {node_id}: {found}" for found in census.growth(samples[node_id], REGISTRATIONS)]
    assert not [line for line in reports if "unexpectedly" in line]
    assert not [path for path in directory.glob("*.log") if "Traceback" in path.read_text()]
    return quorum, growing


async def test_objects_files_and_disk_use_stay_flat_while_nodes_age(tmp_path):
    async def run_round(quorum, visitors, number):
        async with quorum.replacing_voter(has_new_id=number % 2 == 1), trio.open_nursery() as nursery:
            nursery.start_soon(visitors.visit)
            nursery.start_soon(quorum.renew_certificates)
            for election in range(1, ELECTIONS_PER_ROUND + 1):
                await quorum.elect(LASTING[election % 2])
                if election % (ELECTIONS_PER_ROUND // SNAPSHOTS_PER_ROUND) == 0:
                    await quorum.take_snapshots()

    quorum, growing = await age(tmp_path, run_round, new_ids=ROUNDS // 2)
    assert not growing, "\n".join(growing)
    assert len(quorum.led_epochs) >= 2000
    assert len(quorum.voter_directories) - len(LASTING) >= 100
    for logged in quorum.logged.values():
        assert logged[SNAPSHOT] >= 500
        assert logged[TRIM] >= 500
        assert logged[RELOAD] >= 100


async def test_a_lasting_leader_keeps_nothing_of_clients_and_brokers_that_have_left(tmp_path):
    """An election frees all that the active controller has collected, so the other test cannot see that grow."""

    async def run_round(quorum, visitors, number):
        await quorum.elect(LASTING[0])
        await visitors.visit()
        await quorum.take_snapshots()

    quorum, growing = await age(tmp_path, run_round)
    assert not growing, "\n".join(growing)
    assert len(quorum.led_epochs) == 1
