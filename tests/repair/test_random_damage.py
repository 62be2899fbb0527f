"""Three directories are damaged at random, and repair one another while the power fails.

`python -m tests.repair.test_random_damage 0 100000` runs more seeds.
"""

import sys
from collections import Counter
from random import Random

import pytest

from tests.repair.disks import FAULTS, random_cluster
from tests.storage.fake_files import PowerCut
from yakt.repair import own_outline
from yakt.repair.attempt import Repaired
from yakt.storage import format as fmt

SEEDS = 200
LEADER_EPOCH = 20
BOUNDS = (fmt.RECOVERY_POINT, fmt.HIGH_WATERMARK)


def damage(node, random):
    """Apply up to three faults, but none that a start cannot tell from an interrupted write or from a shorter log.

    That is the known limit in FORMAT.md: the end of the log is destroyed, and no stored offset proves it.
    """
    disk = node.disk
    places = {batch.base_offset: disk.place_of(batch) for batch in node.log if batch.base_offset >= first_base(disk)}
    segments = [name for name in disk.names() if name.endswith(".log")]
    others = [name for name in disk.names() if name.endswith("checkpoint")] + [fmt.EPOCH_CHECKPOINT, *BOUNDS]
    chosen = [random.choice(random.choice([segments, segments[-1:], others])) for _ in range(random.randint(0, 3))]
    for name in sorted(chosen, key=lambda name: name in segments):
        if name not in disk.names() or not disk.content(name):
            continue
        fault, at = random.choice([*FAULTS, "flip", "flip"]), random.randrange(len(disk.content(name)))
        if name in segments:
            offset, position = random.choice([(offset, at) for offset, (file, at) in places.items() if file == name])
            size = next(batch.size for batch in node.log if batch.base_offset == offset)
            at = position + random.choice([0, 7, 11, 15, random.randrange(size), random.randrange(size)])
            is_proven = not set(chosen) & set(BOUNDS) and offset < stored_recovery_point(disk)
            is_followed = fault == "flip" and offset < node.log[-1].base_offset and chosen.count(name) == 1
            is_visible = name != segments[-1] or fault == "eio" or is_proven or is_followed
            if at >= len(disk.content(name)) or not is_visible or is_covered(disk, name == segments[-1], fault, node):
                continue
            if at == position + 15 and {fmt.EPOCH_CHECKPOINT, fmt.RECOVERY_POINT} & set(chosen):
                continue  # Without these files, an ordinary start has nothing to compare an epoch with.
        disk.damage(name, fault, at, random.choice([0, 1, random.randrange(8)]))


def first_base(disk):
    return min(base for name in disk.list(fmt.LOG_DIRECTORY) if (base := fmt.parse_segment_name(name)) is not None)


def stored_recovery_point(disk):
    return fmt.parse_recovery_point(disk.content(fmt.RECOVERY_POINT)).flushed


def is_covered(disk, is_last, fault, node):
    """Whether the end is cut off, and a snapshot reaches the outdated recovery point, so that it proves nothing."""
    if not is_last or fault not in ("remove", "truncate"):
        return False
    snapshots = [found.offset for name in disk.list(fmt.LOG_DIRECTORY) if (found := fmt.parse_snapshot_name(name))]
    return node.log[-1].end_offset > max(snapshots, default=-1) >= stored_recovery_point(disk)


def attempt_with_power_cuts(node, peers, random, seen):
    is_down = False
    while True:
        node.disk.cut_after = node.disk.operations + random.randrange(45) if random.random() < 0.6 else None
        try:
            if is_down:
                node.start()
            node.attempt(*peers)
        except PowerCut:
            is_down = True
            seen["power cuts"] += 1
            if random.random() < 0.8:
                node.disk.crash(lambda count: random.randint(0, count))
            else:
                node.disk.end_process()
        else:
            node.disk.cut_after = None
            return


def check(node, committed, *allowed_logs):
    """The node has one of the allowed logs, of which a snapshot may replace the start, and it has kept its vote."""
    found, batches = node.store.recovered, node.batches
    acknowledged = max(batch.end_offset for batch in node.log if batch in committed)
    assert found.end_offset >= acknowledged, f"node {node.id} has lost an acknowledged write"
    expected = [[batch for batch in log if batch.end_offset > found.start_offset] for log in allowed_logs]
    assert batches in expected, f"node {node.id} has a wrong log"
    if found.start_offset:
        newest = found.snapshots[-1][0]
        assert newest.offset >= found.start_offset
        assert all(batch in committed for batch in batches if batch.base_offset < newest.offset)
    assert found.epoch > node.epoch or (found.epoch, found.voted.id) == (node.epoch, 2)


def run_seed(seed, seen):
    random = Random(seed)
    nodes, committed = random_cluster(random)
    for node in nodes:
        damage(node, random)
    damaged = [node for node in nodes if node.start().store is None]
    for node in random.sample(nodes * 2, 6):
        attempt_with_power_cuts(node, random.sample(nodes, random.choice([1, 3, 3])), random, seen)
    running = [node for node in nodes if node.store is not None]
    for node in running:
        check(node, committed, node.log)
    seen["repaired without a leader"] += len(set(damaged) & set(running))
    if len(running) == 2:
        [node], leader = set(nodes) - set(running), running[0]
        leaders_log = leader.log + leader.lead(LEADER_EPOCH)
        attempt_with_power_cuts(node, nodes, random, seen)
        assert node.store is not None, f"node {node.id} waits although there is a leader: {node.outcome}"
        check(node, committed, node.log, leaders_log)
        seen["repaired with a leader"] += 1
    seen["still waiting"] += sum(node.store is None for node in nodes)
    seen["downloads"] += sum(isinstance(one.outcome, Repaired) and bool(one.outcome.plan.download) for one in nodes)


def run_seeds(seeds):
    seen = Counter()
    for seed in seeds:
        try:
            run_seed(seed, seen)
        except Exception as exc:
            exc.add_note(f"seed {seed}")
            raise
    return seen


@pytest.mark.slow
def test_no_acknowledged_write_is_lost_and_no_log_is_wrong():
    seen = run_seeds(range(SEEDS))
    assert len(seen) == 5
    assert min(seen.values()) >= 5, seen


def end_at_the_damage(remains, **_):
    return remains.segments[-1].end if remains.segments else None


def end_at_the_high_watermark(remains, certain_end=own_outline.certain_end, **options):
    return certain_end(remains, **options) or (remains.high_watermark and remains.high_watermark.offset)


@pytest.mark.parametrize("mutant", [end_at_the_damage, end_at_the_high_watermark])
def test_the_seeds_catch_a_repair_that_guesses_the_end(monkeypatch, mutant):
    monkeypatch.setattr(own_outline, "certain_end", mutant)
    for seed in range(SEEDS):
        try:
            run_seed(seed, Counter())
        except AssertionError as failure:
            if "has lost an acknowledged write" in str(failure):
                return
    pytest.fail("no seed has lost a write")


if __name__ == "__main__":
    print(dict(run_seeds(range(int(sys.argv[1]), int(sys.argv[2])))))
