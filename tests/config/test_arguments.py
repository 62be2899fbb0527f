"""Arguments of the commands that write files."""

from pathlib import Path

import pytest

from yakt import cli


@pytest.mark.parametrize("words", [["example-config", "-"], ["certs", "new", "-"]], ids=" ".join)
def test_a_dash_makes_no_directory_of_that_name(
    words: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    with pytest.raises(SystemExit):
        cli.main(words)
    assert "cannot go to standard output" in capsys.readouterr().err
    assert list(tmp_path.iterdir()) == []
