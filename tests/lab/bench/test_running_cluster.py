"""`yakt bench` loads a running cluster only if `--server` names it, and leaves it as it was."""

import json
import os
import shutil
import time
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace

import pytest

from yakt.cli import main
from yakt.lab.bench import cluster, command
from yakt.lab.bench.cluster import own_cluster
from yakt.lab.dev.configs import dev_configs
from yakt.lab.dev.secure import secured
from yakt.logfiles.state import load_image
from yakt.metadata.rows import BROKER_CONFIG


class OwnClusterStartedError(Exception):
    pass


def test_the_environment_names_no_cluster_to_load(monkeypatch: pytest.MonkeyPatch) -> None:
    @contextmanager
    def start(*_arguments: object, **_options: object):  # type: ignore[no-untyped-def]
        raise OwnClusterStartedError
        yield

    monkeypatch.setenv("YAKT_SERVER", "127.0.0.1:1")
    monkeypatch.setattr(command, "own_cluster", start)
    with pytest.raises(OwnClusterStartedError):
        main(["bench", "--only", "writes"])


@pytest.mark.slow
@pytest.mark.processes
def test_a_running_cluster_with_tls(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    certs = tmp_path / "certs"
    for name, file in (("YAKT_CA", "ca.pem"), ("YAKT_CERT", "admin.pem"), ("YAKT_KEY", "admin.key")):
        monkeypatch.setenv(name, str(certs / file))  # for the time until the cluster has a leader
    monkeypatch.setattr(
        cluster, "dev_configs", lambda directory, **given: secured(dev_configs(directory, **given), certs)
    )
    with own_cluster(1, tmp_path, keep=True) as nodes:
        [server] = nodes.addresses
        words = [
            "bench",
            "--server",
            str(server),
            "--only",
            "writes,topics",
            "--clients",
            "2,2x300",
            "--seconds",
            "0.3",
        ]
        files = ["--ca", str(certs / "ca.pem"), "--cert", str(certs / "admin.pem"), "--key", str(certs / "admin.key")]
        assert main([*words, *files, "--json"]) == 0
    runs = json.loads(capsys.readouterr().out)["runs"]
    assert [run["errors"] for run in runs] == [0] * 4
    assert all(run["replies"] > 0 for run in runs)


@pytest.mark.slow
@pytest.mark.processes
def test_a_running_cluster_that_wants_a_login(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    certs = tmp_path / "certs"
    monkeypatch.setattr(os, "environ", {**os.environ, "YAKT_CA": str(certs / "ca.pem")})
    os.environ.update(YAKT_CERT=str(certs / "admin.pem"), YAKT_KEY=str(certs / "admin.key"))
    monkeypatch.setattr(
        cluster, "dev_configs", lambda directory, **given: secured(dev_configs(directory, **given), certs)
    )
    with own_cluster(1, tmp_path) as nodes:
        [server] = nodes.addresses
        assert cluster.ask(server, "SCRAM SET admin password=right timeout=60000", 60).startswith("OK")
        del os.environ["YAKT_CERT"], os.environ["YAKT_KEY"]
        words = ["bench", "--server", str(server), "--only", "writes,topics", "--clients", "2", "--seconds", "0.3"]
        assert main(words) == 1
        assert "serves only users who log in: add --user" in capsys.readouterr().err
        os.environ["YAKT_PASSWORD"] = "wrong"
        assert main([*words, "--user", "admin"]) == 1
        assert "refuses the login: ERR UNAUTHENTICATED" in capsys.readouterr().err
        os.environ["YAKT_PASSWORD"] = "right"
        assert main([*words, "--user", "admin", "--json"]) == 0
    runs = json.loads(capsys.readouterr().out)["runs"]
    assert [(run["errors"], run["replies"] > 0) for run in runs] == [(0, True)] * 2


@pytest.mark.external
@pytest.mark.processes
def test_cpu_time_is_found_without_proc(monkeypatch: pytest.MonkeyPatch) -> None:
    if shutil.which("ps") is None:
        pytest.skip("ps is needed")
    while time.process_time() < 2:  # Linux's ps counts whole seconds
        pass
    exact = cluster.cpu_seconds_of(os.getpid())
    monkeypatch.setattr(cluster, "sys", SimpleNamespace(platform="darwin"))
    assert exact - 1 <= cluster.cpu_seconds_of(os.getpid()) <= time.process_time()


@pytest.mark.slow
@pytest.mark.processes
def test_a_running_cluster_is_named_and_left_as_it_was(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with own_cluster(1, tmp_path, keep=True) as nodes:
        [server] = nodes.addresses
        words = ["--only", "writes,topics,isr,reads", "--clients", "2", "--seconds", "0.3", "--json"]
        assert main(["bench", "--server", str(server), *words]) == 0
    output = capsys.readouterr()
    assert f"loading the cluster at {server}" in output.err
    assert all(run["replies"] > 0 for run in json.loads(output.out)["runs"])
    image = load_image(nodes.configs[0].node.data)
    assert len(image.partitions) == len(image.brokers) == 0
    assert len(image.configs) == 1
    assert image.config(BROKER_CONFIG, "", "min.insync.replicas") == "2"
