"""Records survive what users do to the cluster of tools/compose, and the manual's commands work there."""

import re
import shutil
import sys
from contextlib import contextmanager

import pytest
import yaml

from tests.containers.engine import running_engine
from tests.kafka.lab.releases import NEWEST
from tests.support import manual
from tests.support.polling import eventually
from tests.support.releases import SOURCES

pytestmark = [pytest.mark.processes, pytest.mark.external, pytest.mark.before_release]

KAFKA_IMAGE = f"apache/kafka:{NEWEST}"
NODES = ("node1", "node2", "node3")
BROKERS = "127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094"


@pytest.fixture(scope="module")
def engine(tmp_path_factory):
    with running_engine(tmp_path_factory.mktemp("engine")) as engine:
        yield engine


class Project:
    """A directory with a Compose file. The clients run outside the containers, and use the published ports."""

    def __init__(self, engine, directory):
        self.engine = engine
        self.directory = directory
        self.acknowledged = []

    def compose(self, *words, **options):
        return self.engine.run("docker", "compose", *words, cwd=self.directory, **options)

    def override(self, settings):
        (self.directory / "compose.override.yaml").write_text(yaml.safe_dump(settings))

    def yakt(self, *words, **options):
        return self.engine.run(sys.executable, "-m", "yakt", *words, "--timeout=60s", **options)

    def write(self, topic):
        values = [f"record {len(self.acknowledged) + number}" for number in range(100)]
        options = ("-Xacks=all", "-Xenable.idempotence=true", "-Xmax.in.flight=1", "-Xmessage.timeout.ms=120000")
        self.engine.run("kcat", "-b", BROKERS, "-Pq", "-t", topic, *options, input="\n".join(values))
        self.acknowledged += values

    def assert_all_records_remain(self, topic):
        """A new leader shows its last records only after its followers have fetched them."""

        def read():
            printed = self.engine.run("timeout", "20", "kcat", "-b", BROKERS, "-Ceq", "-t", topic, check=False)
            return sorted(re.findall(r"^record \d+$", printed, re.MULTILINE))

        eventually(read, lambda values: values == sorted(self.acknowledged), within_s=60)

    def wait_until_in_sync(self):
        eventually(lambda: "OK count=0" in self.yakt("partition", "list", "--under-replicated", check=False))


@contextmanager
def used(engine, directory):
    project = Project(engine, directory)
    try:
        yield project
    finally:
        print(project.compose("logs", "--tail=60", check=False))
        project.compose("down", "--volumes", "--timeout=0")


@pytest.fixture
def checkout(tmp_path):
    """A copy that the tests may change. Podman would also take long to receive the whole checkout for a build."""
    ignored = shutil.ignore_patterns(".*", "__pycache__", "tests", "data")
    return shutil.copytree(SOURCES, tmp_path / "checkout", ignore=ignored)


@pytest.fixture
def project(engine, checkout):
    with used(engine, checkout / "tools/compose") as project:
        yield project


def test_records_can_be_written_as_soon_as_the_readmes_command_returns(engine, project, checkout):
    [command] = re.findall(r"^docker compose .*", (SOURCES / "README.md").read_text(), re.MULTILINE)
    engine.type(command, cwd=checkout)
    assert "fenced=true" not in project.yakt("broker", "list")
    project.write("automatic")
    project.assert_all_records_remain("automatic")

    assert "risks=[] unchecked=[]" in project.yakt("check", "--bootstrap-server=127.0.0.1:9092")
    for port in (7301, 7302, 7303):
        assert "automatic" in engine.run("curl", "-sS", f"http://127.0.0.1:{port}/v1/topics")

    # The first node may start before the others, and nodes connect anew while they bootstrap.
    warnings = re.findall(r"\[(?:warning|error) *\] (.*)", project.compose("logs", *NODES))
    unexpected = [text for text in warnings if not text.startswith(("peer cannot be reached", "peer lost"))]
    assert [text.partition(":")[0] for text in unexpected] == ["ports are open to all"] * 3

    engine.type(command.partition("end it with: ")[2], cwd=checkout)
    assert engine.run("ss", "-Hltn") == ""


