"""Fixtures with a directory from `yakt init`."""

import json
import shutil
from contextlib import chdir

import pytest

from tests.support.init_directories import ADMIN, CLUSTER, init, wait_until_a_new_ca_is_newer_than
from tests.support.init_results import reuse_results
from yakt.ops.directory.paths import RECORD, STEPS
from yakt.ops.directory.reading import read
from yakt.ops.init.running import saved_steps_of


@pytest.fixture(scope="session")
def first_day(tmp_path_factory):
    if shutil.which("openssl") is None:
        pytest.skip("openssl is needed")
    directory = tmp_path_factory.mktemp("first-day")
    with chdir(directory):
        init("--hosts n1,n2,n3 --brokers n1,b2,b3 --release-version 4.2")
        init("--add-clients shop")
        wait_until_a_new_ca_is_newer_than(ADMIN / "ca.pem")
    return directory / CLUSTER


@pytest.fixture
def in_cluster(first_day, tmp_path, monkeypatch):
    """The working directory has a `cluster` with three nodes, three brokers and the application `shop`."""
    reuse_results(monkeypatch)
    monkeypatch.chdir(tmp_path)
    copy_cluster(first_day)


def copy_cluster(source):
    """Copy a cluster's directory into the working directory, as if `yakt init` had written it there."""
    shutil.copytree(source, CLUSTER)
    for name in ("env", "client.properties", ".init-record"):
        path = CLUSTER / "admin" / name
        path.write_text(path.read_text().replace(str(source), str(CLUSTER.absolute())))

    # The length of the path decides where the saved steps break their lines.
    directory = read(CLUSTER.absolute())
    record = json.loads(directory.files[RECORD])
    record["derived"][str(STEPS)] = saved_steps_of(directory.layout, directory.files)
    (CLUSTER / STEPS).write_text(record["derived"][str(STEPS)])
    (CLUSTER / RECORD).write_text(json.dumps(record, indent=1, sort_keys=True))
