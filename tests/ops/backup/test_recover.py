"""`yakt recover`: what it says, whom it refuses, and that a crash leaves the old log or the new one."""

import functools
import random
import re
import shutil
import sys
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import pexpect
import pytest

from tests.ops.backup.old_log import ME, OLD_VOTERS, control_batch, old_log, write
from tests.ops.backup.snapshots import small_image
from tests.storage.fake_files import FakeFiles, PowerCut
from yakt import cli
from yakt.batch import Endpoint, KRaftVersion, LeaderChange, RecordBatch, Voter, Voters
from yakt.ids import ZERO_UUID, Epoch, Offset, ReplicaKey, Uuid
from yakt.image.from_log import load_image, replay
from yakt.image.image import MetadataImage
from yakt.image.row_records import HASH_FORM
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.metadata.codec import encode
from yakt.metadata.records import (
    BrokerFeature,
    ProducerIdsRecord,
    RegisterBrokerRecord,
)
from yakt.metadata.tags import ImageHashTag, image_hash_record
from yakt.ops.backup.backup_file import read_backup
from yakt.ops.backup.only_voter import recovered_state
from yakt.ops.backup.recover import OLD_LOG, install_recovery
from yakt.ops.backup.restored_state import CLOCK_ZERO_MS, OFFSET_JUMP, PRODUCER_ID_JUMP, RestoredState
from yakt.storage.format import REPLACED_DIRECTORY
from yakt.storage.store import Store, open_store
from yakt.wire import batch as wire

HISTORY = Uuid(b"h" * 16)


def open_fake(files: FakeFiles) -> Store:
    return open_store(files, "demo", ME.id, lambda: ME.directory_id, voters=OLD_VOTERS)


def image_of(log: list[RecordBatch]) -> MetadataImage:
    image = MetadataImage()
    for batch in log:
        replay(image, batch)
    return image


RECOVERED_MS = 1_800_000_000_000
CLOCK_S = (RECOVERED_MS - CLOCK_ZERO_MS) // 1000


def recovery(log: list[RecordBatch], me: ReplicaKey = ME) -> tuple[MetadataImage, RestoredState]:
    image = image_of(log)
    return image, recovered_state(image, me, Epoch(7), HISTORY, RECOVERED_MS)


@pytest.mark.parametrize(("kraft_version", "endpoint"), [(0, ("CONTROLLER", "a.local", 7401)), (1, ("C", "h", 1))])
def test_the_snapshot_of_the_only_voter(kraft_version: int, endpoint: tuple[str, str, int]) -> None:
    log = old_log(kraft_version)
    image, state = recovery(log)
    assert state.snapshot_id == (CLOCK_S, CLOCK_S * 10**6)
    assert state.epoch == CLOCK_S
    assert image.quorum_records == (KRaftVersion(1), Voters((Voter(ME.id, ME.directory_id, (Endpoint(*endpoint),)),)))
    assert image.next_producer_id.get(0).next == CLOCK_S * 10**6


def test_a_cluster_that_was_recovered_before_gives_no_producer_id_twice() -> None:
    used = 3 * CLOCK_S * 10**6
    crc, body = wire.seal([encode(ProducerIdsRecord(11, 4, used))], 1_700_000_000_000)
    image, _ = recovery([*old_log(), RecordBatch(Offset(3), Epoch(5), 1, crc, body)])
    assert image.next_producer_id.get(0).next > used + PRODUCER_ID_JUMP


def test_a_new_disk_that_had_not_become_a_voter_yet_is_the_one_that_votes() -> None:
    new_disk = ReplicaKey(ME.id, Uuid(b"n" * 16))
    image, _ = recovery(old_log(kraft_version=1), new_disk)
    assert image.voters == Voters((Voter(ME.id, new_disk.directory_id, (Endpoint("C", "h", 1),)),))


def test_brokers_do_not_ignore_recovered_partitions_for_their_old_epochs() -> None:
    image = small_image()
    recovered_state(image, ME, Epoch(7), HISTORY, RECOVERED_MS)
    assert {(row.leader_epoch, row.partition_epoch) for row in image.partitions.rows()} == {(CLOCK_S, CLOCK_S)}


