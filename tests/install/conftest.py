import os

import pytest

from tests.install.packages import Index, write_python


@pytest.fixture
def index(tmp_path, monkeypatch):
    return Index(tmp_path / "index", monkeypatch)


@pytest.fixture
def pythons(tmp_path, monkeypatch):
    """The first directory on PATH. It has a `python3`, and hides the machine's other Pythons."""
    directory = tmp_path / "pythons"
    write_python(directory, "python3")
    for minor in range(11, 21):
        write_python(directory, f"python3.{minor}", lacks="import")
    monkeypatch.setenv("PATH", f"{directory}:{os.environ['PATH']}")
    return directory
