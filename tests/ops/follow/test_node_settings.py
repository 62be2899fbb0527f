"""The file of `yakt follow --config`."""

from pathlib import Path

import attrs
import pytest

from yakt.errors import YaktError
from yakt.ops.follow.node_settings import follower_limits, load_node_settings
from yakt.server.reading import ANY_PORT, reading_config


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


@pytest.mark.parametrize(("more", "grows"), [("", True), ("retention_bytes = 2147483648", False)])
def test_a_longer_retention_time_alone_raises_a_followers_size_limit(tmp_path, more, grows):
    file = tmp_path / "file"
    file.write_text(f"[log]\nretention_ms = 31536000000\n{more}")
    config = attrs.evolve(reading_config("", tmp_path, ANY_PORT, None), log=load_node_settings(file)[0])
    limits = follower_limits(config)
    assert (limits.retention_bytes, limits.free_bytes is not None) == (2 << 30, grows)
    assert limits.quiet_log_bytes > 5e9
