"""The table with pretended brokers. real/test_mistakes.py has real ones, which also store a record."""

from pathlib import Path

import pytest

from tests.kafka.mistakes.pretended import PretendedBroker
from tests.kafka.mistakes.site import open_site
from tests.kafka.mistakes.table import BROKERS_LOG, MISTAKES
from tests.support.polling import until

pytestmark = [pytest.mark.slow, pytest.mark.processes]
PAGE = Path(__file__).parents[3] / "docs" / "troubleshooting.md"


@pytest.mark.parametrize("name", [name for name, mistake in MISTAKES.items() if not mistake.needs_real_broker])
async def test_one_command_names_the_setting_and_its_remedy_lets_the_broker_lead(name, tmp_path, monkeypatch):
    for module in "yakt.queries.joining", "yakt.node.replica.broker_contacts":
        monkeypatch.setattr(f"{module}.SILENT_S", 0.5)
    async with open_site(MISTAKES[name].quorum, tmp_path, 1500, monkeypatch) as site:
        repaired, diagnosis = await site.make_and_repair(MISTAKES[name], PretendedBroker, "4.1.1")
        print(diagnosis)
        partitions = repaired.broker.raft_client.loader.partitions
        await until(lambda: [partition.leader for partition in partitions.values()] == [11])


@pytest.mark.parametrize("quorum", ["static", "dynamic"])
async def test_a_roll_of_brokers_and_nodes_gets_no_warning_about_advertised_addresses(quorum, tmp_path, monkeypatch):
    async with open_site(quorum, tmp_path, 1500, monkeypatch) as site:
        assert "advertise" not in await site.roll(PretendedBroker, "4.1.1")


@pytest.mark.parametrize("name", [name for name, mistake in MISTAKES.items() if mistake.source == BROKERS_LOG])
def test_the_manual_leads_from_the_brokers_log_to_the_setting_if_it_never_reaches_a_node(name):
    mistake = MISTAKES[name]
    rows = [line.split(" | ") for line in PAGE.read_text().splitlines() if line.startswith("| ")]
    assert any(mistake.words in symptom and f"`{mistake.key}" in " ".join(rest) for symptom, *rest in rows)
