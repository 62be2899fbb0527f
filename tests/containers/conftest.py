import pytest

from tests.containers.engine import running_engine
from tests.containers.project import write_checkout


@pytest.fixture(scope="package")
def engine(tmp_path_factory):
    with running_engine(tmp_path_factory.mktemp("engine")) as engine:
        yield engine


@pytest.fixture
def checkout(tmp_path):
    """A copy that the test may change."""
    return write_checkout(tmp_path / "checkout")
