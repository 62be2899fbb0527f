"""What the test observes of a cluster. Nothing here counts as the operator's effort."""

import json
import time
from collections import Counter
from contextlib import contextmanager

from tests.lifecycle import application, software
from tests.lifecycle.root_directory import ADMIN
from tests.lifecycle.typing_steps import LOGIN, Operator
from tests.support.polling import eventually

BROKERS = ("b1", "b2", "b3")
WAIT_S = 240


class Cluster:
    """`nodes` has the hosts that are expected to vote, and `producers` the applications on the host `shop`."""

    def __init__(self, hosts, *, has_brokers):
        self.hosts = hosts
        self.admin = hosts[ADMIN]
        self.has_brokers = has_brokers
        self.operator = Operator(hosts, has_brokers=has_brokers)
        self.nodes = ["n1", "n2", "n3"]
        self.producers = ["shop"]
        self.seconds = {}
        self.report = [f"{'task':<28}commands  copies  hand edits  seconds"]

    @contextmanager
    def task(self, name, *, hand_edits=0):
        """Record the effort of a task, after which the cluster must be well."""
        effort = self.operator.effort
        effort.clear()
        began = time.monotonic()
        yield
        self.wait_until_well()
        self.seconds[name] = round(time.monotonic() - began)
        self.report.append(
            f"{name:<28}{effort['commands']:8}{effort['copies']:8}{effort['hand edits']:12}{self.seconds[name]:9}"
        )
        print("Done:", self.report[-1], flush=True)
        assert effort["hand edits"] == hand_edits

    def ask(self, command, *, check=True):
        reply = self.admin.run(f"{LOGIN}; yakt {command}", check=check)
        print(f"(yakt {command}: {reply.strip()[-1500:]})", flush=True)
        return reply

    def wait_for(self, command, *texts):
        def has_all(reply):
            return all(text in reply for text in texts)

        return eventually(lambda: self.ask(command, check=False), has_all, within_s=WAIT_S, pause_s=3)

    def leader(self):
        """The host of the active controller."""
        leader_id = json.loads(self.ask("status --json").splitlines()[-1])["leader"]
        [host] = [host for host in self.nodes if (self.hosts[host].root / f"etc/yakt/node{leader_id}.key").exists()]
        return host

    def wait_until_well(self):
        self.wait_for(f"health --voter --server {','.join(self.nodes)}", "ready=true", "reasons=[]", "tolerates=1")
        assert "User:CN=shop" in self.ask("acl list")
        if self.has_brokers:
            self.wait_for("partition list --under-replicated", "count=0")
            for name in self.producers:
                self.wait_for_writes(name)

    def wait_for_writes(self, name="shop"):
        """Wait until every partition has acknowledged another record."""
        before = len(self.results(name))
        eventually(
            lambda: {partition for result, partition, _ in self.results(name)[before:] if result == "OK"},
            lambda partitions: len(partitions) == application.PARTITIONS,
            within_s=WAIT_S,
        )

    def check_records(self, name="shop", *, may_time_out=False):
        """Stop the producer. Each of its records must be acknowledged and stored once. Returns their number."""
        self.hosts["shop"].sudo(f"systemctl stop {name}")
        stored = Counter(self.hosts["shop"].sudo(f"{software.APPLICATION} read {name}").splitlines())
        results = self.results(name)
        if may_time_out:  # An outage can last longer than the producer retries.
            results = [result for result in results if result[0] != "_MSG_TIMED_OUT"]
        assert {result for result, _, _ in results} == {"OK"}
        assert {value: stored[value] for _, _, value in results if stored[value] != 1} == {}
        return len(results)

    def results(self, name):
        """The result, the partition and the value of each record that an application has produced."""
        file = self.hosts["shop"].root / application.results_of(application.topic_of(name))
        complete_lines = file.read_text().split("\n")[:-1] if file.exists() else []
        return [line.split() for line in complete_lines]
