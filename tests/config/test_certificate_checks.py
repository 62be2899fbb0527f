"""`yakt check-config` says beforehand what other nodes and clients would refuse, as warnings."""

import subprocess
import textwrap
from collections.abc import Callable
from pathlib import Path
from typing import TypeAlias

import pytest

from tests.support.company import Issued, config_text, new_root
from yakt.cli import main

Check: TypeAlias = Callable[..., list[str]]


@pytest.fixture(scope="module")
def root(tmp_path_factory: pytest.TempPathFactory) -> Issued:
    return new_root(tmp_path_factory.mktemp("company"))


@pytest.fixture
def check(tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> Check:
    """Returns the lines about certificates for files with these texts, which are called 0, 1 and so on."""
    monkeypatch.chdir(tmp_path)

    def run(*texts: str) -> list[str]:
        for number, text in enumerate(texts):
            Path(str(number)).write_text(text)
        assert main(["check-config", *map(str, range(len(texts)))]) == 0
        return [line for line in capsys.readouterr().err.splitlines() if "$.tls" in line]

    return run


def test_a_shared_wildcard_is_fine(root: Issued, check: Check) -> None:
    files = root.authority("issuing").issue("*.yakt.example").files()
    assert check(*(config_text(node, files) for node in range(3))) == []
    assert check(config_text(0, files, advertised="n0.yakt.example.")) == []
    [line] = check(config_text(0, files, advertised="yakt.example"))
    assert line.startswith("0: clients that connect to yakt.example will reject the certificate of this node")


def test_another_name_is_refused_by_nodes_and_clients(root: Issued, check: Check) -> None:
    nodes, clients = check(config_text(0, root.issue("other.example").files()))
    assert "the other nodes refuse the certificate of this node: it is for other.example" in nodes
    assert "clients that connect to n0.yakt.example will reject" in clients


def test_an_expired_intermediate(root: Issued, check: Check) -> None:
    [line] = check(config_text(0, root.authority("issuing", days=-1).issue("n0.yakt.example").files()))
    assert '("issuing") has expired at' in line


def test_files_that_are_each_fine_but_do_not_fit_together(root: Issued, check: Check) -> None:
    own = config_text(0, root.issue("n0.yakt.example").files())
    [line] = check(own, config_text(1, root.issue("*.yakt.example").files()))
    assert line.startswith("1: the node of 0 refuses this node: its certificate is for *.yakt.example")
    assert "a wildcard is accepted only between nodes whose certificates both have it" in line
    issuing = root.authority("issuing")
    [line] = check(own, config_text(1, issuing.issue("n1.yakt.example").files(issuing)))
    assert line.startswith(
        "0: the node of 1 refuses this node: its certificate is refused: it is not signed by a trusted CA"
    )


def test_a_node_that_joins_is_told_the_command(root: Issued, check: Check) -> None:
    [line] = check(config_text(3, root.issue("n3.yakt.example").files()))
    assert "QUORUM ADD id=3 address=n3.yakt.example:7101" in line


@pytest.mark.slow_variants(quick=1)
@pytest.mark.parametrize("part", ["authorities", "certificate"])
def test_an_indented_certificate_is_named_and_not_trusted_until_it_is_repaired(
    root: Issued, check: Check, part: str
) -> None:
    files = root.issue("n0.yakt.example").files()
    path = getattr(files, part)
    second = root.authority("second").pem.read_text()
    path.write_text(f"{path.read_text()}{textwrap.indent(second, '# ')}")
    assert check(config_text(0, files)) == []

    path.write_text(f"{path.read_text()}{textwrap.indent(second, '    ')}")
    [line] = check(config_text(0, files))
    assert "the node ignores 1 of the" in line
    assert len(files.read().for_clients.get_ca_certs()) == 1
    subprocess.run(line.partition("remove them: ")[2].removesuffix(f" @ $.tls.{part}"), shell=True, check=True)
    assert check(config_text(0, files)) == []
    assert len(files.read().for_clients.get_ca_certs()) == 1 + (part == "authorities")
