"""What the kernel can reclaim counts as free in a control group, and nothing else does."""

import pytest

from yakt.errors import RefusedError
from yakt.past import memory_room

MIB = 1 << 20
V2 = ("0::/pod/node", "pod", "memory.max", "memory.current")
V2_HIGH = ("0::/pod/node", "pod/node", "memory.high", "memory.current")
V1 = ("4:memory:/docker/a", "memory", "memory.limit_in_bytes", "memory.usage_in_bytes")
V1_SHARED = ("4:cpu,memory:/a", "cpu,memory/a", "memory.limit_in_bytes", "memory.usage_in_bytes")


@pytest.fixture
def has_room(tmp_path, monkeypatch):
    """Whether there is room in a group that uses 1000 MiB. `statistics` are the lines of memory.stat, in MiB."""
    monkeypatch.setattr(memory_room, "ROOT", tmp_path)

    def has_room(layout, statistics, limit_mib=1024):
        line, group, limit, use = layout
        files = {
            "proc/self/cgroup": f"9:name=systemd:/\n{line}\n",
            f"sys/fs/cgroup/{group}/{limit}": str(limit_mib * MIB),
            f"sys/fs/cgroup/{group}/{use}": str(1000 * MIB),
            f"sys/fs/cgroup/{group}/memory.stat": "".join(f"{key} {mib * MIB}\n" for key, mib in statistics.items()),
        }
        for name, text in files.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(text)
        try:
            memory_room.check_room()
        except RefusedError:
            return False
        return True

    return has_room


@pytest.mark.parametrize("layout", [V2, V2_HIGH])
@pytest.mark.parametrize("key", ["active_file", "inactive_file", "slab_reclaimable"])
def test_reclaimable_memory_is_free_in_version_2(has_room, layout, key):
    assert has_room(layout, {"anon": 100, "inactive_file": 0, "active_file": 0} | {key: 900})


@pytest.mark.parametrize("layout", [V1, V1_SHARED])
@pytest.mark.parametrize("key", ["total_active_file", "total_inactive_file"])
def test_the_file_cache_of_child_groups_is_free_in_version_1(has_room, layout, key):
    assert has_room(layout, {"active_file": 0, "total_inactive_file": 0, "total_active_file": 0} | {key: 900})


@pytest.mark.parametrize("layout", [V2, V2_HIGH, V1, V1_SHARED])
def test_tmpfs_and_locked_pages_are_not_free(has_room, layout):
    statistics = {"file": 900, "cache": 900, "shmem": 500, "unevictable": 400, "inactive_file": 0, "active_file": 0}
    assert not has_room(layout, statistics | {f"total_{key}": mib for key, mib in statistics.items()})


@pytest.mark.parametrize("layout", [V2, V1])
def test_a_limit_counts_although_the_statistics_are_missing(has_room, layout):
    assert not has_room(layout, {})


@pytest.mark.parametrize(("above_mib", "expected"), [(1024, False), (2048, True)])
def test_the_limit_of_a_hidden_parent_group_counts_in_version_1(has_room, above_mib, expected):
    assert has_room(V1, {"hierarchical_memory_limit": above_mib}, limit_mib=1 << 40) == expected
