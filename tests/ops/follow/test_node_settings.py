"""The file of `yakt follow --config`."""

from pathlib import Path

import pytest

from yakt.errors import YaktError
from yakt.ops.follow.node_settings import load_node_settings


def test_a_follower_keeps_90_days_or_2_gib_unless_its_configuration_says_otherwise(tmp_path: Path) -> None:
    assert load_node_settings(None)[0].retention_bytes == 2 << 30
    file = tmp_path / "file"
    file.write_text("[log]\nretention_bytes = 5000\n")
    log, _, _ = load_node_settings(file)
    assert (log.retention_bytes, log.retention_ms) == (5000, 90 * 86_400_000)
    for text, words in (("[node]\nid = 1", "remove node"), ("[log]\nretention_ms = 1", "file:2: 1 is too small")):
        file.write_text(text)
        with pytest.raises(YaktError, match=words):
            load_node_settings(file)
