"""The file with the key of delegation tokens, as editors save it."""

import attrs
import pytest

from yakt.cli import main
from yakt.config.exposure import port_warnings
from yakt.config.token_key import read_token_key
from yakt.lab.dev.configs import dev_configs, format_config


@pytest.mark.parametrize(
    ("encoding", "is_warned"), [("utf-8", False), ("utf-8-sig", True), ("utf-16", True), ("utf-16-le", True)]
)
@pytest.mark.parametrize("line_end", ["", "\n", "\r\n"])
def test_an_encoding_that_changes_the_key_is_named_but_not_removed(tmp_path, capsys, encoding, is_warned, line_end):
    file = tmp_path / "key"
    file.touch(0o600)
    file.write_bytes(f"geheimer Schlüssel{line_end}".encode(encoding))
    [config] = dev_configs(tmp_path, nodes=1, base_port=0)
    config = attrs.evolve(config, tokens=attrs.evolve(config.tokens, key_file=file))
    (tmp_path / "node.toml").write_text(format_config(config))

    assert (read_token_key(file) != "geheimer Schlüssel".encode()) == is_warned
    assert any("byte order mark" in warning for warning in port_warnings(config)) == is_warned
    assert main(["check-config", str(tmp_path / "node.toml")]) == 0
    assert ("byte order mark" in capsys.readouterr().err) == is_warned
