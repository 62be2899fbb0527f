"""The names of Kafka's releases. `tests/kafka/real/test_formatted.py` compares their levels with Kafka's."""

import pytest

from yakt.metadata.features import METADATA_VERSION, SUPPORTED
from yakt.metadata.kafka_releases import METADATA_VERSION_NAMES, parse_release


@pytest.mark.parametrize(("text", "level"), [("3.9", 21), ("4.4", 33), ("4.4.0", 33), ("4.1.12", 27), ("4.1-IV0", 26)])
def test_a_release_is_named_as_for_kafkas_tool(text, level):
    assert parse_release(text).metadata_version == level
    assert parse_release(text).name == text[:3]


@pytest.mark.parametrize(
    "text", ["", "4", "33", "4,4", "v4.4", "4.40", "4.4.", "4.4\n", "4.1-IV2", "3.6", "9.0", "4.4.٠"]
)
def test_another_text_is_refused_with_examples(text):
    with pytest.raises(ValueError, match=r'^".*" is not a supported release version: choose .* such as "4'):
        parse_release(text)


def test_every_supported_level_has_a_name_and_supported_features():
    least, most = SUPPORTED[METADATA_VERSION]
    for level in range(least, most + 1):
        levels = parse_release(METADATA_VERSION_NAMES[level]).levels
        assert next(iter(levels.items())) == (METADATA_VERSION, level)
        assert all(levels[name] in SUPPORTED[name] for name in levels)
