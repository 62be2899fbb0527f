"""The key and the times of delegation tokens, from Kafka's properties to a node's files."""

import os
import re
import shlex
import subprocess
from pathlib import Path

import pytest

from yakt.config.file import load_config
from yakt.config.token_key import KEY_BYTES_MAX, read_token_key
from yakt.errors import ConfigError
from yakt.metadata.records import DelegationTokenRecord
from yakt.ops.migration import delegation_tokens
from yakt.server.settings import controller_settings

KEY = "delegation.token.secret.key=hunter2\n"
TIMES = """\
delegation.token.max.lifetime.ms=9000
delegation.token.expiry.time.ms=70
delegation.token.expiry.check.interval.ms=5000
"""


@pytest.fixture(autouse=True)
def _own_key_directory(tmp_path, monkeypatch):
    monkeypatch.setattr(delegation_tokens, "KEY_DIRECTORY", tmp_path / "etc")


def install(printed):
    """Follow the printed step. Returns the node's file and the installed key."""
    command = shlex.split(re.search(r"sudo (install .*token-key.*)", printed)[1])
    subprocess.run(command, check=True)
    [node_file] = Path().glob("node*.toml")
    return node_file, Path(command[-1])


def test_the_printed_steps_install_the_key_and_nothing_shows_it(machine):
    machine.log(DelegationTokenRecord("User:a", "User:a", (), 1, 2, 2, "id"))
    printed = machine.translate(KEY + TIMES)
    assert "there are obstacles" not in printed
    assert "install the token key" in machine.check(5)

    node_file, key_file = install(printed)
    assert "hunter2" not in printed + machine.check(0) + node_file.read_text()
    assert [file.stat().st_mode & 0o777 for file in (key_file, Path(key_file.name))] == [0o600, 0o600]
    settings = controller_settings(load_config(node_file))
    assert (settings.token_max_lifetime_ms, settings.token_expiry_ms, settings.token_check_interval_s) == (9000, 70, 5)


@pytest.mark.parametrize(
    ("line", "key"),
    [
        (r"secret.key = \ a\tb\nc\\d  ", "a\tb\nc\\d"),
        ("secret.key=\xe4\\u20ac\\ud83d\\ude00\\u00a0", "\xe4€😀\xa0"),
        ("master.key=a ssl.key.password=b", "a ssl.key.password=b"),
        ("secret.key=new\ndelegation.token.master.key=old", "new"),
    ],
)
def test_the_key_has_the_bytes_that_java_uses(machine, line, key):
    _, key_file = install(machine.translate(f"delegation.token.{line}\n"))
    assert read_token_key(key_file) == key.encode()


def test_another_key_is_an_obstacle_but_a_final_line_break_is_not(machine):
    _, key_file = install(machine.translate(KEY))
    key_file.write_text("hunter3")
    told = machine.check(5)
    assert "differs from delegation.token.secret.key" in told
    assert "hunter" not in told
    key_file.write_text("hunter2\r\n")
    machine.check(0)


@pytest.mark.parametrize("setting", ["key_file", *delegation_tokens.TIMES.values()])
def test_a_setting_that_the_node_lacks_is_an_obstacle(machine, setting):
    node_file, _ = install(machine.translate(KEY + TIMES))
    node_file.write_text(node_file.read_text().replace(f"\n{setting}", f"\n#{setting}"))
    assert setting in machine.check(5)


def test_a_key_that_kafka_lacks_is_an_obstacle(machine):
    install(machine.translate(KEY))
    properties = Path("server.properties")
    properties.write_text(properties.read_text().replace(KEY, ""))
    assert "only the node has a token key" in machine.check(5)


def test_nodes_with_different_keys_are_reported(machine):
    node_file, key_file = install(machine.translate(KEY))
    Path("other.toml").write_text(node_file.read_text().replace(str(key_file), key_file.name))
    assert "$.tokens" not in machine.run(f"check-config {node_file} other.toml", 5)
    key_file.write_text("hunter3")
    assert "the key or a time differs" in machine.run(f"check-config {node_file} other.toml", 5)


@pytest.mark.parametrize(
    ("spoil", "words"),
    [
        (lambda file: file.chmod(0o644), "chmod 600"),
        (lambda file: file.write_text("\n"), "must hold"),
        (lambda file: file.write_text("k" * (KEY_BYTES_MAX + 1)), "must hold"),
        (lambda file: file.unlink(), "cannot be read"),
        (lambda file: (file.unlink(), os.mkfifo(file)), "not a regular file"),
    ],
)
def test_an_unusable_key_file_fails_the_check_and_the_start(machine, spoil, words):
    node_file, key_file = install(machine.translate(KEY))
    spoil(key_file)
    assert words in machine.check(5)
    with pytest.raises(ConfigError, match=words):
        load_config(node_file)
