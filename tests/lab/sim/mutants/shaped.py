"""Deliberate bugs that each test one check of the simulator, with parameters that make the bug likely."""

from collections.abc import Mapping
from typing import Any

import attrs

from tests.lab.sim.mutants.mutant import Edit, Mutant
from yakt.lab.sim.drawing import DEFAULT_TIMEOUTS, slow_links


@attrs.frozen(kw_only=True)
class ShapedMutant(Mutant):
    """A bug for which one of the invariants `checks` must fail within `seeds` seeds from `first` on.

    `shape` are parameters that make the bug likely; the others are drawn from the seed. `first` once found
    the bug, which keeps the test quick. After a change of the code, a later one may find it.
    """

    checks: frozenset[str]
    seeds: int = 40
    first: int = 0
    shape: Mapping[str, Any] = attrs.Factory(dict)
    is_about_bootstrap: bool = False


CRASHY: Mapping[str, Any] = {
    "nodes": 3,
    "crash_every": 0.4,
    "crash_leader": 0.5,
    "restart_max": 0.3,
    "lose_unsynced": True,
}
"""Nodes crash often, leaders even more often, and lose what was not flushed."""
SCATTERED: Mapping[str, Any] = {"nodes": 3, "partition_every": 0.3, "fetch_batches": 1, "restart_max": 0.3}
"""Logs diverge all the time, and are repaired one record at a time."""

BUSY_FOLLOWERS: Mapping[str, Any] = {"nodes": 3, "writers": 6, "writes_max": 10, "cut_every": 0.2, "crash_every": 0.5}
"""Connections end while groups of writes are under way to the leader."""
CUT_OFF_LEADERS: Mapping[str, Any] = {
    "nodes": 3,
    "partition_every": 0.3,
    "snapshot_every": 3,
    "snapshot_keep": 1,
    "writers": 6,
    "writes_max": 10,
    "request_timeout": 5.0,
}
"""A leader appends records that are never committed, and then has to load a snapshot."""
LARGE_COMMANDS: Mapping[str, Any] = {
    "nodes": 3,
    "writers": 3,
    "partition_every": 0.5,
    "cut_every": 0.2,
    "crash_every": None,
    "snapshot_every": None,
}
"""The leader changes while it decides a command in slices."""
VOTERS_CHANGE: Mapping[str, Any] = {
    "nodes": 3,
    "spares": 2,
    "change_voters_every": 0.05,
    "kraft_version": 1,
    "partition_every": 0.3,
    "restart_max": 0.3,
}
"""An operator adds and removes voters all the time."""
CRASHES_WITHIN_STEPS: Mapping[str, Any] = {
    "crash_between": 0.03,
    "lose_unsynced": False,
    "crash_every": None,
    "partition_every": None,
    "restart_max": 0.05,
    "delay": 0.001,
    "think": 0.2,
}
"""A leader crashes between an append and the messages about it, and little else goes wrong."""
QUIET: Mapping[str, Any] = {"roll_back_every": None, "edit_every": None, "repair_every": None, "wipe_every": None}
"""No directory is touched by anybody but its node."""
RESTORES: Mapping[str, Any] = {
    **QUIET,
    "nodes": 3,
    "repair_every": 1.0,
    "change_voters_every": None,
    "keeps_files": False,
}
"""Backups are restored again and again, also on several nodes, and sometimes with a file that names only its node."""
GROWS: Mapping[str, Any] = {
    **QUIET, "nodes": 1, "spares": 2, "change_voters_every": 0.1, "wipe_every": 1.0, "crash_all_every": 1.0
}  # fmt: skip
"""A cluster begins with one node, grows, and loses power and disks."""

REGIONS: Mapping[str, Any] = {**QUIET, **DEFAULT_TIMEOUTS, "nodes": 3, "core_only": False, "round_trip_max": 0.7}
"""Three voters are far apart."""

TRUNCATES_ANYTHING: Edit = (
    "yakt/raft/fetch.py",
    "    if end_offset < quorum.high_watermark or log.last_epoch == quorum.epoch:\n",
    "    if False:\n",
)
NO_ROLL_CALL: Edit = ("yakt/raft/voter_changes.py", "    answered = {\n", "    return True\n    answered = {\n")


