"""A run is refused only if it would lose data, let somebody in, or certainly fail."""

import attrs
import pytest

from tests.ops.apply.mocks import append, change, dry_run, install, refused, replace
from tests.support.saved_pem import SAVED_FORMS
from yakt.ops.apply.checks import stores
from yakt.ops.apply.facts import Directory, Found, Process, Service
from yakt.ops.apply.goal import Setup
from yakt.ops.directory.installation import BROKER

SETTINGS = "b2/server.properties"
PATH = BROKER.config / "apps.pem"


def with_store(text, store):
    properties = {"listeners": "SSL://:1", f"{store}.location": str(PATH), f"{store}.type": "PEM"}
    return Setup(files={PATH: text}, own_paths=[PATH], properties=properties)


def test_a_pem_store_is_read_however_it_was_saved(goal):
    text = goal.servers[goal.brokers[1]].files[BROKER.key(12)]
    for name, save in SAVED_FORMS.items():
        assert stores.problems(with_store(save(text), "ssl.keystore")) == {}, name
        assert stores.problems(with_store(save(text), "ssl.truststore")) == {}, name
        assert "has expired" in stores.expiry_warning(save(text), now=1e11), name


def test_joined_lines_are_named_where_kafka_misreads_them(goal):
    text = goal.servers[goal.brokers[1]].files[BROKER.config / "ca.pem"]
    assert "lost its line breaks" in stores.problems(with_store(text.replace("\n", ""), "ssl.truststore"))[PATH]
    assert "only the last" in next(stores.doubts(with_store(text.replace("\n", " ") * 2, "ssl.truststore")))


def test_an_incomplete_certificate_after_a_whole_one_gets_a_warning(goal):
    text = goal.servers[goal.brokers[1]].files[BROKER.config / "ca.pem"]
    setup = with_store(text + text[:200], "ssl.truststore")
    assert stores.problems(setup) == {}
    assert "which Kafka skips" in next(stores.doubts(setup))


@pytest.mark.slow
@pytest.mark.parametrize("line", ["ssl.keystore.location={}", 'gssapi.sasl.jaas.config=M required keyTab="{}";'])
@pytest.mark.parametrize(
    ("listener", "path", "has_steps", "status"),
    [
        ("apps", "/run/credentials/kafka.service/key", False, 5),
        ("apps", "/srv/key", True, 5),
        ("unused", "/srv/key", False, 5),
        ("apps", "/srv/key", False, 1),
    ],
)
def test_a_missing_file_may_be_unused_or_supplied_later(goal, hosts, nodes, line, listener, path, has_steps, status):
    replace("listeners=CLIENTS://:9092", "listeners=CLIENTS://:9092,APPS://:9093", SETTINGS)
    replace("map=CLIENTS:SSL", "map=APPS:SASL_SSL,CLIENTS:SSL", SETTINGS)
    append(f"listener.name.{listener}.{line.format(path)}", SETTINGS)
    change(hosts, goal.brokers[1], missing_files=[path], has_own_start_steps=has_steps)
    assert f"names {path}, which the host lacks" in dry_run(status=status)


@pytest.mark.slow
def test_a_service_may_remove_lost_and_found_itself(goal, hosts, nodes):
    [(path, disk)] = hosts.inspect.return_value[0][goal.brokers[1]].directories.items()
    disks = {path: attrs.evolve(disk, stray_directory="lost+found")}
    change(hosts, goal.brokers[1], directories=disks, is_stale=True, has_own_start_steps=True)
    assert "unless the service does that" in dry_run()


@pytest.mark.slow
def test_a_new_host_whose_service_loops_without_settings_gets_its_files(goal, hosts, nodes):
    disks = dict.fromkeys(goal.servers[goal.brokers[1]].directories, Directory())
    hosts.inspect.return_value[0][goal.brokers[1]] = Found(
        process=Process.RUNNING, service=Service.ENABLED, directories=disks, loops_without_settings=True
    )
    quorum = nodes.quorum.return_value
    nodes.quorum.return_value = attrs.evolve(quorum, brokers={11: quorum.brokers[11], 13: quorum.brokers[13]})
    assert "b2: broker 12: restart: " in dry_run()


@pytest.mark.slow
def test_the_old_login_of_a_disabled_broker_counts_only_while_it_runs(goal, hosts, nodes):
    replace("listeners=CLIENTS://:9092", "listeners=CLIENTS://:9092,SSL://:9093")
    replace("inter.broker.listener.name=CLIENTS", "inter.broker.listener.name=SSL", SETTINGS)
    install(hosts)
    replace(",SSL://:9093", "", "b3/server.properties")
    change(hosts, goal.brokers[1], service=Service.DISABLED)
    assert "locks out the other brokers" in refused()
    change(hosts, goal.brokers[1], process=Process.STOPPED)
    assert "locks out the other brokers" in dry_run()


@pytest.mark.slow
def test_no_file_is_compared_with_the_old_one_of_a_disabled_broker(goal, hosts, nodes):
    replace("\nauthorizer", "\n#authorizer", "b?/server.properties")
    install(hosts)
    change(hosts, goal.brokers[1], is_stale=True, has_unread_settings=True)
    assert "without its authorizer" in refused()
    change(hosts, goal.brokers[0], service=Service.DISABLED, process=Process.STOPPED)
    assert "without its authorizer" not in dry_run()


@pytest.mark.slow
@pytest.mark.parametrize("key", ["ssl.client.auth", "listener.security.protocol.map"])
def test_a_value_from_a_config_provider_is_no_certain_lockout(nodes, key):
    append(f"{key}=${{env:VALUE}}")
    assert "locks out" not in dry_run()
