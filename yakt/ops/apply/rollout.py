"""The order in which a run changes the servers, and the gates between them. All effects go through `ports`. Pure.

1. Nodes that are down start together, because a quorum that is down needs several at once.
2. New nodes become voters before removed ones leave, so the quorum never shrinks on the way.
3. The other nodes follow one at a time.
4. Brokers come after the nodes, because they need a controller to start.
5. Removed nodes stop last, because a broker that has not restarted yet may know no other address.

Only systemd or the quorum can call a server down. That this machine cannot reach a server says nothing.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from functools import partial

import attrs
from msgspec.structs import replace

from yakt.ops.apply.checks import lost_records
from yakt.ops.apply.checks.refusals import refusals
from yakt.ops.apply.facts import Facts, Found, Process, Quorum, Registration, StoredDefaults
from yakt.ops.apply.goal import Goal, Server
from yakt.ops.apply.held_brokers import findings_of
from yakt.ops.apply.plan import Action, Plan, Switch, make_plan, with_files_of
from yakt.ops.apply.ports import (
    Brokers,
    Cluster,
    Hosts,
    NotYetError,
    Progress,
    Roller,
    ShorterRetentionError,
    StoppedError,
)
from yakt.ops.apply.retention_guard import RetentionGuard
from yakt.ops.directory.installation import NODE
from yakt.ops.directory.ledger import Ledger
from yakt.ops.roll.rounds import TIERED_WATCH_S

_SILENCE_MAX_S = 60.0
"""After an election, a dead broker process can stay unfenced for two session timeouts."""
_VOTERS_WITH_A_SPARE = 3


@attrs.define(eq=False, kw_only=True)
class Rollout:
    """One run. Call `survey`, and if `refusals` has nothing against its plan, `carry_out`."""

    _goal: Goal
    _hosts: Hosts
    _cluster: Cluster
    _brokers: Brokers
    _roller: Roller
    _progress: Progress
    _store: Callable[[Ledger], None]
    _committed_settings: Callable[[Mapping[Server, Found], Ledger], Sequence[str]]
    """The hosts' settings that the ledger lacks, but that a colleague has committed."""
    ledger: Ledger
    _is_unattended: bool = False
    has_changed_servers: bool = False
    _prepared: dict[Server, Switch] = attrs.Factory(dict)
    _is_plan_outdated: bool = False
    _guard: RetentionGuard = attrs.field(init=False)

    def survey(self) -> Plan:
        """Ask the hosts and the quorum, and change nothing."""
        departures = [server for server in self._goal.departures if str(server) not in self.ledger.retired]
        servers = [server for server in (*self._goal.servers, *departures) if server.host not in self._goal.skip]
        found, unreachable = self._hosts.inspect(servers)
        self.ledger = self.ledger.with_texts(self._committed_settings(found, self.ledger))
        facts = Facts(found=found, unreachable=unreachable, why_no_quorum="no node that may be asked is running")

        if running := [server for server in found if server.role == NODE and found[server].is_running]:
            facts = attrs.evolve(facts, conflicts=self._cluster.conflicts(running))
            try:
                facts = attrs.evolve(facts, quorum=self._cluster.quorum())
            except NotYetError as exc:
                facts = attrs.evolve(facts, why_no_quorum=str(exc), closed_ports=self._cluster.closed_ports(running))
        plan = make_plan(self._goal, facts, self.ledger)
        return plan if facts.quorum is None else self._with_stored_settings(plan)

    def _with_stored_settings(self, plan: Plan) -> Plan:
        """Add what decides whether the new files do harm. Whatever this login may not read stays unknown."""
        facts = plan.facts
        with suppress(NotYetError):
            facts = attrs.evolve(facts, stored=self._stored_defaults(plan))
        if plan.switches:
            with suppress(NotYetError):
                facts = attrs.evolve(facts, cluster_acls=self._cluster.cluster_acls())
        if any(broker in plan.switches for broker in plan.brokers):
            with suppress(NotYetError):
                facts = attrs.evolve(facts, metadata_level=self._cluster.metadata_level())
        return attrs.evolve(plan, facts=facts)

    def _stored_defaults(self, plan: Plan) -> StoredDefaults:
        """Each broker costs a request, so a run with nothing to do asks about them only if it may have to warn."""
        stored = self._cluster.stored_defaults([broker.id for broker in plan.brokers if broker in plan.switches])
        if len(stored.of_broker) == len(plan.brokers) or stored.of_all_brokers.keys().isdisjoint(lost_records.SETTINGS):
            return stored
        return self._cluster.stored_defaults([broker.id for broker in plan.brokers])

    def carry_out(self, plan: Plan) -> Plan:
        """Returns the plan that remains, which has work only because of servers left out. Raises StoppedError."""
        self._guard = RetentionGuard(
            shown_plan=plan,
            hosts=self._hosts,
            cluster=self._cluster,
            brokers=self._brokers,
            progress=self._progress,
            ledger=lambda: self.ledger,
            save=self._save,
            is_unattended=self._is_unattended,
        )
        self._remember(plan)
        self._guard.resume()
        self._prepare(plan.switches.values())
        self._is_plan_outdated = plan.has_work  # The user's answer and the preparation can take long.
        first_quorum = plan.facts.quorum

        for phase in (
            self._start_nodes,
            self._repair_voters,
            self._change_voters,
            self._switch_voters,
            self._start_brokers,
            self._resume_roll,
            self._roll_brokers,
            self._retire_nodes,
        ):
            plan = self._refreshed(plan)
            phase(plan)

        if self.has_changed_servers:
            self._require_former_brokers(plan, first_quorum)
        plan = self._refreshed(plan)
        if unfinished := (*plan.switches, *plan.new_voters):
            server = unfinished[0]
            raise StoppedError(f"{server}: it has stopped or changed since its turn", server)
        for broker in plan.brokers:
            self._progress.wait("it to reject the old key", partial(self._cluster.try_old_key, broker), broker)
        self._hosts.create_reserves(plan.servers)
        if not plan.left_out:
            self._save(replace(self.ledger, stage=self._goal.stage))
        return plan

    def _refreshed(self, plan: Plan) -> Plan:
        if not self._is_plan_outdated:
            return plan
        if plan.facts.quorum is not None or self.has_changed_servers:
            plan = self._progress.wait("the quorum", self._survey_with_quorum)
        else:
            plan = self.survey()
        self._is_plan_outdated = False

        if reasons := refusals(plan, self.ledger):
            raise StoppedError("\n".join(reasons))
        self._remember(plan)
        return plan

    def _survey_with_quorum(self) -> Plan:
        plan = self.survey()
        if plan.facts.quorum is None:
            for node in self._goal.nodes:
                if node in plan.nodes or node.host in plan.facts.unreachable:
                    self._require_running(node)
            raise NotYetError("; ".join(plan.facts.conflicts.values()) or plan.facts.why_no_quorum)
        return plan

    # --- the ledger

    def _remember(self, plan: Plan) -> None:
        """The ledger has each file before any host gets it, so that a later run may replace it."""
        joining = self.ledger.joining | ({server.id for server in plan.switches} - plan.ids_with_data)
        if (quorum := plan.facts.quorum) is not None:
            joining -= {*quorum.voters, *quorum.brokers}

        retired = frozenset(
            str(server)
            for server in self._goal.departures
            if str(server) in self.ledger.retired or (server in plan.facts.found and server not in plan.retirements)
        )
        ledger = with_files_of(self._goal, self.ledger)
        self._save(replace(ledger, with_data=plan.ids_with_data, joining=joining, retired=retired))

    def _save(self, ledger: Ledger) -> None:
        self._store(ledger)
        self.ledger = ledger

    # --- nodes

    def _start_nodes(self, plan: Plan) -> None:
        """A node that does not vote yet is as dispensable as one that is down."""
        pending = [node for node in plan.nodes if node in plan.switches]
        self._switch(
            plan, [node for node in pending if not plan.facts.found[node].is_running or node in plan.new_voters]
        )

    def _repair_voters(self, plan: Plan) -> None:
        """A voter that earlier files have broken gets the corrected ones first, since all later gates wait for it."""
        for node in plan.nodes:
            if node in plan.switches and node not in plan.new_voters and not self._is_working(node):
                self._switch_voter(plan, node)

    def _change_voters(self, plan: Plan) -> None:
        for node in plan.new_voters:
            self._begin(f"{node}: making it a voter")
            self._progress.wait("it to become a voter", partial(self._add_voter, node), node)
        for node in plan.nodes:
            self._await_voter(node, has_its_files=node not in plan.switches)

        if plan.old_voter_ids and self._have_all_nodes_joined():
            for voter_id in plan.old_voter_ids:
                self._begin(f"node {voter_id}: removing it from the quorum")
                self._progress.wait(f"node {voter_id} to leave the quorum", partial(self._remove_voter, plan, voter_id))

    def _have_all_nodes_joined(self) -> bool:
        return {node.id for node in self._goal.nodes} <= self._quorum().voters.keys()

    def _add_voter(self, node: Server) -> None:
        self._require_running(node)
        self._cluster.ensure_voter(node.id, votes=True)

    def _remove_voter(self, plan: Plan, voter_id: int) -> None:
        quorum = self._cluster.quorum()
        remaining = quorum.voters.keys() - {voter_id}
        if 2 * self._count_working(plan, quorum, remaining) <= len(remaining):
            raise NotYetError("too few of the other voters work")
        self._cluster.ensure_voter(voter_id, votes=False)

    def _switch_voters(self, plan: Plan) -> None:
        """The leader comes last, so that the leadership moves only once."""
        pending = [node for node in plan.nodes if node in plan.switches]
        while pending:
            leader = self._quorum().leader
            node = next((node for node in pending if node.id != leader), pending[0])
            pending.remove(node)
            self._switch_voter(plan, node)

    def _switch_voter(self, plan: Plan, node: Server) -> None:
        self._prepare([plan.switches[node]])  # Nothing slow may come between the gate and the restart.
        if plan.switches[node].action != Action.RELOAD:
            self._progress.wait(f"a voter to spare for {node}", partial(self._require_spare_voter, plan, node))
        self._switch(plan, [node])
        self._await_voter(node, has_its_files=True)

    def _require_spare_voter(self, plan: Plan, node: Server) -> None:
        quorum = self._cluster.quorum()
        if quorum.tolerates >= 1 or len(quorum.voters) < _VOTERS_WITH_A_SPARE:
            return

        # The voter that the quorum lacks may be this very node.
        working_others = self._count_working(plan, quorum, quorum.voters.keys() - {node.id})
        if self._is_working(node) or 2 * working_others <= len(quorum.voters):
            raise NotYetError("HEALTH has tolerates=0, so the restart would stop all writes; see `yakt health`")

    def _count_working(self, plan: Plan, quorum: Quorum, voter_ids: Collection[int]) -> int:
        """Skipped and removed nodes are not asked, so only the leader vouches for them."""
        fetching = {voter_id for voter_id in voter_ids if quorum.voters[voter_id].is_fetching}
        failing = {node.id for node in plan.nodes if node.id in fetching and not self._is_working(node)}
        return len(fetching - failing)

    def _is_working(self, node: Server) -> bool:
        try:
            self._cluster.require_voter(node)
        except NotYetError:
            return False
        return True

    def _await_voter(self, node: Server, *, has_its_files: bool) -> None:
        def attempt() -> None:
            self._require_running(node)
            if has_its_files:
                self._cluster.require_keys(node)
            self._cluster.require_voter(node)

        self._progress.wait("it to be a working voter", attempt, node)

    def _retire_nodes(self, plan: Plan) -> None:
        if len(plan.brokers) < len(self._goal.brokers) and plan.retirements:
            self._progress.say(
                "The skipped brokers still list the removed nodes. Each one's file must also list a remaining node."
            )
        for server in plan.retirements:
            if server.role == NODE and server.id not in plan.old_voter_ids:
                self._retire(plan, server)

    # --- brokers

    def _start_brokers(self, plan: Plan) -> None:
        """Bring all brokers into service, because a roll never restarts one that is down."""
        quorum = plan.facts.quorum or self._quorum()
        moved_ids = {server.id for server in plan.retirements}
        stopped = [broker for broker in plan.brokers if not plan.facts.found[broker].is_running]
        unfenced = [broker for broker in plan.brokers if broker not in stopped and quorum.is_serving(broker.id)]
        starting = self._find_starting(unfenced)
        serving = [broker for broker in unfenced if broker not in starting]
        self._guard.judge(serving, are_back=True)
        barred = self._guard.must_stay_down(plan)
        startable = [broker for broker in stopped if broker not in barred]
        self._start_and_await(plan, [broker for broker in startable if broker.id not in moved_ids])

        # Fenced brokers may be about to return, or be the only ones with records in memory, so they take turns.
        for broker in plan.brokers:
            if broker in stopped or broker in serving:
                continue
            if broker in plan.switches and not self._quorum().is_serving(broker.id):
                self._start_and_await(plan, [broker])
            elif broker in plan.switches and broker in starting:
                continue  # It may need its new files to reach the leader. The roll brings them, and judges the broker.
            else:
                self._await_brokers([broker], earlier={})

        # A broker that is down moves first, because stopping another may not be safe without it.
        for broker in sorted(plan.brokers, key=lambda broker: quorum.is_serving(broker.id)):
            if broker.id in moved_ids and broker not in barred:
                self._move_broker(plan, broker)
        self._guard.require_no_objection()

    def _find_starting(self, unfenced: Sequence[Server]) -> list[Server]:
        """The brokers that cannot be asked for their retentions yet, because only their last process was unfenced.

        A new leader renews the session of a dead process, and the fetches of the next process extend that session.
        So a broker that is silent at first gets time to answer. One with findings gets none, because its silence
        leads to an objection, of which the user must hear at once.
        """
        asked = [broker for broker in unfenced if not findings_of(broker, self.ledger)]

        def have_all_answered() -> bool:
            self._guard.judge(asked, are_back=False)
            return not any(map(self._guard.is_unjudged, asked))

        if have_all_answered():
            return []
        for broker in filter(self._guard.is_unjudged, asked):
            self._progress.say(f"{broker}: waiting up to {_SILENCE_MAX_S:g} s for it to report its retentions")
        self._progress.poll(_SILENCE_MAX_S, have_all_answered)
        self._is_plan_outdated = True

        quorum = self._quorum()
        return [
            broker
            for broker in filter(self._guard.is_unjudged, asked)
            if not quorum.is_serving(broker.id) or not quorum.brokers[broker.id].has_reached_leader
        ]

    def _move_broker(self, plan: Plan, broker: Server) -> None:
        has_arrived = plan.facts.found[broker].is_running
        for old in plan.retirements:
            if old.id == broker.id:
                if plan.facts.found[old].is_running and not has_arrived:
                    self._guard.require_no_objection()
                    self._progress.wait(f"a safe moment to stop {old}", partial(self._cluster.require_dispensable, old))
                self._retire(plan, old)
        if not has_arrived:
            self._start_and_await(plan, [broker])

    def _start_and_await(self, plan: Plan, brokers: Sequence[Server]) -> None:
        if not brokers:
            return
        for broker in brokers:
            if any(old.id == broker.id for old in self._goal.departures):
                self._progress.wait(f"the earlier process of {broker} to end", partial(self._require_fenced, broker))
        self._guard.expect(plan, brokers)
        earlier = self._quorum().brokers
        self._switch(plan, brokers)
        self._await_brokers(brokers, earlier)
        self._watch_tiered_storage(plan, brokers)

    def _watch_tiered_storage(self, plan: Plan, started: Sequence[Server]) -> None:
        """A broker with wrong settings for it serves for two minutes, in which a roll would restart the next."""
        tiered = [broker for broker in started if self._goal.servers[broker].has_tiered_storage]
        others = [broker for broker in plan.brokers if broker in plan.switches and broker not in started]
        if not tiered or not any(plan.facts.found[broker].is_running for broker in others):
            return
        first = self._quorum()

        def check() -> None:
            quorum = self._quorum()
            for broker in tiered:
                if (
                    not quorum.is_serving(broker.id)
                    or quorum.brokers[broker.id].epoch != first.brokers[broker.id].epoch
                ):
                    raise StoppedError(f"{broker}: it has started, but has not kept running", broker)

        for broker in tiered:
            self._progress.say(f"{broker}: watching its tiered storage for {TIERED_WATCH_S:g} s")
        self._progress.watch(TIERED_WATCH_S, check)

    def _require_fenced(self, broker: Server) -> None:
        if self._cluster.quorum().is_serving(broker.id):
            raise NotYetError("the broker is still unfenced; if it runs on its old host, stop its service there")

    def _await_brokers(self, brokers: Sequence[Server], earlier: Mapping[int, Registration]) -> None:
        """Each broker is judged as soon as it answers, even if another one is slow, has failed, or keeps less."""
        awaited = list(brokers)
        losses: list[str] = []
        failures: list[StoppedError] = []

        def judge(asked: Sequence[Server], *, are_back: bool) -> None:
            try:
                self._guard.judge(asked, are_back=are_back)
            except ShorterRetentionError as exc:
                losses.append(str(exc))
                awaited[:] = [broker for broker in awaited if broker not in exc.brokers]

        def attempt(broker: Server) -> None:
            judge(awaited, are_back=False)
            if broker not in awaited:
                return
            try:
                self._require_serving(broker, earlier.get(broker.id))
            except StoppedError as exc:
                failures.append(exc)
            else:
                judge([broker], are_back=True)

        self._is_plan_outdated = True
        try:
            for broker in brokers:
                self._progress.wait("it to serve", partial(attempt, broker), broker)
        except StoppedError as exc:
            failures.append(exc)
        if losses:
            raise ShorterRetentionError("\n".join([*map(str, failures), *losses]))
        if failures:
            raise failures[0]

    def _require_serving(self, broker: Server, earlier: Registration | None) -> None:
        """A process that has just died can still be unfenced, so a start must show as a new epoch."""
        self._require_running(broker)
        registration = self._cluster.quorum().brokers.get(broker.id)
        if registration is None or (earlier is not None and registration.epoch == earlier.epoch):
            raise NotYetError("it has not registered")
        if registration.is_fenced:
            raise NotYetError("it is fenced")
        if not registration.has_reached_leader:
            raise NotYetError("it has not reached the active controller")

    def _require_former_brokers(self, plan: Plan, first_quorum: Quorum | None) -> None:
        """Each broker that served before the run must serve after it, even if the run has not touched that broker.

        Without a quorum, nobody could tell which had served, so this goes for all that the run takes care of.

        A broker that had not reached a leader may have been down, with its last process still unfenced. If systemd
        has started it again, it is fenced on its way back, so the run waits for it as long as its service runs.
        """
        listed = {broker.id: broker for broker in self._goal.brokers}
        if first_quorum is None:
            served_ids = [broker.id for broker in plan.brokers]
        else:
            served_ids = [broker_id for broker_id in first_quorum.brokers if first_quorum.is_serving(broker_id)]

        unheard = [broker for broker in plan.brokers if broker.id in served_ids]
        if first_quorum is not None:
            unheard = [broker for broker in unheard if not first_quorum.brokers[broker.id].has_reached_leader]
        for broker in unheard:
            self._progress.wait("it to serve", partial(self._require_serving, broker, earlier=None), broker)

        def attempt() -> None:
            quorum = self._cluster.quorum()
            for broker_id in served_ids:
                broker = listed.get(broker_id)
                name = broker or f"broker {broker_id}"
                if not quorum.is_serving(broker_id):
                    if broker is not None and broker in unheard:
                        self._require_running(broker)
                        raise NotYetError(f"{name}: it is fenced")
                    has_journal = broker in plan.brokers
                    raise StoppedError(f"{name}: it has served, but no longer does", broker if has_journal else None)

                # A broker that the directory lacks may have been registered by hand, and then it never fetches.
                if broker is not None and not quorum.brokers[broker_id].has_reached_leader:
                    raise NotYetError(f"{name}: it has not reached the active controller")

        self._progress.wait("the brokers to serve", attempt)
        self._is_plan_outdated = True

    def _resume_roll(self, plan: Plan) -> None:
        """Only the unfinished roll knows which brokers it must judge before the same files reach the next one."""
        progress = self._roller.progress()
        begun = [broker for broker in plan.brokers if progress.get(broker.id, "pending") != "pending"]
        if begun:
            self._roll(plan, [broker for broker in plan.brokers if broker in begun or broker in plan.switches])

    def _roll_brokers(self, plan: Plan) -> None:
        if brokers := [broker for broker in plan.brokers if broker in plan.switches]:
            self._roll(plan, brokers)

    def _roll(self, plan: Plan, brokers: Sequence[Server]) -> None:
        # A roll repeats a restart that it has not seen to its end, even if that broker has its files by now.
        self._prepare([plan.switches.get(broker, Switch(server=broker, action=Action.RESTART)) for broker in brokers])
        self._prepared.clear()
        self._is_plan_outdated = True

        quorum = plan.facts.quorum or self._quorum()
        members = {*quorum.voters, *quorum.brokers}
        skipped_ids = members & {*(server.id for server in plan.left_out), *self._goal.removed_ids}
        self._progress.say(f"Restarting the brokers on {', '.join(broker.host for broker in brokers)} with yakt roll")
        try:
            self._roller.roll(brokers, skipped_ids, partial(self._guard.expect, plan), self._guard.judge_round)
        except ShorterRetentionError as loss:
            self._judge_rest_of_round(brokers, quorum, loss)
            raise
        except StoppedError as exc:
            self.has_changed_servers |= exc.server is not None
            raise
        self.has_changed_servers = True

    def _judge_rest_of_round(self, brokers: Sequence[Server], earlier: Quorum, loss: ShorterRetentionError) -> None:
        """The brokers that were restarted together with a stopped one probably keep as little."""
        progress = self._roller.progress()
        begun = [broker for broker in brokers if progress.get(broker.id, "pending") != "pending"]
        try:
            self._await_brokers(list(filter(self._guard.is_unjudged, begun)), earlier.brokers)
        except StoppedError as further:
            raise ShorterRetentionError(f"{loss}\n{further}") from None

    # --- both

    def _prepare(self, switches: Collection[Switch]) -> None:
        if new := [switch for switch in switches if self._prepared.get(switch.server) != switch]:
            self._progress.say(f"Preparing {', '.join(dict.fromkeys(switch.server.host for switch in new))}")
            self._hosts.prepare(new)
            self._prepared |= {switch.server: switch for switch in new}

    def _switch(self, plan: Plan, servers: Sequence[Server]) -> None:
        self._prepare([plan.switches[server] for server in servers])
        for server in servers:
            self._begin(f"{server}: {self._prepared.pop(server).action}ing")
        self._hosts.switch(servers)

    def _retire(self, plan: Plan, server: Server) -> None:
        """If another server has taken over the host's service, only the old key remains."""
        has_successor = any((other.role, other.host) == (server.role, server.host) for other in plan.servers)
        is_installed = plan.facts.found[server].setup.id == server.id
        self._begin(f"{server}: stopping it for good")
        self._hosts.retire(server, stops_service=is_installed and not has_successor)

    def _begin(self, change: str) -> None:
        self._progress.say(change)
        self.has_changed_servers = True
        self._is_plan_outdated = True

    def _require_running(self, server: Server) -> None:
        if (process := self._hosts.process(server)) != Process.RUNNING:
            raise StoppedError(f"{server}: its service has {process}", server)

    def _quorum(self) -> Quorum:
        return self._progress.wait("the quorum", self._cluster.quorum)
