"""The exit status of the command on a real directory. The hosts and the quorum are mocks that have its files."""

from types import SimpleNamespace
from unittest.mock import patch

import attrs
import pytest

from tests.ops.apply.mocks import change
from tests.support.init_directories import yakt
from yakt.client.replies import ReplyRow
from yakt.errors import ConfigError
from yakt.ops.apply import cluster
from yakt.ops.apply.facts import Process, Registration, Service
from yakt.ops.apply.ports import NotYetError, StoppedError

MATCH = "All hosts match the directory."


@pytest.mark.slow
@pytest.mark.parametrize("option", ["--yes", "--dry-run"])
def test_a_disabled_service_is_not_known_to_match(goal, hosts, nodes, option):
    assert yakt(f"apply cluster {option}").endswith(MATCH)
    change(hosts, goal.nodes[2], service=Service.DISABLED)
    assert yakt(f"apply cluster {option}", status=5).endswith("Skipped: n3.")


@pytest.mark.slow_variants(quick=1)
@pytest.mark.parametrize("failure", [StoppedError("still accepts"), NotYetError("could not be tried")], ids=str)
def test_a_dry_run_finds_no_match_unless_the_brokers_reject_the_old_key(nodes, failure):
    nodes.try_old_key.side_effect = [None, None, failure]
    assert yakt("apply cluster --dry-run", status=5).endswith(str(failure))


@pytest.mark.slow_variants
@pytest.mark.parametrize("failure", [StoppedError("why"), ConfigError(["why"]), OSError("why")], ids=repr)
def test_no_failure_after_a_switch_has_the_status_of_a_refusal(goal, hosts, nodes, failure):
    def switch(servers):
        if servers:
            raise failure

    change(hosts, goal.nodes[2], is_stale=True)
    hosts.switch.side_effect = switch
    assert "yakt: why yakt: The run has stopped" in yakt("apply cluster --yes", status=5)


@pytest.mark.parametrize(("silence_ms", "is_fetching"), [(None, False), (0, True), (cluster.SILENT_MS, False)])
def test_a_voter_counts_only_if_the_leader_has_heard_from_it_lately(silence_ms, is_fetching):
    row = ReplyRow("voter", {"role": "follower", "last_fetch_ms": silence_ms})
    assert cluster._voter(row).is_fetching == is_fetching


SERVING = Registration(1, is_fenced=False)
UNHEARD = Registration(1, is_fenced=False, has_reached_leader=False)
FENCED = Registration(1, is_fenced=True, has_reached_leader=False)


@pytest.fixture
def restart_a_node(goal, hosts, nodes):
    """A run in which broker 13 has the registration `before` at first; None stands for a quorum that is down.

    The new leader takes that broker for alive. With each pause of the run, the broker gets the next one of `after`.
    A dict there has the registrations of other brokers instead.
    """
    well = nodes.quorum.return_value

    def register(registration):
        nodes.quorum.side_effect = None
        changed = registration if isinstance(registration, dict) else {13: registration}
        nodes.quorum.return_value = attrs.evolve(well, brokers={**well.brokers, **changed})

    def switch(servers):
        if servers:
            change(hosts, goal.nodes[1], is_stale=False, process=Process.RUNNING)
            register(UNHEARD)

    def run(before, after, options="", *, status):
        change(hosts, goal.nodes[1], is_stale=True)
        if before is None:
            change(hosts, goal.nodes[1], process=Process.STOPPED)
            nodes.quorum.side_effect = NotYetError("no leader")
        else:
            register(before)
        hosts.switch.side_effect = switch
        hosts.journal.return_value = ""

        pending = list(after)
        clock = SimpleNamespace(monotonic=lambda: len(after) - len(pending), sleep=lambda _: register(pending.pop(0)))
        with patch("yakt.ops.apply.progress.time", clock):
            said = yakt(f"apply cluster --yes {options}", status=status)
        assert not pending
        return said

    return run


@pytest.mark.slow_variants
@pytest.mark.parametrize("options", ["", "--skip b3"])
def test_a_broker_that_a_restart_of_the_nodes_has_ended_fails_the_run(restart_a_node, options):
    assert "b3: broker 13: it has served, but no longer does" in restart_a_node(SERVING, [FENCED], options, status=5)


@pytest.mark.slow_variants(quick=1)
@pytest.mark.parametrize("before", [UNHEARD, None])
def test_a_run_that_repairs_the_nodes_waits_for_a_broker_that_systemd_has_restarted(restart_a_node, before):
    assert restart_a_node(before, [FENCED, FENCED, SERVING], status=0).endswith(MATCH)


@pytest.mark.slow
@pytest.mark.parametrize("before", [UNHEARD, None])
def test_a_broker_that_does_not_return_after_the_nodes_fails_the_run(restart_a_node, hosts, before):
    said = restart_a_node(before, [FENCED] * 3, "--timeout 3", status=5)
    assert "b3: broker 13: waiting for it to serve has timed out after 3 s: it is fenced" in said

    hosts.process.side_effect = lambda server: Process.FAILED if server.id == 13 else Process.RUNNING
    assert "b3: broker 13: its service has failed" in restart_a_node(before, [], status=5)


@pytest.mark.slow
def test_a_broker_that_is_fenced_while_the_run_waits_for_another_must_return_too(restart_a_node):
    assert "n1: broker 11: it is fenced" in restart_a_node(None, [{11: FENCED}] * 4, "--timeout 3", status=5)