def survivors(seed: int) -> list[Callable[[int], int]]:
    """How much of what was not synced survives a power failure: nothing, all, or a part."""
    chances = [functools.partial(random.Random(f"{seed} {number}").randint, 0) for number in range(4)]
    return [lambda n: 0, lambda n: n, *chances]


@pytest.mark.slow_variants
@pytest.mark.parametrize("kraft_version", [0, 1])
def test_a_power_failure_leaves_all_or_nothing(kraft_version: int) -> None:
    log = old_log(kraft_version)
    end, (image, state) = log[-1].end_offset, recovery(log)
    outcomes = set()
    cut_after = 0
    while True:
        cut_after += 1
        for choose in survivors(cut_after):
            files = FakeFiles()
            store = open_fake(files)
            write(store, log)
            files.cut_after = files.operations + cut_after
            try:
                install_recovery(store, image, state)
                is_done = True
            except PowerCut:
                is_done = False
            files.crash(choose)
            store = open_fake(files)
            recovered = store.recovered
            assert recovered.end_offset in (end, state.snapshot_id.offset)
            assert recovered.epoch == 7 or (recovered.epoch, recovered.lineage_id) == (state.epoch, HISTORY)
            voters = [record for _, record in recovered.control if isinstance(record, Voters)][-1:]
            if recovered.end_offset == end:
                assert not is_done
                assert voters == ([log[-1].control[1]] if kraft_version else [])
            else:
                assert (voters, recovered.epoch) == ([image.voters], state.epoch)
                assert load_image(state.snapshot_id, store.snapshot_batches(state.snapshot_id)).hash == image.hash
            outcomes.add((is_done, recovered.end_offset > end))
        if is_done:
            break
    assert outcomes == {(False, False), (False, True), (True, True)}


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    """The data directory of a node that was one of three voters."""
    store = open_store(tmp_path / "node1", "demo", ME.id, lambda: ME.directory_id, voters=OLD_VOTERS)
    write(store, old_log())
    store.close()
    return tmp_path / "node1"


def contents(directory: Path) -> dict[str, bytes]:
    return {str(path): path.read_bytes() for path in directory.glob("__cluster_metadata-0/*")}


def test_it_says_what_may_be_lost_and_changes_nothing_without_a_yes(
    directory: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    before = contents(directory)
    assert cli.main(["recover", str(directory), "--only-voter"]) == 1
    said = capsys.readouterr()
    assert "log end         3, epoch 5, last record of 2023-11-14T22:13:20Z" in said.out
    assert "Never start the old data directories of the other voters (2, 3) again" in said.out
    assert said.err.endswith("yakt: nothing was changed: confirmation needs a terminal, or --yes\n")
    assert contents(directory) == before


def stopped_node(directory: Path, log: list[RecordBatch], high_watermark: int) -> Path:
    store = open_store(directory, "demo", ME.id, lambda: ME.directory_id, voters=OLD_VOTERS)
    write(store, log)
    store.note_committed(Offset(high_watermark))
    store.close()
    return directory


@pytest.fixture
def cut_off_leader(tmp_path: Path) -> Path:
    """The directory of a leader that went on appending records, and their hash, which no follower has got."""
    log = old_log()
    crc, body = wire.seal([encode(ProducerIdsRecord(11, 4, 1000 * n)) for n in range(1, 21)], 1_700_000_000_000)
    log.append(RecordBatch(Offset(3), Epoch(5), 20, crc, body))
    hashed = image_hash_record(ImageHashTag(HASH_FORM, 23, image_of(log).hash, 0))
    crc, body = wire.seal([encode(hashed)], 1_700_000_000_000)
    log.append(RecordBatch(Offset(23), Epoch(5), 1, crc, body))
    assert image_of(log).hash_agreed_offset == 23
    return stopped_node(tmp_path / "cut-off", log, high_watermark=3)


def test_the_uncommitted_records_of_a_cut_off_leader_are_not_shown_as_committed(cut_off_leader, capsys):
    assert cli.main(["recover", str(cut_off_leader), "--only-voter"]) == 1
    said = capsys.readouterr().out
    assert "log end         24, epoch 5" in said
    assert "high watermark  3 or higher" in said
    assert "Everything from offset 3 on counts as committed from now on" in said


def test_the_help_chooses_the_survivor_of_the_later_epoch_although_its_log_is_shorter(cut_off_leader, tmp_path, capsys):
    election = control_batch(3, 6, LeaderChange(ME.id, OLD_VOTERS, OLD_VOTERS))
    successor = stopped_node(tmp_path / "successor", [*old_log(), election], high_watermark=4)

    with suppress(SystemExit):
        cli.main(["recover", "--help"])
    [advised] = re.findall(r"`yakt ([a-z ]+) DIRECTORY\.\.\.`", " ".join(capsys.readouterr().out.split()))

    assert cli.main([*advised.split(), str(cut_off_leader), str(successor)]) == 0
    assert f"most recent: {successor}\n" in capsys.readouterr().out


@pytest.mark.parametrize("level", [0, 1])
def test_it_warns_of_a_broker_that_cannot_read_the_recovered_log(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], level: int
) -> None:
    features = (BrokerFeature("metadata.version", 1, 21), BrokerFeature("kraft.version", 0, level))
    crc, body = wire.seal([encode(RegisterBrokerRecord(11, ZERO_UUID, 3, (), features, None), 21)], 1_700_000_000_000)
    store = open_store(tmp_path, "demo", ME.id, lambda: ME.directory_id, voters=OLD_VOTERS)
    write(store, [*old_log(), RecordBatch(Offset(3), Epoch(5), 1, crc, body)])
    store.close()
    assert cli.main(["recover", str(tmp_path), "--only-voter", "--yes"]) == 0
    assert ("broker 11 cannot read" in capsys.readouterr().err) == (level == 0)


