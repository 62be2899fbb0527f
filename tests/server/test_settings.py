import attrs
import pytest

from tests.support.voters import voter_configs
from yakt.config.settings import AccessConfig, ControllerConfig, Listener
from yakt.net.address import Address
from yakt.server.settings import controller_settings, raft_config


@pytest.mark.parametrize(
    ("listen", "seconds"),
    [("127.0.0.1:7101", 0.3), ("localhost:7101", 0.3), ("0.0.0.0:7101", 1.5), ("[::]:7101", 1.5), ("node1:7101", 1.5)],
)
def test_an_only_voter_waits_longer_for_its_real_cluster_if_that_can_be_far_away(tmp_path, listen, seconds):
    address = Address.parse(listen)
    config = attrs.evolve(voter_configs(tmp_path, 1, 1)[0], peer=Listener(address, address))
    assert raft_config(config).founding_wait == seconds


@pytest.mark.parametrize("is_allowed", [False, True])
def test_the_controller_knows_whether_a_resource_without_an_acl_is_open(tmp_path, is_allowed):
    config = attrs.evolve(voter_configs(tmp_path, 1, 1)[0], access=AccessConfig(allow_without_acl=is_allowed))
    assert controller_settings(config).allows_without_acl == is_allowed


def test_the_controller_gets_each_setting_of_its_table(tmp_path):
    [config] = voter_configs(tmp_path, 1, 1)
    not_copied = set(attrs.fields_dict(ControllerConfig))
    not_copied.remove("detect_broker_crashes")  # The Kafka listener acts on that one.

    class WatchedTable:
        def __getattr__(self, name):
            not_copied.discard(name)
            return getattr(config.controller, name)

    controller_settings(attrs.evolve(config, controller=WatchedTable()))
    assert not not_copied, "copy these settings in `controller_settings` of yakt/server/settings.py"