def test_the_manuals_section_works_and_no_everyday_event_loses_a_record(engine, project, checkout):
    start, stop_a_node = manual.scripts("kafka.md", "Docker Compose")
    assert "\nhello\n" in engine.type(start, cwd=checkout)
    client = ("podman", "run", "--rm", "--network=yakt_default", "yakt-node1")
    assert "OK count=3" in engine.run(*client, "topic", "show", "orders", "--bootstrap-server=broker13:19092")
    assert "OK count=3" in engine.run(*client, "topic", "show", "orders", "--server=node3:7201")

    def assert_it_works():
        project.write("orders")
        project.assert_all_records_remain("orders")

    stop, show, restart = stop_a_node.splitlines()
    engine.type(f"{stop}\n{show}", cwd=project.directory)
    assert_it_works()
    engine.type(restart, cwd=project.directory)

    # Crash detection needs a heartbeat at the present leader, and a probe that the broker has accepted.
    eventually(lambda: "Crash detection works for it" in project.yakt("explain", "broker/12"))
    project.compose("kill", "broker12")
    eventually(lambda: re.search("process has ended: fencing it broker=12", project.compose("logs", *NODES)))
    assert_it_works()
    project.compose("up", "--wait")
    project.wait_until_in_sync()

    project.compose("up", "--wait", "--force-recreate", "--no-deps", *NODES)
    project.yakt("topic", "create", "later")
    assert_it_works()

    down, start_afresh = re.findall(r"`(docker compose down.*?)`", manual.section("kafka.md", "Docker Compose"))
    engine.type(f"{down}\ndocker compose up --wait", cwd=project.directory)
    assert project.compose("logs").count("since clean shutdown file was found") == 3
    assert "unclean leader election" not in project.compose("logs", *NODES)
    assert_it_works()

    engine.type(f"{start_afresh}\ndocker compose up --wait", cwd=project.directory)
    assert "OK count=0" in project.yakt("topic", "list")


def test_a_broker_that_is_created_again_at_once_without_its_volume_deletes_no_record(engine, project):
    with (project.directory / "node.toml").open("a") as file:
        file.write("broker_session_timeout_ms = 30000\n")  # This outlasts the start of a broker on a busy machine.
    project.compose("up", "--wait")
    project.yakt("topic", "create", "t", "--assignment=[[11,12]]", "--config=min.insync.replicas=1")
    project.write("t")

    # Crash detection never fences the only running broker, so its session goes on.
    project.compose("stop", "broker12", "broker13")
    project.compose("kill", "broker11")
    project.compose("rm", "--force", "broker11")
    engine.run("podman", "volume", "rm", "yakt_broker11")
    project.compose("up", "--wait", "--no-deps", "broker11")
    logged = project.compose("logs", "broker11")
    assert "DUPLICATE_BROKER_REGISTRATION" in logged

    project.compose("up", "--wait")
    eventually(lambda: "new directory id" in project.yakt("explain", "t:0"), within_s=30)
    [advice] = re.findall(r"PARTITION LEADER t:0 to=12 unclean=true", project.yakt("explain", "t:0"))
    assert "leader=12" in engine.run("nc", "-N", "127.0.0.1", "7201", input=f"{advice}\n")
    project.wait_until_in_sync()
    project.assert_all_records_remain("t")


def with_addresses(last_bytes):
    """Docker gives a new container the lowest free address, but Podman counts on. So the test chooses them."""
    services = {
        node: {"networks": {"default": {"ipv4_address": f"10.89.7.{last}"}}}
        for node, last in zip(NODES, last_bytes, strict=True)
    }
    for broker in ("broker11", "broker12", "broker13"):
        services[broker] = {"environment": {"KAFKA_OPTS": ""}}  # Java then caches names as long as by default.
    return {"services": services, "networks": {"default": {"ipam": {"config": [{"subnet": "10.89.7.0/24"}]}}}}


def test_brokers_get_metadata_again_after_the_nodes_have_exchanged_their_addresses(project):
    addresses = [101, 102, 103]
    project.override(with_addresses(addresses))
    project.compose("up", "--wait")

    # A broker whose cached address of the leader has just expired is not misled, so one round may prove nothing.
    for topic in ("first", "second", "third"):
        addresses = [*addresses[1:], addresses[0]]
        project.compose("rm", "--force", "--stop", *NODES)
        project.override(with_addresses(addresses))
        project.compose("up", "--wait", "--no-deps", *NODES)
        eventually(lambda: "fenced=true" not in project.yakt("broker", "list"))
        project.yakt("topic", "create", topic, "--assignment=[[11,12,13],[12,13,11],[13,11,12]]")
        project.acknowledged.clear()
        project.write(topic)
        project.assert_all_records_remain(topic)
        for address in BROKERS.split(","):
            listing = ("kcat", "-b", address, "-L", "-Xallow.auto.create.topics=false")
            eventually(lambda: f'topic "{topic}" with 3' in project.engine.run(*listing))  # noqa: B023
        if "keeps fetching from this follower" in project.compose("logs", *NODES):
            return
    pytest.fail("no broker was misled by an outdated address")


