"""Connect, MirrorMaker, a registry and Kafka's tool for lag run on the host `shop`, with the manual's ACLs."""

import json
import re
from contextlib import contextmanager
from pathlib import Path

from tests.kafka.lab import registry
from tests.lifecycle import application, logins
from tests.lifecycle.cluster import WAIT_S
from tests.lifecycle.logins import PAGE
from tests.support import manual
from tests.support.polling import eventually
from yakt.lab.dev.releases import java_major

_QUICK_START = "plugin.discovery=service_load\noffset.storage.partitions=1\nstatus.storage.partitions=1\n"
_CONVERTERS = "".join(
    f"{part}.converter=org.apache.kafka.connect.storage.StringConverter\n" for part in ("key", "value")
)
_LINES = 1000
_SOURCE = {
    "connector.class": "FileStreamSource",
    "file": "/home/operator/lines.txt",
    "topic": "connect.lines",
    "exactly.once.support": "required",
}
_SINK = {"connector.class": "FileStreamSink", "file": "/home/operator/orders.txt", "topics": application.TOPIC}


@contextmanager
def running_authorized(host, unit, command):
    host.sudo(f"systemd-run --collect --unit {unit} --uid operator --working-directory /home/operator {command}")
    try:
        yield
    finally:
        host.sudo(f"systemctl stop {unit}", check=False)
    denials = re.findall(".*AuthorizationException.*", host.journal(unit))
    assert not denials, f"{unit} lacks an ACL: {denials[:3]}"


def _acknowledged(cluster):
    return {value for result, _, value in cluster.results("shop") if result == "OK"}


def _wait_for_records(cluster, login, topic, expected):
    def read():
        return logins.read(cluster, login, topic)

    return eventually(
        read, lambda found: set(found) >= set(expected), within_s=WAIT_S, pause_s=3, ignoring=AssertionError
    )


def run_connect(cluster):
    """A source delivers each line once although its worker is killed, and a sink gets the application's records."""
    host = cluster.hosts["shop"]
    logins.add(cluster, "connect", with_printed_acls=True)
    [properties] = manual.scripts(PAGE, "Kafka Connect", "properties")
    host.run("cat > worker.properties", input=properties + _CONVERTERS + _QUICK_START)
    cluster.operator.type(manual.scripts(PAGE, "Kafka Connect")[0], "shop")
    cluster.operator.follow_manual(PAGE, "Kafka Connect", 1, 2)

    lines = [str(number) for number in range(2 * _LINES)]
    worker = "connect-distributed.sh worker.properties"
    host.run(f"seq 0 {_LINES - 1} > lines.txt; touch orders.txt")
    with running_authorized(host, "connect", worker):
        _add_connector(host, "lines", _SOURCE)
        _wait_for_records(cluster, "connect", _SOURCE["topic"], lines[:_LINES])
        host.sudo("systemctl kill --signal KILL connect")

    host.run(f"seq {_LINES} {2 * _LINES - 1} >> lines.txt")
    with running_authorized(host, "connect", worker):
        _add_connector(host, "orders", _SINK)
        assert _wait_for_records(cluster, "connect", _SOURCE["topic"], lines) == lines
        orders = _acknowledged(cluster)
        eventually(lambda: orders <= set((host.home / "orders.txt").read_text().split()), within_s=WAIT_S)


def _add_connector(host, name, config):
    _send(host, "PUT", f"localhost:8083/connectors/{name}/config", config)


def _send(host, method, url, body):
    """Repeat an HTTP request until the starting program accepts it."""
    curl = f"curl --silent --fail-with-body -X {method} -H Content-Type:application/json --data @- {url}"
    return eventually(
        lambda: host.run(curl, input=json.dumps(body)), within_s=WAIT_S, pause_s=3, ignoring=AssertionError
    )


def see_lag(cluster):
    """The exporter's ACLs show the offsets of Connect's sink, which has stopped."""
    logins.add(cluster, "lag")
    cluster.operator.follow_manual(PAGE, "See consumer lag", 1)
    script = manual.scripts(PAGE, "See consumer lag")[0].replace("cluster/admin", logins.directory_of("lag"))
    lags = re.findall(r"(?m)^connect-orders +shop.orders +\d +\d+ +\d+ +(\d+)", cluster.operator.type(script, "shop"))
    assert len(lags) == application.PARTITIONS


def run_mirror_maker(cluster):
    """One cluster plays both roles. Each role has a login of its own, so neither list of ACLs helps the other."""
    host = cluster.hosts["shop"]
    [properties] = manual.scripts(PAGE, "MirrorMaker", "properties")
    for index, alias in enumerate(("old", "new")):
        logins.add(cluster, alias)
        cluster.operator.follow_manual(PAGE, "MirrorMaker", index, mirror=alias)
        properties += host.run(f"sed -n 's/^[a-z]/{alias}.&/p' {logins.directory_of(alias)}/client.properties")
    host.run("cat > mirror.properties", input=f"{properties}{_QUICK_START}new.plugin.discovery=service_load\n")

    copy = f"old.{application.TOPIC}"
    cluster.ask(f"acl add topic/{copy} --principal User:CN=shop --operation READ")
    with running_authorized(host, "mirror", "connect-mirror-maker.sh mirror.properties"):
        _wait_for_records(cluster, "shop", copy, _acknowledged(cluster))


def run_registry(cluster):
    """Apicurio Registry creates its topics, and stores a schema."""
    host = cluster.hosts["shop"]
    logins.add(cluster, "registry")
    cluster.operator.follow_manual(PAGE, "A schema registry")
    login = host.run(f"grep -E '^(security|ssl)' {logins.directory_of('registry')}/client.properties").split()
    options = [f"-Dapicurio.kafka.common.{line}" for line in login]
    options += ["-Dapicurio.storage.kind=kafkasql", "-Dapicurio.kafkasql.bootstrap.servers=b1:9092"]
    java = f"{_java_for_registry()} -Xmx512m -XX:+UseSerialGC -XX:TieredStopAtLevel=1"

    with running_authorized(host, "registry", f"{java} {' '.join(options)} -jar {registry.find_registry()}"):
        url = "localhost:8080/apis/ccompat/v7/subjects/orders-value/versions"
        assert "id" in json.loads(_send(host, "POST", url, {"schema": '"string"'}))


def _java_for_registry():
    """The hosts see only /usr and the checkout, so a Java below /usr comes before one on the PATH."""
    installed = map(str, Path("/usr/lib/jvm").glob("*/bin/java"))
    return (
        next((java for java in installed if (java_major(java) or 0) >= registry.JAVA_MIN), None) or registry.find_java()
    )
