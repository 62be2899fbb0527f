"""The framing and the limits of compressed records. both/test_strict.py has real clients read and write them."""

import random
import re

import attrs
import pytest

from tests.kafka.lab.releases import NEWEST
from tests.lab.broker.records import keyed
from yakt.lab.broker.batches import read_batch
from yakt.lab.broker.compression import LZ4, SIZE_MAX, SNAPPY, pack, unpack


@pytest.mark.parametrize("codec", range(5))
def test_what_is_compressed_decompresses(codec):
    chance = random.Random(codec)
    for size in (*range(1, 80), 269, 270, 271, 40_000):
        data = chance.randbytes(size) + bytes(size) + chance.randbytes(3) * size
        assert unpack(codec, pack(codec, data)) == data


@pytest.mark.slow_variants
@pytest.mark.parametrize("codec", range(1, 5))
def test_nothing_decompresses_beyond_the_limit(codec):
    assert len(unpack(codec, pack(codec, bytes(SIZE_MAX)))) == SIZE_MAX
    assert len(unpack(codec, pack(codec, bytes(SIZE_MAX + 1))) or b"") <= SIZE_MAX


@pytest.mark.parametrize("codec", range(1, 5))
def test_input_that_is_cut_short_gives_at_most_the_start_of_the_records(codec):
    data = b"key=value," * 30
    packed = pack(codec, data)
    for size in range(len(packed)):
        assert data.startswith(unpack(codec, packed[:size]) or b"")


def test_snappy_is_read_without_javas_framing_too():
    assert unpack(SNAPPY, b"\x03\x08abc") == b"abc"
    assert unpack(SNAPPY, b"\xff\xff\xff\xff\x0f\x08abc") is None


def test_lz4_has_independent_blocks_because_java_refuses_others():
    flags = pack(LZ4, bytes(200_000))[4]
    assert flags & 0x20


@pytest.mark.parametrize("codec", [SNAPPY, LZ4])
def test_kafka_reads_a_batch_that_compaction_has_rewritten(codec, kafka_tools, tmp_path):
    values = [random.Random(seed).randbytes(10_000).hex() * 2 for seed in range(4)]
    batch = read_batch(keyed(*(f"key={value}" for value in values)), 2**20).placed(0, 0)
    segment = tmp_path / f"{0:020}.log"
    segment.write_bytes(attrs.evolve(batch, attributes=codec).with_records(list(batch.read())).data)
    dump = kafka_tools(NEWEST)("dump-log", "--print-data-log", "--files", str(segment))
    assert "compresscodec: none" not in dump
    assert re.findall(r"payload: (\w+)", dump) == values
