"""The manual's fixture keeps AnyIO from running a project's tests on the Trio that YAKt has installed."""

import re
from pathlib import Path

import pytest

from tests.testing.child_pytest import run_pytest

pytestmark = [pytest.mark.processes, pytest.mark.slow]


def test_the_fixture_removes_the_trio_variants(tmp_path):
    test = "import asyncio, pytest\n@pytest.mark.anyio\nasync def test_it():\n    asyncio.get_running_loop()\n"
    (tmp_path / "test_it.py").write_text(test)
    assert "1 failed, 1 passed" in run_pytest(tmp_path, "-p", "anyio.pytest_plugin")
    page = (Path(__file__).parents[2] / "docs" / "install.md").read_text()
    (tmp_path / "conftest.py").write_text(re.search(r"(?s)```python\n(.*?)```", page)[1])
    assert "= 1 passed" in run_pytest(tmp_path, "-p", "anyio.pytest_plugin")
