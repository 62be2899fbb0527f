"""Records survive what users do to the cluster of tools/compose, and the manual's commands work there."""

import re
import shutil

import pytest
import yaml

from tests.containers.project import BROKERS, KAFKA_IMAGE, PRIVATE_FILES, used, write_checkout
from tests.machines.host import run
from tests.support import manual
from tests.support.polling import eventually
from tests.support.releases import RELEASES, SOURCES

pytestmark = [pytest.mark.processes, pytest.mark.external, pytest.mark.before_release]

NODES = ("node1", "node2", "node3")
START, STOP_A_NODE, UPDATE = manual.scripts("kafka.md", "Docker Compose")


@pytest.fixture
def private_project(engine, checkout):
    """Only the owner and the group can read its files."""
    with used(engine, checkout / "tools/compose") as project:
        yield project


@pytest.fixture
def project(private_project):
    """Its node.toml has the mode that the usual umask gives."""
    (private_project.directory / "node.toml").chmod(0o644)
    return private_project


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


def test_the_manuals_section_works_and_no_everyday_event_loses_a_record(engine, private_project, checkout):
    project = private_project
    assert "\nhello\n" in engine.type(START, cwd=checkout)
    client = ("podman", "run", "--rm", "--network=yakt_default", "yakt-node1")
    assert "OK count=3" in engine.run(*client, "topic", "show", "orders", "--bootstrap-server=broker13:19092")
    assert "OK count=3" in engine.run(*client, "topic", "show", "orders", "--server=node3:7201")

    def assert_it_works():
        project.write("orders")
        project.assert_all_records_remain("orders")

    stop, show, restart = STOP_A_NODE.splitlines()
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


def test_a_build_gets_no_keys_and_no_data_of_the_checkout(engine, checkout, tmp_path):
    first_line = re.search(r"^FROM \S+", (checkout / "tools/Containerfile").read_text(), re.MULTILINE)[0]
    (checkout / "tools/Everything").write_text(f"{first_line}\nCOPY . /context\n")
    service = {"build": {"context": str(checkout), "dockerfile": "tools/Everything"}}
    (tmp_path / "compose.yaml").write_text(yaml.safe_dump({"name": "context", "services": {"all": service}}))
    engine.run("docker", "compose", "build", cwd=tmp_path)

    sent = engine.run("podman", "run", "--rm", "--network=none", "context-all", "find", "/context", "-printf", "%P\n")
    assert "yakt/__init__.py" in sent.splitlines()
    assert set(PRIVATE_FILES).isdisjoint(sent.splitlines())


def test_the_probes_of_an_idle_cluster_take_at_most_4_percent_of_a_core(project):
    project.compose("up", "--wait", *NODES)
    check = yaml.safe_load((project.directory / "compose.yaml").read_text())["x-node"]["healthcheck"]
    rounds = 20
    script = f"TIMEFORMAT='cpu %U %S'; time for _ in $(seq {rounds}); do {' '.join(check['test'][1:])}; done"
    printed = project.compose("exec", "node1", "bash", "-ec", script)

    probe_s = sum(map(float, re.search(r"cpu (\S+) (\S+)", printed).groups())) / rounds
    share = len(NODES) * probe_s / int(check["interval"].removesuffix("s"))
    print(f"One probe takes {probe_s:.3f} s of CPU time, and all probes take {share:.1%} of a core.")
    assert share <= 0.04


def fill_the_build_cache(project):
    """Podman would take each step for all three nodes at once. The project's own images stay as they are."""
    project.compose("--project-name=cache", "build", "node1")


def test_the_advised_restart_is_clean_and_composes_own_keeps_all_records(engine, project):
    section = manual.section("kafka.md", "Docker Compose")
    advised = re.search(r"To restart the cluster, run `(.*?)`, and then `(.*?)`", section).groups()
    fill_the_build_cache(project)
    project.compose("up", "--wait")
    project.yakt("topic", "create", "orders", "--partitions=3")
    project.write("orders")

    engine.type("\n".join(advised), cwd=project.directory)
    assert project.compose("logs").count("since clean shutdown file was found") == 3
    assert "unclean leader election" not in project.compose("logs", *NODES)
    project.assert_all_records_remain("orders")
    project.write("orders")

    project.compose("restart")
    project.compose("up", "--wait")
    project.assert_all_records_remain("orders")


def test_an_update_from_the_last_release_keeps_all_records(engine, private_project, checkout, tmp_path):
    project = private_project
    shutil.rmtree(checkout)
    checkout.mkdir()
    run("git", "archive", f"--output={tmp_path}/release.tar", RELEASES[-1], cwd=SOURCES)
    run("tar", "-xf", tmp_path / "release.tar", cwd=checkout)
    marker = "yakt/outdated.py"  # Until the next release, both versions have the same number.
    (checkout / marker).touch()
    fill_the_build_cache(project)
    project.compose("up", "--wait", "--build")

    def outdated_nodes():
        return [
            node for node in NODES if marker in project.compose("exec", node, "find", "/opt", "-name", "outdated.py")
        ]

    assert outdated_nodes() == list(NODES)
    project.yakt("topic", "create", "orders", "--partitions=3")
    project.write("orders")

    shutil.rmtree(checkout)
    write_checkout(checkout)
    fill_the_build_cache(project)
    engine.type(UPDATE, cwd=project.directory)
    assert outdated_nodes() == []
    assert project.compose("logs").count("since clean shutdown file was found") == 3
    project.assert_all_records_remain("orders")
    project.write("orders")
