"""Nodes whose files have only ids and addresses, and brokers with Kafka's defaults."""

from contextlib import contextmanager

from tests.kafka.lab.cluster import running_cluster
from tests.support.releases import SOURCES, run_release

_NEEDED = ("process.roles", "node.id", "controller.", "listener", "advertised.", "inter.broker.", "log.dirs")
"""The starts of the properties without which a broker cannot run."""


class ShortFiles:
    """Writes a node's file whenever the node starts. A test can add lines, and choose another release for each node."""

    def __init__(self, sources=SOURCES):
        self.sources = dict.fromkeys((1, 2, 3), sources)
        self.added_lines = dict.fromkeys((1, 2, 3), "")
        self._configs = {}

    @contextmanager
    def running(self, versions, directory, kafka_tools):
        """The cluster. Its nodes run, and its brokers are not started yet."""
        with running_cluster(
            versions, directory, kafka_tools, self._remember, has_brokers_up=False, command=self._command
        ) as cluster:
            for broker in cluster.processes.brokers.values():
                broker.log_dirs = 1
                broker.more = {key: "" for key in broker._properties() if not key.startswith(_NEEDED)}
            yield cluster

    def _remember(self, config):
        self._configs[f"node{config.node.id}"] = config
        return config

    def _command(self, path):
        config = self._configs[path.stem]
        voters = ", ".join(f'{{ id = {voter.id}, address = "{voter.address}" }}' for voter in config.cluster.voters)
        path.write_text(
            f'cluster = {{ id = "{config.cluster.id}", voters = [{voters}] }}\n'
            f'node = {{ id = {config.node.id}, data = "{config.node.data}" }}\n'
            f'peer = {{ listen = "{config.peer.listen}" }}\n'
            f'line = {{ listen = "{config.line.listen}" }}\n'
            f'kafka = {{ listen = "{config.kafka.listen}" }}\n'
            f"{self.added_lines[config.node.id]}"
        )
        return run_release(self.sources[config.node.id], "serve", str(path))
