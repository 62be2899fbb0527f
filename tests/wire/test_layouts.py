"""Decoding by layout gives what decoding field by field gives, and accepts nothing else."""

import pytest
from hypothesis import given, reject, settings

from tests.metadata.record_values import versioned_records
from yakt.errors import CodecError
from yakt.metadata.codec import decode, decode_batch, encode, encode_version, record_type
from yakt.metadata.records import ConfigRecord, Record
from yakt.wire.batch import seal
from yakt.wire.layouts import LEARN_EVERY, OF_SIZE_MAX, SIZES_MAX, LayoutDecoders, decoder_like

CONFIG = record_type(ConfigRecord(2, "", "", None)).declared


@pytest.mark.slow
@settings(max_examples=300, derandomize=True, deadline=None)
@given(versioned_records())
def test_a_value_with_any_byte_changed_is_read_right_or_passed_on(drawn: tuple[Record, int]) -> None:
    value = encode_version(*drawn)
    by_layout = decoder_like(value, 3, record_type(drawn[0]).declared, drawn[1], lambda _: None)
    if by_layout is None:
        reject()
    assert repr(by_layout(value)) == repr(decode(value))  # a NaN equals nothing
    for place in range(min(len(value), 200)):
        for bit in (1, 0x80):
            changed = value[:place] + bytes([value[place] ^ bit]) + value[place + 1 :]
            try:
                found = by_layout(changed)
            except UnicodeDecodeError:
                continue
            assert found is None or repr(found) == repr(decode(changed))


def test_records_of_one_size_and_many_layouts() -> None:
    records = [ConfigRecord(16, "r" * (number % 9), "k", "v" * (9 - number % 9)) for number in range(20 * LEARN_EVERY)]
    assert decode_batch(seal([encode(record) for record in records], 1)[1]) == records


def test_a_damaged_string_of_a_known_layout_is_reported_with_its_position() -> None:
    value = encode(ConfigRecord(16, "resource", "key", "value"))
    body = seal([value] * 2 * LEARN_EVERY + [value.replace(b"value", b"va\xffue")], 1)[1]
    with pytest.raises(CodecError, match="UTF-8") as caught:
        decode_batch(body)
    assert caught.value.position in range(len(body) - len(value), len(body))


def test_the_layouts_that_are_kept_are_bounded() -> None:
    decoders = LayoutDecoders(lambda _: None)
    for size in range(SIZES_MAX + 10):
        decoders.learn(encode(ConfigRecord(16, "r", "k", "v" * size)), 3, CONFIG, 0)
    assert len(decoders.by_size) <= SIZES_MAX
    values = [encode(ConfigRecord(16, "r" * size, "k", "v" * (20 - size))) for size in range(2 * OF_SIZE_MAX)]
    for value in values:
        decoders.learn(value, 3, CONFIG, 0)
    assert [value for value in values if decoders.by_size[len(value)](value)] == values[-OF_SIZE_MAX:]