@pytest.mark.parametrize("way", ["recover", "restore"])
def test_the_advice_for_an_old_broker_keeps_kraft_version_0(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], way: str
) -> None:
    config, path, moved = dev_configs(tmp_path, nodes=3, base_port=0)[0], tmp_path / "node1.toml", tmp_path / "moved"
    path.write_text(format_config(config))
    features = (BrokerFeature("metadata.version", 1, 21),)
    crc, body = wire.seal([encode(RegisterBrokerRecord(11, ZERO_UUID, 3, (), features, None), 21)], 1_700_000_000_000)
    store = open_store(moved, config.cluster.id, ME.id, lambda: ME.directory_id, voters=OLD_VOTERS)
    write(store, [*old_log(), RecordBatch(Offset(3), Epoch(5), 1, crc, body)])
    store.close()
    restore = ["snapshot", "restore", str(moved), "--config", str(path)]
    assert cli.main([*(["recover", str(moved)] if way == "recover" else restore), "--only-voter"]) == 1
    assert "--one-node" in capsys.readouterr().err
    assert cli.main([*restore, "--one-node"]) == 0
    image = read_backup(config.node.data).image
    assert (image.kraft_version, image.voters, image.brokers.get(11).id) == (0, None, 11)


def test_the_log_is_valid_afterwards(directory: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["recover", str(directory), "--only-voter", "--yes"]) == 0
    assert "Node 1 is the only voter now." in capsys.readouterr().out
    assert cli.main(["log", str(directory), "--verify"]) == 0
    assert cli.main(["log", *map(str, directory.glob("__cluster_metadata-0/*.checkpoint"))]) == 0
    assert "the voters are 1 with directory id AQIDBAUGBwgJCgsMDQ4PEA" in capsys.readouterr().out
    after = contents(directory)
    assert cli.main(["recover", str(directory), "--only-voter"]) == 0, "a repeat needs no answer"
    assert "is already the only voter" in capsys.readouterr().out
    assert contents(directory) == after


def test_the_records_before_the_recovery_can_still_be_read(directory: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["log", str(directory)]) == 0
    before = capsys.readouterr().out
    assert cli.main(["recover", str(directory), "--only-voter", "--yes"]) == 0
    assert f"yakt log {directory / OLD_LOG}" in capsys.readouterr().out
    assert cli.main(["log", str(directory / OLD_LOG)]) == 0
    assert capsys.readouterr().out == before


