"""A running node and the files of its certificate: what replaces the one in use, and what is said about it."""

import textwrap
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import attrs
import pytest
import trio
import trio.testing

from tests.logs import capture_logs
from tests.support.company import Issued, company_config, mount, new_root
from tests.support.polling import until
from yakt.ids import NodeId
from yakt.net.credentials import Credentials
from yakt.net.node_certificate import Files
from yakt.server import certificates
from yakt.server.certificates import CertificateKeeper

HANGS_S = 60
HOST, CLIENTS = "n0.yakt.example", "yakt.example"


@pytest.fixture(scope="module")
def issuing(tmp_path_factory: pytest.TempPathFactory) -> Issued:
    return new_root(tmp_path_factory.mktemp("company")).authority("issuing")


@pytest.fixture(autouse=True)
def _look_often(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(certificates, "CHECK_S", 0.01)


def keeper_of(files: Files, voters: int = 3) -> CertificateKeeper:
    return CertificateKeeper(Credentials(*files), company_config(0, files, voters=voters, advertised=CLIENTS))


@asynccontextmanager
async def running(keeper: CertificateKeeper) -> AsyncIterator[list[dict[str, Any]]]:
    with trio.fail_after(HANGS_S), capture_logs() as lines:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(keeper.run)
            yield lines
            nursery.cancel_scope.cancel()


@pytest.mark.slow_variants
@pytest.mark.parametrize(
    ("hosts", "options", "why"),
    [
        (
            ["other.example", CLIENTS],
            {},
            "the other nodes refuse the certificate of this node: it is for other.example",
        ),
        ([HOST], {}, "clients that connect to yakt.example will reject"),
        ([HOST, CLIENTS], {"days": -1}, "has expired at"),
        ([HOST, CLIENTS], {"begins_in_s": 3600}, "is not valid before"),
        ([HOST, CLIENTS], {"digest": "sha1"}, "is signed with SHA-1"),
    ],
)
async def test_what_others_would_refuse_does_not_replace_what_works(
    issuing: Issued, tmp_path: Path, hosts: list[str], options: dict[str, Any], why: str
) -> None:
    keeper = keeper_of(mount(tmp_path, issuing.issue(HOST, CLIENTS).files()))
    good = keeper.credentials.current
    async with running(keeper) as lines:
        mount(tmp_path, issuing.issue(*hosts, **options).files())
        await until(keeper.troubles)
        [trouble] = keeper.troubles()
        assert trouble.code == "certificate_not_replaced"
        assert why in trouble.text
        assert keeper.credentials.current is good
        mount(tmp_path, issuing.issue(HOST, CLIENTS, "new.example").files())
        await until(lambda: not keeper.troubles())
    assert "new.example" in keeper.credentials.dns_names
    assert [line["event"].partition(":")[0] for line in lines] == ["certificate not replaced", "certificate read again"]


async def test_a_wrong_name_at_the_start_is_said_and_can_be_mended(issuing: Issued, tmp_path: Path) -> None:
    keeper = keeper_of(mount(tmp_path, issuing.issue("other.example", CLIENTS).files()))
    [trouble] = keeper.troubles()
    assert trouble.code == "certificate_refused"
    assert trouble.text.endswith("and not for node 0, which needs yakt://company/0 or n0.yakt.example")
    mount(tmp_path, issuing.issue(HOST).files())  # while the node still reads its log
    async with running(keeper) as lines:
        await until(lambda: not keeper.troubles())
    assert (lines[0]["event"], lines[0]["code"]) == (trouble.text, trouble.code)
    assert lines[-1]["event"].startswith("clients that connect to yakt.example will reject")


def test_the_log_decides_too_whether_other_nodes_would_refuse(issuing: Issued) -> None:
    keeper = keeper_of(issuing.issue("moved.example").files(), voters=1)
    assert keeper.troubles() == [], "there are no other nodes"
    assert attrs.evolve(keeper, logged_hosts=lambda: {NodeId(0): HOST, NodeId(1): "a"}).troubles() != []
    assert attrs.evolve(keeper, logged_hosts=lambda: {NodeId(0): "moved.example", NodeId(1): "a"}).troubles() == []


async def test_a_certificate_of_a_clock_that_is_ahead_is_taken_when_its_time_comes(
    issuing: Issued, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    keeper = keeper_of(mount(tmp_path, issuing.issue(HOST, CLIENTS).files()))
    async with running(keeper):
        mount(tmp_path, issuing.issue(HOST, CLIENTS, "new.example", begins_in_s=3600).files())
        await until(keeper.troubles)
        later = certificates.time.time() + 3601
        monkeypatch.setattr(certificates.time, "time", lambda: later)
        await until(lambda: "new.example" in keeper.credentials.dns_names)


async def test_an_indented_ca_is_logged_at_the_start(issuing: Issued) -> None:
    files = issuing.issue(HOST, CLIENTS).files()
    files.authorities.write_text(files.authorities.read_text() + textwrap.indent(issuing.pem.read_text(), "  "))
    async with running(keeper_of(files)) as lines:
        await trio.testing.wait_all_tasks_blocked()
    assert lines[0]["event"].startswith("the node ignores 1 of the 2 certificates")