def also_gives_way(condition: str) -> Edit:
    """Add one of the rules of release 0.3.0, by which a node stopped for a repair that had a leader."""
    rule = "    if not may_give_way(node, mine):"
    added = f"    if other.has_leader and is_repair(other.lineage_id) and {condition}:\n        return True\n"
    return "yakt/raft/trust/rules.py", rule, added + rule


KNOWS_NO_LINEAGES: Edit = (
    "yakt/raft/trust/rules.py",
    "    return lower != higher",
    "    return False",
)

SHAPED = (
    ShapedMutant(
        name="M01-vote-before-quorum-state",
        edits=(
            (
                "yakt/raft/vote.py",
                "    effects.add(\n        Send(\n            source,\n            VoteResponse(",
                "    effects.in_order.insert(\n        0,\n        Send(\n            source,\n"
                "            VoteResponse(",
            ),
        ),
        checks=frozenset({"S3", "S4"}),
    ),
    ShapedMutant(
        name="M04-vote-without-comparing-logs",
        edits=(
            (
                "yakt/raft/vote.py",
                "request.log_end >= quorum.log.end\n",
                "request.log_end is not None\n",
            ),
        ),
        checks=frozenset({"S6"}),
        shape=SCATTERED,
    ),
    ShapedMutant(
        name="M05-logs-compared-by-length-only",
        edits=(
            (
                "yakt/raft/vote.py",
                "request.log_end >= quorum.log.end\n",
                "request.log_end_offset >= quorum.log.end_offset\n",
            ),
        ),
        checks=frozenset({"S6"}),
        seeds=150,
        first=108,
        shape=SCATTERED,
    ),
    ShapedMutant(
        name="M06-stale-vote-response-counts",
        edits=(
            ("yakt/raft/vote.py", "    if role.correlations.get(source) != correlation:\n        return\n", ""),
            (
                "yakt/raft/vote.py",
                " and response.granted and response.epoch == quorum.epoch:",
                " and response.granted:",
            ),
        ),
        checks=frozenset({"S1"}),
        seeds=150,
        first=8,
        shape={
            "nodes": 5,
            "tcp": False,
            "duplication": 0.5,
            "spike": 0.05,
            "election_timeout": 0.05,
            "fetch_timeout": 0.1,
        },
    ),
    ShapedMutant(
        name="M07-fetch-before-fsync",
        edits=(
            ("yakt/raft/fetch.py", "    if log.flushed_end < log.end_offset and", "    if log.flushed_end < 0 and"),
            ("yakt/raft/fetch.py", "quorum.log.durable_end, quorum.voters", "quorum.log.end, quorum.voters"),
        ),
        checks=frozenset({"S4"}),
    ),
    ShapedMutant(
        name="M08-leader-counts-what-it-has-not-flushed",
        edits=(
            (
                "yakt/raft/quorum.py",
                "self.log.flushed_end if voter == self.me.id",
                "self.log.end_offset if voter == self.me.id",
            ),
        ),
        checks=frozenset({"S9"}),
    ),
    ShapedMutant(
        name="M10-older-epochs-committed-by-counting",
        edits=(("yakt/raft/fetch.py", " or offset <= leader.epoch_start_offset:", ":"),),
        checks=frozenset({"S11"}),
    ),
    ShapedMutant(
        name="M11-epoch-start-off-by-one",
        edits=(
            (
                "yakt/raft/fetch.py",
                " or offset <= leader.epoch_start_offset:",
                " or offset < leader.epoch_start_offset:",
            ),
        ),
        checks=frozenset({"S11"}),
    ),
    ShapedMutant(
        name="M12-restarted-leader-goes-on",
        edits=(
            (
                "yakt/raft/transitions.py",
                "        _enter(quorum, effects, _resigned(quorum, effects, ()), found)\n",
                "        leader = Leader(\n"
                "            epoch_start_offset=quorum.log.end_offset,\n"
                "            followers={voter: ReplicaProgress() for voter in quorum.voters.others},\n"
                "            check_quorum_deadline=quorum.check_quorum_deadline(effects.now),\n"
                "            begin_at=effects.now,\n"
                "        )\n"
                "        _enter(quorum, effects, leader, found)\n",
            ),
        ),
        checks=frozenset({"S5", "S19"}),
        shape=CRASHY,
    ),
    ShapedMutant(
        name="M13-leader-does-not-validate-the-fetch",
        edits=(
            (
                "yakt/raft/fetch.py",
                "request.last_fetched_epoch, request.mark)\n",
                "request.last_fetched_epoch, request.mark)\n"
                "    mismatch = None\n"
                "    if request.fetch_offset > quorum.log.end_offset:\n"
                "        mismatch = quorum.log.find_mismatch(request.fetch_offset, request.last_fetched_epoch)\n",
            ),
        ),
        checks=frozenset({"S5", "S7", "S9"}),
        first=6,
        shape={**SCATTERED, "snapshot_every": None},
    ),
    ShapedMutant(
        name="M15-stale-diverging-response-truncates",
        edits=(
            (
                "yakt/raft/fetch.py",
                "    if inflight is None or inflight.to != source or inflight.correlation != correlation:\n",
                "    if inflight is None or inflight.to != source:\n",
            ),
            (
                "yakt/raft/fetch.py",
                " or not _matches_log(quorum, request):\n",
                " or (response.diverging is None and not _matches_log(quorum, request)):\n",
            ),
            TRUNCATES_ANYTHING,
        ),
        checks=frozenset({"S10"}),
        first=46,
        shape={**SCATTERED, "tcp": False, "duplication": 0.5, "spike": 0.2, "delay": 0.005, "crash_every": 0.5},
    ),
    ShapedMutant(
        name="M22-no-check-quorum",
        edits=(
            (
                "yakt/raft/quorum.py",
                "        return self.fetch_timeout * 1.5\n",
                '        return float("inf")\n',
            ),
        ),
        checks=frozenset({"L1", "L2"}),
        seeds=150,
        first=58,
        shape={
            "nodes": 5,
            "tcp": False,
            "core_only": True,
            "restart_max": 0.05,
            "crash_every": None,
            "crash_all_every": None,
        },
    ),
    ShapedMutant(
        name="M27-write-acknowledged-after-the-local-append",
        edits=(
            (
                "yakt/node/replica/driver.py",
                "        elif group.wait_end > self.loader.image.end_offset:\n"
                "            self._pending.wait_for_offset(group, group.wait_end)\n"
                "        elif state is UNCONFIRMED:",
                "        elif state is UNCONFIRMED:",
            ),
        ),
        checks=frozenset({"S16"}),
        mode="full",
    ),
    ShapedMutant(
        name="M28-read-without-a-round",
        edits=(
            (
                "yakt/raft/reads.py",
                "        case Leader() as leader:\n"
                "            start_round(quorum, effects, leader)\n"
                "        case Follower(",
                "        case Leader() as leader if quorum.high_watermark > leader.epoch_start_offset:\n"
                "            quorum.reads.confirmed = ticket\n"
                "            effects.add(ConfirmReads(ticket, quorum.high_watermark))\n"
                "        case Follower(",
            ),
        ),
        checks=frozenset({"S17"}),
        seeds=100,
        first=85,
        shape={**SCATTERED, "readers": 3},
    ),
    ShapedMutant(
        name="M29-read-before-the-own-epoch-commits",
        edits=(
            (
                "yakt/raft/reads.py",
                "    if quorum.high_watermark <= leader.epoch_start_offset:\n"
                "        return  # More records may be committed than this leader knows of (Raft paper, section 8).\n",
                "",
            ),
        ),
        checks=frozenset({"S17"}),
        seeds=150,
        shape={**SCATTERED, "readers": 3, "crash_leader": 0.3, "crash_every": 0.5},
    ),
    ShapedMutant(
        name="M30-voters-written-before-the-own-epoch-commits",
        edits=(
            ("yakt/raft/voter_records.py", "quorum.current_high_watermark(leader) is not None and ", ""),
            # A node waits until its LeaderChange is applied before it asks the core for voter records.
            (
                "yakt/lab/sim/core_node.py",
                " or self.state_machine.applied_end <= self._epoch_start:\n            return",
                ":\n            return",
            ),
        ),
        checks=frozenset({"S15"}),
        shape={**CRASHY, "kraft_version": 1},
    ),
    ShapedMutant(
        name="M31-a-second-voter-set-before-the-first-is-committed",
        edits=(
            (
                "yakt/raft/voter_records.py",
                " and quorum.voters.record_offset < quorum.high_watermark",
                "",
            ),
        ),
        checks=frozenset({"S15"}),
        shape={**CRASHY, "kraft_version": 1},
        seeds=100,
    ),
    ShapedMutant(
        name="M32-a-snapshot-without-the-voters",
        edits=(("yakt/lab/sim/full_node.py", "encoder.header(*control, ", "encoder.header("),),
        checks=frozenset({"L8", "S15"}),
        shape={"nodes": 3, "kraft_version": 1, "snapshot_every": 3, "snapshot_keep": 1, "crash_every": 0.5},
        mode="full",
    ),
    ShapedMutant(
        name="M34-truncated-voters-stay-in-force",
        edits=(
            (
                "yakt/raft/voters.py",
                "        if self.history and self.history[-1][0] >= end_offset:",
                "        if False:",
            ),
        ),
        checks=frozenset({"S15"}),
        first=6,
        shape={**CRASHY, "kraft_version": 1, "wipe_every": None},
    ),
    ShapedMutant(
        name="M35-voters-older-than-a-loaded-snapshot-stay-in-force",
        edits=(
            (
                "yakt/raft/core.py",
                "                quorum.voters.restart(snapshot_id.offset, control)\n",
                "                pass\n",
            ),
        ),
        checks=frozenset({"S15"}),
        shape={**SCATTERED, "kraft_version": 1, "snapshot_every": 3, "snapshot_keep": 1},
    ),
    ShapedMutant(
        name="M36-a-group-is-repeated-though-some-writes-have-no-request-id",
        edits=(
            (
                "yakt/node/replica/forwarding.py",
                "        if all(request.origin.request for",
                "        if any(request.origin.request for",
            ),
        ),
        checks=frozenset({"S16"}),
        first=80,
        shape=BUSY_FOLLOWERS,
        mode="full",
    ),
    ShapedMutant(
        name="M37-a-write-below-a-loaded-snapshot-is-acknowledged",
        edits=(
            (
                "yakt/node/replica/driver.py",
                "            if epoch is None:\n",
                "            if epoch is None:\n                continue\n            if epoch is None:\n",
            ),
        ),
        checks=frozenset({"S16"}),
        first=5,
        shape=CUT_OFF_LEADERS,
        mode="full",
    ),
    ShapedMutant(
        name="M38-a-write-that-may-be-committed-is-refused-for-certain",
        edits=(
            (
                "yakt/node/replica/driver.py",
                'timed_out(maybe=True, message="not committed in time")',
                'timed_out(maybe=False, message="not committed in time")',
            ),
        ),
        checks=frozenset({"S22"}),
        shape={"request_timeout": 0.1, "delay": 0.03},
        mode="full",
    ),
    ShapedMutant(
        name="M39-election-timeouts-are-not-random",
        edits=(
            ("yakt/raft/quorum.py", "election * (1 + self.random())", "election * 1.5"),
            ("yakt/raft/quorum.py", "slack) * self.random()", "slack) * 0.5"),
            ("yakt/raft/quorum.py", "fast_election_backoff * self.random()", "fast_election_backoff * 0.5"),
        ),
        checks=frozenset({"L1"}),
        shape={"nodes": 5, "lockstep": True},
    ),
    ShapedMutant(
        name="M40-a-read-is-answered-before-a-snapshot-is-loaded",
        edits=(
            (
                "yakt/node/replica/driver.py",
                "in self._pending.ready(loader.end_offset):",
                "in self._pending.ready(self.high_watermark):",
            ),
        ),
        checks=frozenset({"S17"}),
        shape={**SCATTERED, "snapshot_every": 3, "snapshot_keep": 1, "crash_every": 0.5, "load_max": 1.0, "readers": 4},
        mode="full",
    ),
    ShapedMutant(
        name="M41-a-replaced-disk-acknowledges-records-for-the-lost-one",
        edits=(
            (
                "yakt/raft/voters.py",
                "        return self._directories.get(replica.id) == replica.directory_id",
                "        return replica.id in self._directories",
            ),
        ),
        checks=frozenset({"S9"}),
        shape={**CRASHY, "nodes": 5, "wipe_every": 0.5, "kraft_version": 0},
    ),
    ShapedMutant(
        name="M42-a-large-command-forgets-its-request-id",
        edits=(
            (
                "yakt/controller/active.py",
                "decision, records, request.origin, crc, values)",
                "decision, records, without_request(request.origin), crc, values)",
            ),
        ),
        checks=frozenset({"S16"}),
        first=2,
        shape={**LARGE_COMMANDS, "large_write": 7, "request_timeout": 0.1},
        mode="full",
    ),
    ShapedMutant(
        name="M43-a-command-of-a-deposed-leader-is-decided-again",
        edits=(
            (
                "yakt/node/replica/driver.py",
                "half_decided = self._take_half_decided()",
                "half_decided: list[WriteGroup] = []",
            ),
        ),
        checks=frozenset({"S16"}),
        seeds=100,
        first=212,
        shape={**QUIET, **LARGE_COMMANDS, "large_write": 6, "writes_max": 10, "stop_every": 0.1, "restart_max": 0.05},
        mode="full",
    ),
    ShapedMutant(
        # Raft itself had this fault until 2015: "bug in single-server membership changes", on the list raft-dev.
        name="M47-voters-change-before-a-commit-in-the-epoch",
        edits=(
            (
                "yakt/raft/voter_records.py",
                "    return quorum.current_high_watermark(leader) is not None and quorum.voters.record_offset",
                "    return quorum.voters.record_offset",
            ),
            (
                "yakt/raft/voter_changes.py",
                "    if quorum.current_high_watermark(leader) is None:\n        return Obstacle.NOTHING_COMMITTED\n",
                "",
            ),
            NO_ROLL_CALL,
        ),
        checks=frozenset({"S15"}),
        first=4,
        shape=VOTERS_CHANGE,
    ),
    ShapedMutant(
        name="M48-voters-change-before-the-last-change-is-committed",
        edits=(
            (
                "yakt/raft/voter_records.py",
                " is not None and quorum.voters.record_offset < quorum.high_watermark",
                " is not None",
            ),
        ),
        checks=frozenset({"S15"}),
        shape=VOTERS_CHANGE,
    ),
    ShapedMutant(
        name="M49-a-removed-leader-counts-itself",
        edits=(
            (
                "yakt/raft/quorum.py",
                "        ends.sort(reverse=True)\n",
                "        if not self.voters.includes_me:\n"
                "            ends[ends.index(min(ends))] = self.log.flushed_end\n        ends.sort(reverse=True)\n",
            ),
        ),
        checks=frozenset({"S9"}),
        shape=VOTERS_CHANGE,
    ),
    ShapedMutant(
        name="M50-a-replaced-disk-is-swapped-in-one-record",
        edits=(
            (
                "yakt/raft/voter_changes.py",
                "    if voter.id in quorum.voters.ids:\n        return Obstacle.IS_VOTER\n",
                "",
            ),
            ("yakt/raft/voter_changes.py", "    assert voter.id not in quorum.voters.ids\n", ""),
            (
                "yakt/raft/voter_changes.py",
                "(*voter_records.described_voters(quorum), added))",
                "(*(one for one in voter_records.described_voters(quorum) if one.id != voter.id), added))",
            ),
            (
                "yakt/lab/sim/operator.py",
                "            change: VoterChange = RemoveVoterRequested(lost[0])",
                "            change: VoterChange = AddVoterRequested(self.nodes[lost[0].id].key)",
            ),
        ),
        checks=frozenset({"S15"}),
        shape={**VOTERS_CHANGE, "wipe_every": 0.3, "core_only": False, "change_voters_every": 1.0},
    ),
    ShapedMutant(
        # scylladb/scylladb#10618 and databendlabs/openraft#2098: nobody can be elected.
        name="M51-a-leader-that-removed-itself-does-not-stand-again",
        edits=(
            (
                "yakt/raft/quorum.py",
                "        return self.voters.included_me_before and self.voters.record_offset >= self.high_watermark",
                "        return False",
            ),
        ),
        checks=frozenset({"L1", "L2"}),
        first=27,
        shape={**QUIET, **VOTERS_CHANGE, **CRASHES_WITHIN_STEPS, "nodes": 1, "spares": 1},
    ),
    ShapedMutant(
        # etcd-io/etcd#3699: a voter that was away when the leader was added does not know where to reach it.
        name="M52-only-voters-that-the-log-or-the-configuration-names-are-reached",
        edits=(("yakt/raft/quorum.py", "*self.voters.configured, *met}", "*self.voters.configured}"),),
        checks=frozenset({"L1", "L2", "L4", "L6", "L11"}),
        first=32,
        seeds=100,
        shape={**VOTERS_CHANGE, "crash_every": 0.3, "core_only": False},
    ),
    ShapedMutant(
        name="M53-a-node-with-an-empty-disk-leads-the-cluster-that-it-began",
        edits=(
            KNOWS_NO_LINEAGES,
            TRUNCATES_ANYTHING,
            ("yakt/raft/trust/state.py", "        return Sender.OTHER_DISK\n", "        return None\n"),
            ("yakt/raft/trust/state.py", "if peer_has_log:", "if False:"),
        ),
        checks=frozenset({"S10", "S23"}),
        shape={**GROWS, "keeps_files": False},
    ),
    ShapedMutant(
        name="M54-a-healthy-majority-follows-a-recovered-node",
        edits=(KNOWS_NO_LINEAGES, TRUNCATES_ANYTHING),
        checks=frozenset({"S10", "S23"}),
        shape={**QUIET, "nodes": 3, "repair_every": 1.0},
    ),
    ShapedMutant(
        name="M55-committed-records-are-truncated-after-a-rollback",
        edits=(TRUNCATES_ANYTHING,),
        checks=frozenset({"S10"}),
        first=15,
        shape={**QUIET, **SCATTERED, "roll_back_every": 0.5, "keeps_files": False},
    ),
    ShapedMutant(
        name="M56-a-leader-whose-disk-hangs-leads-on",
        edits=(("yakt/raft/slow_disk.py", "    if now - pace.sync_since < limit or", "    if True or"),),
        checks=frozenset({"L9"}),
        first=9,
        shape={**QUIET, "nodes": 3, "ailment": "hung-disk", "core_only": False, "flush": 0.003},
    ),
    ShapedMutant(
        name="M57-a-follower-whose-disk-hangs-counts-in-health",
        edits=(("yakt/node/quorum/health.py", '    if voter.get("trouble"):\n        return False\n', ""),),
        checks=frozenset({"L10"}),
        first=3,
        shape={**QUIET, "nodes": 3, "ailment": "hung-disk", "core_only": False, "flush": 0.003},
    ),
    ShapedMutant(
        name="M58-a-voter-whose-removal-was-truncated-no-longer-votes",
        edits=(
            ("yakt/raft/trust/state.py", "if self.me.id not in hello.voters:", "if False:"),
            ("yakt/raft/trust/state.py", "if hello.voters_offset < self.voters.record_offset:", "if False:"),
            ("yakt/raft/trust/state.py", "if is_founder and", "if False and"),
            ("yakt/raft/trust/state.py", "if self.lineage_id == _lineage_founded_by(peer.key)", "if False"),
            ("yakt/raft/statistics.py", "    if progress.abstains:\n", "    if False:\n"),
        ),
        checks=frozenset({"L1", "L10"}),
        seeds=300,
        first=62,
        shape={
            **QUIET,
            "nodes": 3,
            "spares": 0,
            "kraft_version": 0,
            "change_voters_every": 3.0,
            "partition_every": 0.1,
            "cut_every": 0.05,
            "delay": 0.03,
            "tcp": True,
            **dict.fromkeys(("crash_every", "crash_all_every", "stop_every", "pause_every", "hang_every", "ailment")),
            **dict.fromkeys(("crash_handling", "crash_between", "crash_leader", "spike", "slow_flush"), 0.0),
            **DEFAULT_TIMEOUTS,
            "core_only": False,
            "lockstep": False,
        },
    ),
    ShapedMutant(
        name="M59-a-response-over-a-slow-link-is-asked-for-again",
        edits=(("yakt/raft/core.py", "fetch.on_bytes_arrived(quorum, effects, peer)", "pass"),),
        checks=frozenset({"L6"}),
        first=5,
        shape={**QUIET, **slow_links(250_000.0), "nodes": 3, "core_only": False},
    ),
    ShapedMutant(
        name="M60-timers-do-not-grow-with-slow-syncs",
        edits=(("yakt/raft/pace.py", "by_epochs), self.slack_max)", "by_epochs), 0.0)"),),
        checks=frozenset({"L9", "L10"}),
        first=2,
        shape={**QUIET, **DEFAULT_TIMEOUTS, "nodes": 3, "ailment": "slow-syncs", "core_only": False},
    ),
    ShapedMutant(
        name="M61-voters-change-without-a-roll-call",
        edits=(NO_ROLL_CALL,),
        checks=frozenset({"S24"}),
        first=35,
        shape={**QUIET, **VOTERS_CHANGE, "wipe_every": 0.2},
    ),
    ShapedMutant(
        name="M70-all-restores-of-one-node-have-the-same-name",
        edits=(("yakt/ops/backup/one_node.py", 'now_ms.to_bytes(6, "big") + chance', "bytes(12)"),),
        checks=frozenset({"S23"}),
        first=14,
        shape=RESTORES,
    ),
    ShapedMutant(
        name="M71-a-node-that-was-restored-alone-leads-beside-the-others",
        edits=(("yakt/raft/trust/rules.py", "    if not may_give_way(node, mine):", "    if True:"),),
        checks=frozenset({"L13"}),
        seeds=100,
        first=75,
        shape={**RESTORES, "core_only": False},
    ),
    ShapedMutant(
        name="M72-the-file-of-the-first-node-stays-as-it-is-when-the-cluster-grows",
        edits=(("yakt/lab/sim/operator.py", "known.union(node.voters)", "node.voters"),),
        checks=frozenset({"S26"}),
        first=12,
        shape={**GROWS, "keeps_files": True},
    ),
    ShapedMutant(
        name="M73-the-marks-of-epochs-are-not-compared",
        edits=(("yakt/raft/log.py", "        if mark and (", "        if False and ("),),
        checks=frozenset({"S5"}),
        first=20,
        seeds=100,
        shape={**QUIET, **SCATTERED, "roll_back_every": 0.3, "keeps_files": False, "snapshot_every": None},
    ),
    ShapedMutant(
        name="M74-a-recovery-makes-a-fixed-jump",
        edits=(("yakt/ops/backup/only_voter.py", "again, now_ms)", "again)"),),
        checks=frozenset({"S25"}),
        shape=RESTORES,
    ),
    ShapedMutant(
        name="M75-a-cluster-with-a-leader-gives-way-to-a-later-restore-of-the-same-size",
        edits=(
            also_gives_way("mine.has_leader and len(mine.voters) == len(other.voters) and mine.epoch < other.epoch"),
        ),
        checks=frozenset({"L14"}),
        first=14,
        shape={**RESTORES, "spares": 3},
    ),
    ShapedMutant(
        name="M76-a-majority-that-has-just-booted-gives-way-to-a-recovered-node",
        edits=(also_gives_way("not mine.has_leader and len(other.voters) == 1 and mine.epoch < other.epoch"),),
        checks=frozenset({"L14"}),
        shape=RESTORES,
    ),
    ShapedMutant(
        name="M77-an-empty-node-keeps-what-another-lineage-has-told-it-about-disks",
        edits=(("yakt/raft/trust/state.py", "elif self._awaits_my_vote(peer):", "elif False:"),),
        checks=frozenset({"L15"}),
        first=32,
        shape=RESTORES,
    ),
    ShapedMutant(
        name="M78-a-restored-node-stays-behind-the-epoch-of-an-empty-voter",
        edits=(("yakt/raft/core.py", "quorum.trust.epoch_of_empty_voters()", "0"),),
        checks=frozenset({"L15"}),
        first=35,
        shape=RESTORES,
    ),
    ShapedMutant(
        name="M80-the-leader-does-its-own-work-only-while-no-command-waits",
        edits=(
            (
                "yakt/node/replica/driver.py",
                "if now >= active.deadline",
                "if not self._queue.groups and now >= active.deadline",
            ),
        ),
        checks=frozenset({"L12"}),
        seeds=3,
        first=1,
        shape={**QUIET, "nodes": 3, "core_only": False},
        mode="full",
    ),
    ShapedMutant(
        name="M81-a-snapshot-of-a-later-epoch-replaces-a-log-that-could-be-continued",
        edits=(("yakt/raft/log.py", "min([oldest.epoch, *self._epochs[:1]])", "oldest.epoch"),),
        checks=frozenset({"S27"}),
        first=17,
    ),
    ShapedMutant(
        name="M82-timeouts-do-not-follow-the-round-trips",
        edits=(("yakt/raft/distances.py", "LONG_LINK_S = 0.025", "LONG_LINK_S = 25.0"),),
        checks=frozenset({"L16"}),
        shape=REGIONS,
    ),
    ShapedMutant(
        name="M83-a-leader-waits-for-distant-voters-no-longer-than-for-near-ones",
        edits=(("yakt/raft/distances.py", "self.check_quorum * fetch / self.fetch", "self.check_quorum"),),
        checks=frozenset({"L17"}),
        first=1,
        shape={**REGIONS, "fetch_timeout": 0.3},  # The leader's default wait is longer than any of these round trips.
    ),
    ShapedMutant(
        name="M84-nobody-withdraws-when-pre-votes-cross",
        edits=(("yakt/raft/precedence.py", " and not _goes_first(quorum, request):", ":"),),
        checks=frozenset({"L18"}),
        shape=REGIONS,
    ),
    ShapedMutant(
        name="M90-a-node-keeps-the-voters-of-its-file",
        edits=(("yakt/raft/trust/state.py", "effects.add(SaveVoters(voters))", "pass"),),
        checks=frozenset({"S28"}),
        is_about_bootstrap=True,
        shape={"formatting": None, "wrong_files": 0.5},
    ),
    ShapedMutant(
        name="M91-a-formatted-node-ignores-the-logs-of-others",
        edits=(("yakt/raft/bootstrap.py", "return Obstacle(Cause.CLUSTER_EXISTS, with_log)", "pass"),),
        checks=frozenset({"S29"}),
        is_about_bootstrap=True,
        shape={"formatting": "initial-controllers", "format_every": 1.0, "remembering": ()},
    ),
    ShapedMutant(
        name="M92-standalone-nodes-do-not-wait-for-each-other",
        edits=(("yakt/raft/bootstrap.py", "return Obstacle(Cause.RIVAL, rivals)", "pass"),),
        checks=frozenset({"S29"}),
        is_about_bootstrap=True,
        shape={"formatting": "all-standalone"},
    ),
    ShapedMutant(
        name="M93-a-hung-node-counts-as-down",
        edits=(("yakt/raft/bootstrap.py", "return Obstacle(Cause.NO_ANSWER, silent)", "pass"),),
        checks=frozenset({"S30"}),
        is_about_bootstrap=True,
        shape={"formatting": "standalone", "pause_every": 0.3},
    ),
    ShapedMutant(
        name="M94-a-node-ignores-the-record-of-its-machine",
        edits=(("yakt/raft/bootstrap.py", "if self.machine_had_log:", "if False:"),),
        checks=frozenset({"S31"}),
        is_about_bootstrap=True,
        shape={"nodes": 1, "remembering": (1,), "unmount_every": 1.0},
    ),
    ShapedMutant(
        name="M95-the-disk-of-a-first-leader-that-the-file-omits-is-not-stored",
        edits=(("yakt/raft/trust/state.py", "if self.voters.can_remember(voted.id):", "if False:"),),
        checks=frozenset({"S32"}),
        is_about_bootstrap=True,
        first=4099,
        seeds=2000,
    ),
    ShapedMutant(
        name="M96-a-formatted-node-waits-for-nodes-that-are-down",
        edits=(
            (
                "yakt/raft/bootstrap.py",
                "if self._is_still_asking():",
                "if self._is_still_asking() or self.unreached_nodes():",
            ),
        ),
        checks=frozenset({"L19"}),
        is_about_bootstrap=True,
        shape={"formatting": "standalone", "format_every": 1.0},
    ),
    ShapedMutant(
        name="M97-the-record-of-its-machine-stops-a-node-that-has-its-log",
        edits=(
            (
                "yakt/raft/bootstrap.py",
                "if self._trust.log.end_offset:",
                "if self._trust.log.end_offset and not self.machine_had_log:",
            ),
        ),
        checks=frozenset({"L20"}),
        is_about_bootstrap=True,
        shape={"remembering": (1, 2, 3), "unmount_every": 1.0},
    ),
)
