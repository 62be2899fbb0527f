"""The connections of clients leave enough file descriptors for the node itself."""

import resource
import subprocess
import sys

import pytest

from yakt.net.open_files import OWN, raise_limit, share

pytestmark = pytest.mark.processes

WANTED = {"line": 12_000, "http": 1000, "kafka": 1000}


def test_every_listener_gets_what_it_wants_if_there_is_enough() -> None:
    assert share(sum(WANTED.values()) + OWN, WANTED) == WANTED


@pytest.mark.parametrize("files", [64, 256, 1024, 4096, 14_000])
def test_a_low_limit_is_divided_among_the_node_and_all_listeners(files: int) -> None:
    shared = share(files, WANTED)
    assert sum(shared.values()) <= max(files - min(OWN, files // 2), len(WANTED))
    assert all(1 <= shared[name] <= most for name, most in WANTED.items())


def test_the_kafka_listener_gets_its_share_beside_one_that_wants_thousands() -> None:
    assert share(400, WANTED) == {"line": 67, "http": 66, "kafka": 67}
    assert share(4096, WANTED) == {"line": 1840, "http": 1000, "kafka": 1000}


def test_the_soft_limit_is_raised_to_the_hard_limit() -> None:
    code = (
        "import resource; from yakt.net.open_files import raise_limit; "
        "resource.setrlimit(resource.RLIMIT_NOFILE, (100, 300)); "
        "print(raise_limit(), resource.getrlimit(resource.RLIMIT_NOFILE)[0])"
    )
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert done.stdout.split() == ["300", "300"]
    assert raise_limit() == resource.getrlimit(resource.RLIMIT_NOFILE)[0]
