"""OpenSSL 1 and Apple's LibreSSL create certificates, but cannot renew them."""

import os
import shutil

import pytest

from yakt.cli import main

NEW_CLUSTER = ["init", "cluster", "--hosts", "n1", "--brokers", "b1", "--release-version", "4.2"]
pytestmark = pytest.mark.slow


@pytest.fixture
def pose_as(tmp_path, monkeypatch):
    """Put a script before the real program. It reports another version, and fails for the `lacking` patterns."""
    openssl = shutil.which("openssl") or pytest.skip("openssl is not installed")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)

    def write(version, lacking):
        script = tmp_path / "openssl"
        cases = f'version) echo {version} ;; {lacking}) exit 1 ;; *) exec {openssl} "$@" ;;'
        script.write_text(f'#!/bin/sh\ncase "$*" in {cases} esac\n')
        script.chmod(0o755)
        return script

    return write


@pytest.mark.parametrize("version", ["OpenSSL 1.1.1w", "LibreSSL 3.3.6"])
def test_the_first_run_warns_and_a_renewal_names_openssl_3(version, pose_as, capsys):
    script = pose_as(version, "*-copy_extensions* | *-no_check_time* | *-help")
    renewals = (["init", "cluster", "--renew"], ["certs", "renew", "cluster/admin"], ["certs", "renew", "own"])
    expected = f"openssl is {version}, which cannot renew certificates. Install OpenSSL 3"

    for command in (NEW_CLUSTER, ["certs", "new", "own", "1=host"]):
        assert main(command) == 0
        assert expected in " ".join(capsys.readouterr().err.split())
    for command in renewals:
        assert main(command) == 1
        assert expected in capsys.readouterr().err

    script.unlink()
    for command in renewals:
        assert main(command) == 0


def test_a_libressl_that_can_renew_is_not_refused(pose_as, capsys):
    pose_as("LibreSSL 9.0.0", "nothing")
    assert main(NEW_CLUSTER) == 0
    assert main(["init", "cluster", "--renew"]) == 0
    assert "cannot renew" not in capsys.readouterr().err
