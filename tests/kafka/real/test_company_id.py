"""A cluster migrates with an id that kafka-storage.sh random-uuid would never print."""

import pytest

from tests.kafka.lab.releases import NEWEST
from tests.kafka.real.company_migration import Company
from yakt.ops.backup.backup_file import read_backup

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]


class OddId(Company):
    cluster_id = ' prod/eu #1: "${HOME}" \\ MkU3OEVBNTcwNTJENDM2Qg== '


async def test_a_cluster_with_any_id_migrates_and_goes_back(kafka_tools, tmp_path, monkeypatch):
    await OddId(kafka_tools(NEWEST), tmp_path, monkeypatch).there_and_back()
    assert read_backup(tmp_path / "check.backup").cluster == OddId.cluster_id
