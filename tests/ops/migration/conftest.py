"""A machine with a combined server of Kafka's."""

from pathlib import Path

import pytest

from tests.support.company import new_root
from tests.support.kafka_directories import broker, with_log
from yakt.cli import main
from yakt.lab.dev.configs import dev_configs
from yakt.ops.migration import kafka_properties

SERVER = """\
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@k1:9093,2@k2:9093,3@k3:9093
controller.listener.names=CTRL
listeners=CLIENT://:9092,CTRL://127.0.0.1:9093
log.dirs=data
"""


class Machine:
    """Runs commands on server.properties in the working directory, and returns what they print."""

    def __init__(self, capsys):
        self._capsys = capsys

    def log(self, *records, node_id=1, **options):
        with_log(Path("data"), node_id, broker(1), *records, **options)

    def translate(self, more="", status=0):
        Path("server.properties").write_text(SERVER + more, encoding="latin-1")
        return self.run("example-config --from-kafka server.properties", status)

    def check(self, status):
        [file] = Path().glob("node*.toml")
        return self.run(f"check-config {file} --from-kafka server.properties", status)

    def run(self, command, status):
        actual = main(command.split())
        output = "".join(self._capsys.readouterr())
        assert actual == status, output
        return output


@pytest.fixture
def machine(tmp_path, monkeypatch, capsys):
    [free] = dev_configs(tmp_path, nodes=1, base_port=0)
    monkeypatch.setattr(kafka_properties, "PEER_PORT", free.peer.listen.port)
    monkeypatch.setattr(kafka_properties, "LINE_PORT", free.line.listen.port)
    monkeypatch.chdir(tmp_path)
    made = Machine(capsys)
    made.log()
    return made


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    return new_root(tmp_path_factory.mktemp("company"))
