"""The ledger's rules, with stand-ins for certificates."""

import ssl
from pathlib import Path
from types import SimpleNamespace

import attrs
import pytest

from yakt.errors import ConfigError
from yakt.ops.directory import ledger
from yakt.ops.directory.layout import plan_cluster
from yakt.ops.directory.ledger import Ledger
from yakt.ops.directory.paths import AUTHORITIES
from yakt.ops.directory.recovery.old_backups import check_authorities
from yakt.ops.init.tasks import check_hosts_can_follow

LAYOUT = plan_cluster(Path("/c"), "A" * 22, "4.2", "n1", "b1")


def trusting(*subjects):
    return {Path("admin/ca.pem"): "".join(ssl.DER_cert_to_PEM_cert(subject.encode()) for subject in subjects)}


@pytest.mark.parametrize(("last", "following"), [("trust", "issue"), ("issue", "finish"), ("finish", "trust")])
def test_each_stage_waits_for_the_last_one_of_this_very_rotation(last, following):
    before = attrs.evolve(LAYOUT, rotation=last)
    after = attrs.evolve(LAYOUT, rotation=following)
    disk = trusting("YAKt authority 2")

    def check_with_hosts_at(files):
        applied = Ledger(with_data=frozenset({1}), stage=ledger.stage_of(last, files))
        check_hosts_can_follow(SimpleNamespace(ledger=applied, layout=before, files=disk), after, has_expired=False)

    check_with_hosts_at(disk)
    with pytest.raises(ConfigError, match="not all hosts"):
        check_with_hosts_at(trusting("YAKt authority 1"))


def test_a_further_ca_of_the_user_is_no_other_stage():
    recorded = {AUTHORITIES: ledger.format_authorities(trusting("YAKt authority 1"))}
    check_authorities(recorded | trusting("YAKt authority 1", "company"))
    with pytest.raises(ConfigError, match="another stage"):
        check_authorities(recorded | trusting("YAKt authority 1", "YAKt authority 2"))


def test_a_full_ledger_forgets_the_oldest_file(monkeypatch):
    monkeypatch.setattr(ledger, "DIGESTS_MAX", 2)
    full = Ledger().with_texts("ab").with_texts("c")
    assert [full.knows(text) for text in "abc"] == [False, True, True]


def test_git_ignores_the_first_ledger_of_an_older_directory(tmp_path):
    (tmp_path / ".gitignore").write_text("*.key")
    ledger.store(tmp_path, Ledger(stage="x"))
    assert set((tmp_path / ".gitignore").read_text().splitlines()) == {".applied", "*.roll", "*.key"}
