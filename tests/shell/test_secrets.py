"""Which lines the shell keeps out of its history."""

import pytest

from yakt.shell.secrets import holds_secret


@pytest.mark.parametrize(
    "line",
    [
        "AUTH alice PASSWORD=x",
        "auth bob hunter",
        "hunter",
        "status --user bob hunter",
        "status -u bob:hunter",
        "status user=bob pass=hunter",
        "hello 3 auth bob hunter",
        "config set broker/1 ssl.keystore.location=/a,password:hunter",
        "status\nscram set bob hunter",
        "config set broker/1 password hunter",
        "config set broker/ ssl.keystore.key=x",
        'CONFIG SET broker/1 log.retention.ms=5 rsm.config.access.key="x y"',
        "config set brokr/ plugin.token=x",
        "confg set broker/ token = x",
        'config set broker/ {"plugin.token":"x"}',
        "confg set brokr/ sasl.jaas.config=x",
    ],
)
def test_a_line_that_sets_a_secret_config_is_recognized_as_secret(line: str) -> None:
    assert holds_secret(line)


@pytest.mark.parametrize(
    "line",
    [
        "config set broker/ log.retention.ms=5 by=ann check=true",
        "config set topic/secret retenton.ms=5",
        "config delete broker/ ssl.keystore.key",
        "scram delete bob",
        "topic create auth partitions=1",
        "topc list",
        "history broker/1 say=true limit=5",
        "broker register 1 host=h port=1",
    ],
)
def test_other_lines_are_kept(line: str) -> None:
    assert not holds_secret(line)