def test_a_recovery_leaves_the_metadata_that_a_download_has_replaced(directory: Path) -> None:
    """After a rollback of the other disks, that may be the only copy of committed records."""
    segment = directory / REPLACED_DIRECTORY / "00000000000000000000.log"
    segment.parent.mkdir()
    segment.write_bytes(b"records that no other node has")

    assert cli.main(["recover", str(directory), "--only-voter", "--yes"]) == 0

    assert segment.read_bytes() == b"records that no other node has"


def test_a_second_survivor_that_is_recovered_does_not_continue_the_log_of_the_first(directory: Path) -> None:
    copy = shutil.copytree(directory, directory.with_name("copy"))
    found = []
    for one in (directory, copy):
        assert cli.main(["recover", str(one), "--only-voter", "--yes"]) == 0
        store = open_store(one, "demo", ME.id, lambda: ME.directory_id, voters=OLD_VOTERS)
        found.append(store.recovered)
        store.close()
    assert len({ZERO_UUID, *(recovered.lineage_id for recovered in found)}) == 3
    assert OFFSET_JUMP < found[0].start_offset < found[1].start_offset


def test_it_says_that_it_could_not_check_voters_without_addresses(
    directory: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert cli.main(["recover", str(directory), "--only-voter", "--yes"]) == 0
    warnings = capsys.readouterr().err.splitlines()
    assert [line.partition(" still runs")[0] for line in warnings] == [
        f"warning: could not check whether node {node}" for node in (2, 3)
    ]
    assert "--config" in warnings[0]


def test_it_refuses_while_a_node_runs_there(directory: Path, capsys: pytest.CaptureFixture[str]) -> None:
    running = open_store(directory, "demo", ME.id, lambda: ME.directory_id, voters=OLD_VOTERS)
    try:
        assert cli.main(["recover", str(directory), "--only-voter", "--yes"]) == 1
    finally:
        running.close()
    assert "is using this data directory" in capsys.readouterr().err


def test_other_directories(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["recover", str(tmp_path), "--only-voter", "--yes"]) == 1
    assert "is not the data directory of a node" in capsys.readouterr().err
    store = open_store(tmp_path / "new", "demo", ME.id, lambda: ME.directory_id, voters=OLD_VOTERS)
    store.save_election(Epoch(1), None, None)
    store.close()
    assert cli.main(["recover", str(tmp_path / "new"), "--only-voter", "--yes"]) == 1
    assert "has no metadata" in capsys.readouterr().err


@pytest.mark.slow
@pytest.mark.processes
@pytest.mark.parametrize(("answer", "status"), [("yes", 0), ("no", 1)])
def test_it_asks_at_a_terminal(answer: str, status: int, directory: Path) -> None:
    terminal = pexpect.spawn(sys.executable, ["-m", "yakt", "recover", str(directory), "--only-voter"], timeout=60)
    terminal.expect("Make node 1 the only voter\\? Type yes: ")
    terminal.sendline(answer)
    terminal.expect("is the only voter now" if status == 0 else "Nothing was changed")
    terminal.expect(pexpect.EOF)
    terminal.close()
    assert terminal.exitstatus == status


def test_an_only_voter_that_has_given_way_can_be_recovered_again(
    directory: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    found = []
    for _ in range(2):
        capsys.readouterr()
        assert cli.main(["recover", str(directory), "--only-voter", "--yes"]) == 0
        store = open_store(directory, "demo", ME.id, lambda: ME.directory_id, voters=OLD_VOTERS)
        found.append(store.recovered)
        store.save_given_way(store.recovered.lineage_id)
        store.close()
    said = capsys.readouterr()
    assert "Node 1 has given way" in said.out
    assert "could not check whether node 2" in said.err
    assert found[1].given_way_by == found[0].lineage_id != found[1].lineage_id
    assert found[0].start_offset < found[1].start_offset


def test_a_given_way_file_on_one_of_several_voters_is_not_reported(
    directory: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """Release 0.3.0 has written it, and it no longer stops such a node."""
    store = open_store(directory, "demo", ME.id, lambda: ME.directory_id, voters=OLD_VOTERS)
    store.save_lineage_id(HISTORY)
    store.save_given_way(HISTORY)
    store.close()
    assert cli.main(["recover", str(directory), "--only-voter", "--yes"]) == 0
    assert "given way" not in capsys.readouterr().out