COMBINED = """
services:
  kafka:
    image: IMAGE
    ports: ["127.0.0.1:9092:9092"]
    environment:
      CLUSTER_ID: c2hvcC1jbHVzdGVyLTAwMQ
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: KRAFT
      KAFKA_LISTENERS: PLAINTEXT://:19092,KRAFT://:9093,HOST://:9092
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:19092,HOST://127.0.0.1:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: KRAFT:PLAINTEXT,PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_LOG_DIRS: /tmp/logs
"""


def replace_the_controller(theirs, checkout):
    """The manual's steps 3 to 7, for the service `kafka`. Returns the nodes' file."""
    steps = manual.section("kafka.md", "Replace the controllers in your own Compose file")
    ours = yaml.safe_load((checkout / "tools/compose/compose.yaml").read_text())
    for node in NODES:
        theirs["services"][node] = ours["services"][node]
        theirs["services"][node]["build"]["context"] = str(checkout)
    theirs["volumes"] = {name: {} for name in (*NODES, "kafka")}

    broker = theirs["services"]["kafka"]
    variables = broker["environment"]
    [replaced] = re.findall(r"replace (.*) by those of `x-broker`", steps)
    [taken] = re.findall(r"Take (.*) from `x-broker-settings`", steps, re.DOTALL)
    broker |= {key: ours["x-broker"][key] for key in re.findall(r"`(\w+)`", replaced)}
    variables |= {name: ours["x-broker-settings"][name] for name in re.findall(r"`(\w+)`", taken)}
    [variables["KAFKA_OPTS"]] = re.findall(r"Add `(\S+)` to `KAFKA_OPTS`", steps)
    variables["KAFKA_LISTENERS"] = variables["KAFKA_LISTENERS"].replace("KRAFT://:9093,", "")
    variables["KAFKA_LISTENER_SECURITY_PROTOCOL_MAP"] += ",CONTROLLER:PLAINTEXT"
    variables["KAFKA_NODE_ID"] = 4
    [variables["KAFKA_LOG_DIRS"]] = re.findall(r"`KAFKA_LOG_DIRS` to `(\S+)`", steps)
    broker["volumes"] = [f"kafka:{variables['KAFKA_LOG_DIRS']}"]

    settings = (checkout / "tools/compose/node.toml").read_text()
    return re.sub(r"(default_replication|min_insync_replicas) = \d", r"\1 = 1", settings)


def test_the_manuals_steps_put_yakt_in_place_of_a_combined_servers_controller(engine, checkout, tmp_path):
    theirs = yaml.safe_load(COMBINED.replace("IMAGE", KAFKA_IMAGE))
    directory = tmp_path / "shop"
    directory.mkdir()
    (directory / "node.toml").write_text(replace_the_controller(theirs, checkout))
    (directory / "compose.yaml").write_text(yaml.safe_dump(theirs))
    with used(engine, directory) as project:
        project.compose("up", "--wait")
        eventually(lambda: "fenced=false" in project.compose("exec", "node1", "yakt", "broker", "list"))
        project.write("orders")
        project.compose("down")
        project.compose("up", "--wait")
        project.assert_all_records_remain("orders")


def test_another_container_uses_the_simulated_brokers_of_the_manuals_recipe(engine, checkout, tmp_path):
    [recipe] = manual.scripts("testing.md", "A service in a Compose file", "yaml")
    directory = tmp_path / "recipe"
    directory.mkdir()
    (directory / "compose.yaml").write_text(recipe.replace("PATH", str(checkout)))
    client = ("podman", "run", "--rm", "-i", "--network=recipe_default", KAFKA_IMAGE)
    options = ("--bootstrap-server", "kafka:9092", "--topic", "orders")
    with used(engine, directory) as project:
        project.compose("up", "--wait")
        engine.run(*client, "/opt/kafka/bin/kafka-console-producer.sh", *options, input="hello\n")
        consumer = ("/opt/kafka/bin/kafka-console-consumer.sh", *options, "--from-beginning", "--max-messages=1")
        assert "hello" in engine.run(*client, *consumer).splitlines()
