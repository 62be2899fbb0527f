"""The hooks of conftest.py."""

import subprocess
import sys
from types import SimpleNamespace

import pytest

from tests import conftest
from tests.support.releases import SOURCES


@pytest.mark.parametrize(("error", "ends"), [(KeyboardInterrupt(), True), (ValueError(), False)])
def test_an_interrupt_within_a_nursery_ends_the_run(error: BaseException, ends: bool) -> None:
    def work() -> None:
        raise BaseExceptionGroup("of a nursery", [error])

    item = SimpleNamespace(session=SimpleNamespace(shouldstop=False))
    next(conftest.pytest_runtest_makereport(item, pytest.CallInfo.from_call(work, "call")))  # type: ignore[arg-type]
    assert bool(item.session.shouldstop) == ends


@pytest.mark.slow
@pytest.mark.processes
def test_no_test_sees_the_data_that_the_readmes_nodes_have_left(tmp_path):
    (tmp_path / "data/node1").mkdir(parents=True)
    (tmp_path / "conf").mkdir()
    (tmp_path / "test_it.py").write_text("from os.path import *\ndef test_it(): assert exists('conf') > exists('data')")
    options = ("-p", "tests.conftest", f"-opythonpath={SOURCES}")
    done = subprocess.run([sys.executable, "-m", "pytest", *options], cwd=tmp_path, capture_output=True, text=True)
    assert "1 passed" in done.stdout, done.stdout + done.stderr
