import pytest

from tests.ops.reassign.executor.model_cluster import ModelCluster


@pytest.fixture
async def kafka(autojump_clock):
    return ModelCluster()


@pytest.fixture
def path(tmp_path, monkeypatch):
    """The name of a plan file. These tests kill only the process, so they need not wait for the disk."""
    monkeypatch.setattr("yakt.ops.reassign.plan_file.sync_file", lambda _handle: None)
    monkeypatch.setattr("yakt.ops.reassign.plan_file.sync_path", lambda _path: None)
    return tmp_path / "plan.json"
