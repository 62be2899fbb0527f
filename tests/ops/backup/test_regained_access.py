"""A restore with `--newer` undoes no lock-out unless the operator has chosen that."""

import attrs
import pytest

from tests.ops.backup.snapshots import NAME, snapshot_bytes
from tests.ops.backup.states import NOW_MS, state
from yakt import cli
from yakt.config.settings import AccessConfig
from yakt.ids import Uuid
from yakt.image import snapshot
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.metadata import acls
from yakt.metadata import records as r
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG
from yakt.ops.backup.backup_file import read_backup

PLAIN_USERS = "listener.name.clients.plain.sasl.jaas.config"
OF_ACCESS = (r.AccessControlEntryRecord, r.UserScramCredentialRecord, r.DelegationTokenRecord)


def acl(user, permission="ALLOW", topic="t"):
    rule = (f"User:{user}", "*", acls.OPERATIONS["READ"], acls.PERMISSIONS[permission])
    return r.AccessControlEntryRecord(Uuid(user.encode().ljust(16)), acls.TOPIC_TYPE, topic, acls.LITERAL, *rule)


def user(name, key=b"old"):
    return r.UserScramCredentialRecord(name, 2, b"salt", key, b"server", 4096)


def plain_users(text):
    return r.ConfigRecord(BROKER_CONFIG, "1", PLAIN_USERS, text)


TOKEN = r.DelegationTokenRecord("User:bob", "User:bob", (), 0, NOW_MS + 99, NOW_MS + 50, "token")
LOCK_OUTS = {
    "a deleted ACL": ([acl("bob")], [], "User:bob"),
    "a new DENY": ([acl("all")], [acl("all"), acl("bob", "DENY")], "User:bob"),
    "a deleted user": ([user("bob")], [], "bob"),
    "a new password": ([user("bob")], [user("bob", b"new")], "bob"),
    "a revoked token": ([TOKEN], [], "token of User:bob"),
    "a password in a config": ([plain_users("user_bob=hunter2")], [plain_users("user_amy=hunter3")], PLAIN_USERS),
}


class Restore:
    """Restores a node, or one of Kafka's controllers. A config differs too, to show that the rest goes back."""

    def __init__(self, directory, target, capsys):
        self.directory = directory
        self.target = target
        self.capsys = capsys

    def run(self, saved, current, *options, access=None):
        paths = []
        for name, records, configs in (("backup", saved, "segment.ms=1000"), ("newer", current, "segment.ms=2000")):
            paths.append(self.directory / name / f"{NAME}.checkpoint")
            paths[-1].parent.mkdir(exist_ok=True)
            paths[-1].write_bytes(snapshot_bytes(state({"t": configs}, *records)))
        words = [paths[0], "--newer", paths[1], *self._target_options(access or AccessConfig()), *options]
        status = cli.main(["snapshot", "restore", *map(str, words)])
        return status, "".join(self.capsys.readouterr())

    def _target_options(self, access):
        if self.target == "kafka":
            self.data = self.directory / "kafka"
            self.data.mkdir(exist_ok=True)
            (self.data / "meta.properties").write_text("version=1\ncluster.id=c\nnode.id=7\n")
            return ["--kafka", self.data, "--again", "0"]
        [config] = dev_configs(self.directory, nodes=1, base_port=0)
        self.data = config.node.data
        (self.directory / "node.toml").write_text(format_config(attrs.evolve(config, access=access)))
        return ["--config", self.directory / "node.toml"]

    def access(self):
        image = read_backup(self.data).image
        assert image.config(TOPIC_CONFIG, "t", "segment.ms") == "1000"
        return {one for one in snapshot.records(image) if isinstance(one, OF_ACCESS) or _is_plain_users(one)}


def _is_plain_users(record):
    return isinstance(record, r.ConfigRecord) and record.name == PLAIN_USERS


@pytest.fixture(params=["node", "kafka"])
def restore(request, tmp_path, capsys):
    return Restore(tmp_path, request.param, capsys)


@pytest.mark.parametrize("lock_out", LOCK_OUTS)
@pytest.mark.parametrize("choice", ["newer", "backup"])
def test_the_operator_chooses_whether_a_lock_out_is_undone(restore, lock_out, choice):
    saved, current, named = LOCK_OUTS[lock_out]
    status, said = restore.run(saved, current)
    assert status == 1
    assert f"--access {choice}" in said
    assert named in said
    assert "hunter" not in said
    assert not list(restore.data.glob("__cluster_metadata-0"))

    status, said = restore.run(saved, current, "--access", choice)
    assert status == 0, said
    assert restore.access() == set(current if choice == "newer" else saved)
    assert (named in said) == (choice == "backup")


def test_a_backup_that_lets_nobody_in_needs_no_choice(restore):
    status, said = restore.run([acl("amy")], [acl("amy"), acl("bob"), user("bob"), TOKEN])
    assert status == 0, said
    assert restore.access() == {acl("amy")}


@pytest.mark.parametrize("allow_without_acl", [False, True])
def test_the_first_acl_of_a_topic_is_a_lock_out_where_a_topic_without_one_can_be_open(restore, allow_without_acl):
    status, said = restore.run([], [acl("amy")], access=AccessConfig(allow_without_acl=allow_without_acl))
    can_be_open = allow_without_acl or restore.target == "kafka"
    assert (status, "Add --access newer" in said) == (int(can_be_open), can_be_open)


def test_access_is_refused_without_a_newer_log(tmp_path, capsys):
    assert cli.main(["snapshot", "restore", str(tmp_path), "--kafka", str(tmp_path), "--access", "newer"]) == 1
    assert "add --newer" in capsys.readouterr().err
