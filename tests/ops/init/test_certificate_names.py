"""A server's certificate keeps its further names, whichever task issues it again."""

import shutil
from contextlib import chdir
from pathlib import Path

import pytest

from tests.support.init_directories import ADMIN, CLUSTER, edit, files, init, names, yakt
from tests.support.init_fixtures import copy_cluster

pytestmark = pytest.mark.slow
FURTHER = {"node2": {"n2", "n2.example", "*.nodes.example", "10.0.0.2"}, "broker12": {"b2", "old.example"}}


@pytest.fixture(scope="module")
def with_further_names(first_day, tmp_path_factory):
    """No file advertises the further names, so only the certificates have them."""
    with chdir(tmp_path_factory.mktemp("names")):
        copy_cluster(first_day)
        edit("b2/server.properties", "://b2:", "://old.example:")
        yakt("certs add cluster/admin 2=n2,n2.example,*.nodes.example,10.0.0.2")
        edit("b2/server.properties", "://old.example:", "://b2:")
        return CLUSTER.absolute()


def advertise_more():
    edit("b2/server.properties", "://b2:", "://new.example:")
    edit("n2/node.toml", "[http]\n", '[http]\nadvertised = "new.example:7301"\n')


def lose_logins():
    for path in (*ADMIN.glob("node2.*"), *ADMIN.glob("broker12.*")):
        path.unlink()


def lose_copies():
    (CLUSTER / "n2/node2.pem").unlink()
    (CLUSTER / "b2/broker12.pem").unlink()


def lose_logins_and_move():
    lose_logins()
    edit("admin/init.toml", "12@b2", "12@b5")
    edit("b2/server.properties", "://b2:", "://b5:")


ROTATION = ["--rotate-ca trust", "--rotate-ca issue"]


@pytest.mark.parametrize(
    "steps",
    [
        ["--renew"],
        [advertise_more, lose_copies, "--update"],
        [lose_logins, "--update"],
        [lose_logins_and_move, "--update"],
        [ROTATION[0], lose_copies, ROTATION[1]],
        [ROTATION[0], lose_logins, ROTATION[1]],
        [lambda: shutil.rmtree(ADMIN), *ROTATION],
    ],
    ids=lambda steps: " ".join(getattr(step, "__name__", step) for step in steps),
)
def test_no_name_is_dropped(with_further_names, steps, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    copy_cluster(with_further_names)
    before = files()
    for step in steps:
        if callable(step):
            step()
        else:
            init(step)

    for login, further in FURTHER.items():
        assert files()[f"admin/{login}.pem"] != before[f"admin/{login}.pem"]
        copies = [path.relative_to(CLUSTER) for path in CLUSTER.glob(f"*/{login}.pem")]
        assert [names(path) >= further for path in copies] == [True, True]


def test_a_name_is_removed_as_the_manual_says(with_further_names, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    copy_cluster(with_further_names)
    for path in (*CLUSTER.glob("*/node2.*"), *CLUSTER.glob("*/broker12.*")):
        path.unlink()
    init("--update")
    for login, host in (("node2", "n2"), ("broker12", "b2")):
        assert names(Path(host, f"{login}.pem")) & FURTHER[login] == {host}
