"""Stops a broker that starts with a shorter retention than the plan has announced. All effects go through `ports`.

Files cannot tell what a broker will do, because there is always another way to set a value. So each start has an
*expectation*: what the broker has kept so far, less the losses that the plan has named, or that `hand_edits` finds.
Kafka first deletes 30 s after it has opened its logs, and a follower's deletions reach the other replicas only when it
leads. So a broker that misses its expectation is stopped as soon as it answers.

A run stops only a broker that it has itself started, and only on answers that it has itself got: from that broker
before the restart, or from running peers. Anything older may be out of date, because another copy of the directory can
have shortened a retention on purpose. So expectations exist only in memory.

The ledger has each start until the broker has passed, so that no interruption makes a shorter retention the new
normal. Such an entry stops nothing. It can lead to an *objection*, with which the run still starts the other brokers
that are down, but restarts none. If a broker passes although it keeps less than its files say, the ledger keeps that
value, which can only excuse a later start.
"""

from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple

import attrs
from msgspec.structs import replace

from yakt.metadata.retention import KEY_OF, PROPERTIES_OF, Loss, Values, is_known, values_in_file
from yakt.ops.apply.checks import hand_edits, providers
from yakt.ops.apply.checks.broker_values import has_records, stored_values
from yakt.ops.apply.checks.lost_records import announced_values
from yakt.ops.apply.facts import Service, StoredDefaults
from yakt.ops.apply.goal import Goal, Server, Setup
from yakt.ops.apply.held_brokers import findings_of, how_to_stop, is_held, message, unaccepted, unconfirmed_edit
from yakt.ops.apply.plan import Plan
from yakt.ops.apply.ports import Brokers, Cluster, Hosts, NotYetError, Progress, ShorterRetentionError, StoppedError
from yakt.ops.brokers.defaults import retention_values
from yakt.ops.directory.formats import digest
from yakt.ops.directory.ledger import Ledger, UnverifiedStart
from yakt.ops.roll.retentions import Retentions, certain_losses, describe_loss, losses_by_restart

PEERS_MAX = 3
"""How many other brokers are asked in the place of one that is down."""


class _Expectation(NamedTuple):
    least: Retentions
    """What the broker must keep, and the stored defaults before its start."""
    is_binding: bool
    """False if the broker has no records, or if nothing but its files speaks for `least`. A loss then stops nothing."""


@attrs.define(eq=False, kw_only=True)
class RetentionGuard:
    """The checks of one run. `shown_plan` is the plan that the user has seen."""

    _shown_plan: Plan
    _hosts: Hosts
    _cluster: Cluster
    _brokers: Brokers
    _progress: Progress
    _ledger: Callable[[], Ledger]
    _save: Callable[[Ledger], None]
    _is_unattended: bool
    _expectations: dict[Server, _Expectation] = attrs.field(init=False, factory=dict)
    _objections: dict[Server, str] = attrs.field(init=False, factory=dict)

    @property
    def _goal(self) -> Goal:
        return self._shown_plan.goal

    # --- what earlier runs have left

    def resume(self) -> None:
        """Ask the brokers that have not passed in an earlier run."""
        plan = self._shown_plan
        running = [broker for broker in plan.brokers if plan.facts.found[broker].is_running]
        for broker in plan.brokers:
            start = self._unverified(broker)
            if start is not None and start.inputs and plan.facts.found[broker].service == Service.ENABLED:
                # This copy has disabled the service, so somebody else has dealt with the findings.
                self._record(broker, UnverifiedStart(start.least))
        self.judge(running, are_back=False)

    def must_stay_down(self, plan: Plan) -> list[Server]:
        """The brokers that the run must not start. Each of them becomes an objection."""
        barred = []
        for broker in self._goal.brokers:
            if state := self._why_down(plan, broker):
                self._objections[broker] = message(self._goal, broker, findings_of(broker, self._ledger()), state)
                barred.append(broker)
        return barred

    def require_no_objection(self) -> None:
        """The gate before any running broker is stopped or gets its leaderships. Raises ShorterRetentionError."""
        # A broker that an earlier run has started may have come up only now. It would lead in the stopped one's place.
        self.judge([broker for broker in self._shown_plan.brokers if broker not in self._expectations], are_back=False)
        if self._objections:
            raise ShorterRetentionError("\n".join(self._objections.values()))

    def _why_down(self, plan: Plan, broker: Server) -> str | None:
        if not self._needs_correction(plan, broker):
            return None
        if broker in plan.left_out:
            if _restarts_others(plan, broker):
                return "This run leaves that broker out, so it cannot see a correction, and restarts no other"
            return None

        found = plan.facts.found[broker]
        if found.is_running:
            return None
        start = self._unverified(broker)
        if start is not None and start.inputs == self._inputs(broker):
            return (
                "The broker stays stopped, because its files, its service and the stored defaults are unchanged. "
                f"If you have corrected something else, run `sudo touch {broker.role.settings}` on {broker.host}"
            )
        if self._is_unattended and found.has_partitions:
            return (
                "The broker stays stopped, because the other replicas would delete what it has deleted. To start "
                "it with its present data anyway, repeat the command at a terminal, without --yes"
            )
        return None

    def _needs_correction(self, plan: Plan, broker: Server) -> bool:
        if findings := findings_of(broker, self._ledger()):
            return bool(unaccepted(self._goal, findings))

        # The host's mark names no setting. So any accepted retention counts as the decision to start the broker.
        found = plan.facts.found.get(broker)
        return found is not None and is_held(broker, found) and self._goal.accept.isdisjoint(KEY_OF)

    def _inputs(self, broker: Server) -> str:
        """A digest of all that is known to decide how the broker starts."""
        stored = {}
        with suppress(NotYetError):  # The login may lack the permission.
            stored = _configs_of(self._cluster.stored_defaults([broker.id]), broker)
        files = sorted(self._goal.servers[broker].files.values())
        return digest(repr([files, sorted(stored.items()), self._hosts.start_inputs(broker)]))

    # --- before a start

    def expect(self, plan: Plan, brokers: Sequence[Server]) -> None:
        """Find out what these brokers must keep after the start that the run is about to make.

        Every start and restart comes through here. Raises ShorterRetentionError if an objection forbids a restart.
        """
        found = plan.facts.found
        if any(found[broker].is_running for broker in brokers):
            self.require_no_objection()
        new = [broker for broker in brokers if broker not in self._expectations]

        # A held broker that somebody has started by hand would only tell its shorter retention.
        running = [broker for broker in new if found[broker].is_running and not is_held(broker, found[broker])]
        answers, failures = self._brokers.retentions(running, is_patient=True)
        for broker, why in failures.items():
            self._progress.warn(f"{broker}: it could not be asked for its retentions before its restart: {why}")

        # The cause of one broker's loss may be on every host. That broker is then no measure for the others, and
        # those may have the last complete replicas, so they must keep what their files say even without a witness.
        faulty = [broker for broker in self._goal.brokers if self._needs_correction(plan, broker)]
        of_peers = self._ask_peers(plan, [*brokers, *faulty]) if len(answers) < len(new) else {}

        for broker in new:
            before = answers.get(broker) or self._presume(plan, broker, of_peers)
            announced = self._announced(plan, broker, before.stored)
            if broker in answers:
                unannounced = Retentions(_lowered(before.effective, announced), before.stored)
                announced = {**announced, **self._announce_edits_by_hand(plan, broker, unannounced)}
            least = _lowered(before.effective, announced)
            is_binding = bool(broker in answers or of_peers or faulty) and _can_lose_records(plan, broker)
            self._expectations[broker] = _Expectation(Retentions(least, before.stored), is_binding)
            self._objections.pop(broker, None)

            if earlier := self._unverified(broker):
                self._record(broker, UnverifiedStart(_lowered(earlier.least, announced), earlier.findings))
            elif _can_lose_records(plan, broker):
                self._record(broker, UnverifiedStart(least))

    def _presume(self, plan: Plan, broker: Server, of_peers: Values) -> Retentions:
        """A broker that cannot be asked must keep what it is configured to keep, but no more than its peers do."""
        stored = stored_values(plan, broker)
        configured = _configured(plan.resulting_setup(broker), stored)

        # The peers may have an override that this broker has lost, or files that a run has yet to replace.
        for loss in certain_losses(_lowered(of_peers, self._announced(plan, broker, stored)), configured):
            self._progress.warn(
                f"{broker}: its files keep less than the running brokers: {describe_loss(loss)}. Unless you mean "
                f"that, or its service overrides the files, {how_to_stop(broker)}"
            )

        # Two cleanup policies can each lose what the other keeps, so the broker's own is applied last.
        least = _lowered({**configured, **of_peers}, configured)

        # A stored default takes precedence over any override, unless the broker rejects that default.
        tolerated = self._ledger().tolerated.get(str(broker.id), {})
        overrides = {key: value for key, value in tolerated.items() if key not in stored}
        return Retentions(_lowered(least, overrides), stored)

    def _ask_peers(self, plan: Plan, brokers: Sequence[Server]) -> Values:
        """The most that some of the other brokers keep. Empty if none answers."""
        most: dict[str, str] = {}
        for answer in self._answers_of_peers(plan, brokers).values():
            higher = {loss.key: answer.effective[loss.key] for loss in certain_losses(answer.effective, most)}
            most = {**answer.effective, **most, **higher}
        return most

    def _answers_of_peers(
        self, plan: Plan, brokers: Sequence[Server], asked_last: Container[Server] = ()
    ) -> dict[Server, Retentions]:
        running = [peer for peer in plan.brokers if peer not in brokers and plan.facts.found[peer].is_running]
        running.sort(key=lambda peer: (self._unverified(peer) is not None, peer in asked_last))
        answers, _ = self._brokers.retentions(running[:PEERS_MAX], is_patient=False)
        return answers

    def _announced(self, plan: Plan, broker: Server, stored: Values) -> Values:
        if not _can_lose_records(plan, broker):  # The plan names no loss where there is nothing to lose.
            return _configured(plan.resulting_setup(broker), stored)

        # Somebody may have deleted a stored default that hid the file's new value when the plan was made.
        configs = {PROPERTIES_OF[key][0]: value for key, value in stored.items()}
        present = attrs.evolve(plan, facts=attrs.evolve(plan.facts, stored=StoredDefaults(configs)))
        return {**announced_values(present, broker), **announced_values(self._shown_plan, broker)}

    def _announce_edits_by_hand(self, plan: Plan, broker: Server, before: Retentions) -> Values:
        """Warn of the shorter retentions in files that the broker has not read yet, and return their values.

        The broker may instead keep more than its files because of an override, whose removal is a hidden shortening.
        Only peers can tell the two apart. Raises ShorterRetentionError if none does.
        """
        edits = list(hand_edits.intended_losses(plan, broker, before))
        if not edits:
            return {}

        found = plan.facts.found
        edited = {peer for peer in plan.brokers if hand_edits.unread_keys(found[peer])}
        answers = self._answers_of_peers(plan, [broker], asked_last=edited)
        overrides = [hand_edits.overridden_values(found[peer], answer) for peer, answer in answers.items()]

        values = {}
        unconfirmed = []
        for loss, value in edits:
            if any(of_peer.get(loss.key) == before.effective[loss.key] for of_peer in overrides):
                continue
            self._progress.warn(f"{broker}: its files were changed by hand, so that {describe_loss(loss)}")
            values[loss.key] = value
            if all(answer.effective.get(loss.key) != value for answer in answers.values()):
                unconfirmed.append(loss)

        if unaccepted(self._goal, _in_words(unconfirmed)):
            raise ShorterRetentionError(unconfirmed_edit(self._goal, broker, _in_words(unconfirmed)))
        return values

    # --- after a start

    def judge(self, brokers: Sequence[Server], *, are_back: bool) -> None:
        """Ask those of the brokers that have no verdict yet. With `are_back`, this is the last attempt.

        Raises ShorterRetentionError if it has stopped a broker.
        """
        awaited = list(filter(self.is_unjudged, brokers))
        if not awaited:
            return
        answers, failures = self._brokers.retentions(awaited, is_patient=are_back)

        to_stop = {}
        for broker in awaited:
            if broker in answers:
                with suppress(NotYetError):
                    if findings := self._judge_answer(broker, answers[broker], is_last_attempt=are_back):
                        to_stop[broker] = findings
            elif are_back:
                self._progress.warn(f"{broker}: it could not be asked for its retentions: {failures[broker]}")
                self._conclude(broker, findings_of(broker, self._ledger()))  # Silence does not clear a finding.
        if to_stop:
            self._stop(to_stop)

    def judge_round(self, brokers: Sequence[Server], *, are_back: bool) -> None:
        """`judge` for a roll, which an objection ends before the brokers get their leaderships back."""
        awaited = list(filter(self.is_unjudged, brokers))
        self.judge(awaited, are_back=are_back)
        if not self._objections.keys().isdisjoint(awaited):
            self.require_no_objection()

    def is_unjudged(self, broker: Server) -> bool:
        """Whether a run has started the broker, and this run has neither let it pass nor objected to it."""
        was_started = broker in self._expectations or self._unverified(broker) is not None
        return was_started and broker not in self._objections

    def _judge_answer(self, broker: Server, answer: Retentions, *, is_last_attempt: bool) -> dict[str, str]:
        """The findings for which the broker must be stopped. Raises NotYetError if the verdict has to wait."""
        nothing = _Expectation(Retentions({}, {}), is_binding=False)
        least, is_binding = self._expectations.get(broker, nothing)
        start = self._unverified(broker) or UnverifiedStart({})
        below_expected = certain_losses(least.effective, answer.effective)
        below_recorded = certain_losses(start.least, answer.effective)
        if not below_expected and not below_recorded:
            self._tolerate(broker, answer)
            self._let_pass(broker, {})
            return {}

        # Only the quorum knows what is stored. A broker can reject a default, or revive one that was deleted.
        try:
            stored = retention_values(_configs_of(self._cluster.stored_defaults([broker.id]), broker))
        except NotYetError:
            if answer.stored != least.stored and not is_last_attempt:
                raise
            stored = least.stored or stored_values(self._shown_plan, broker)
        configured = _configured(self._running_setup(broker), stored)

        unannounced = _in_words(losses_by_restart(least, Retentions(answer.effective, stored), configured))
        if is_binding and unaccepted(self._goal, unannounced):
            return unannounced

        # A value that is configured now was chosen on purpose, perhaps from another copy. But an earlier finding
        # stays, because it is no correction to delete the stored default that a broker has rejected.
        intended = configured.keys() - _in_words(certain_losses(configured, answer.effective)).keys()
        intended |= _in_words(below_expected).keys() - unannounced.keys()
        findings = _in_words(loss for loss in below_recorded if loss.key in start.findings or loss.key not in intended)
        if unaccepted(self._goal, findings) and not self._has_reached_all(broker, answer):
            self._conclude(broker, findings)
        else:
            if not unaccepted(self._goal, findings):  # A loss that has merely reached all brokers excuses nothing.
                self._tolerate(broker, answer)
            self._let_pass(broker, findings | unannounced)
        return {}

    def _has_reached_all(self, broker: Server, answer: Retentions) -> bool:
        """Whether an objection would protect nothing, as after an `--accept` from another copy."""
        if _restarts_others(self._shown_plan, broker):
            return False
        of_peers = self._ask_peers(self._shown_plan, [broker])
        return bool(of_peers) and not certain_losses(of_peers, answer.effective)

    def _conclude(self, broker: Server, findings: Mapping[str, str]) -> None:
        """Object to a broker that keeps running, unless the user has accepted all its findings."""
        start = self._unverified(broker)
        if start is None or not unaccepted(self._goal, findings):
            self._let_pass(broker, findings)
            return

        # The run may go on for long with the nodes, so the user hears of this at once.
        advice = f"Unless you mean that, {how_to_stop(broker)}"
        self._progress.warn(f"{broker}: {'; '.join(findings.values())}. {advice}")
        state = f"The broker is STILL RUNNING, because this run has not seen it keep more. {advice}"
        self._objections[broker] = message(self._goal, broker, findings, state)
        self._record(broker, replace(start, findings=dict(findings)))

    def _tolerate(self, broker: Server, answer: Retentions) -> None:
        """Remember where a passing broker keeps less than its files say, as it does with an intended override."""
        configured = _configured(self._running_setup(broker), answer.stored)
        ledger = self._ledger()
        tolerated = {name: values for name, values in ledger.tolerated.items() if name != str(broker.id)}
        for loss in certain_losses(configured, answer.effective):
            tolerated.setdefault(str(broker.id), {})[loss.key] = answer.effective[loss.key]
        if tolerated != ledger.tolerated:
            self._save(replace(ledger, tolerated=tolerated))

    def _let_pass(self, broker: Server, findings: Mapping[str, str]) -> None:
        for finding in findings.values():
            self._progress.warn(f"{broker}: it keeps less than the plan has announced: {finding}")

        self._expectations.pop(broker, None)
        ledger = self._ledger()
        others = {name: start for name, start in ledger.unverified.items() if name != str(broker.id)}
        self._save(replace(ledger, unverified=others))

    def _stop(self, brokers: Mapping[Server, dict[str, str]]) -> None:
        """The stop comes first, so that a ledger that cannot be written does not leave a broker running."""
        for broker in brokers:
            self._progress.say(f"{broker}: stopping it, because it keeps less than the plan has announced")
        failures = self._hosts.hold(list(brokers))

        for broker, findings in brokers.items():
            start = UnverifiedStart(dict(self._expectations[broker].least.effective), findings)
            self._record(broker, start)
            if broker in failures:
                state = f"The broker could NOT be stopped ({failures[broker]}): {how_to_stop(broker)}"
            else:
                state = "The broker's service is now stopped and disabled. Do not start it by hand"
                with suppress(StoppedError):  # The next run then starts the broker, and asks it again.
                    self._record(broker, replace(start, inputs=self._inputs(broker)))
            self._objections[broker] = message(self._goal, broker, findings, state)
        raise ShorterRetentionError("\n".join(self._objections[broker] for broker in brokers), list(brokers))

    def _running_setup(self, broker: Server) -> Setup:
        """A broker that this run has not started runs with its host's files, which another copy may have installed."""
        if broker in self._expectations:
            return self._shown_plan.resulting_setup(broker)
        return self._shown_plan.facts.found[broker].setup

    def _unverified(self, broker: Server) -> UnverifiedStart | None:
        return self._ledger().unverified.get(str(broker.id))

    def _record(self, broker: Server, start: UnverifiedStart) -> None:
        ledger = self._ledger()
        self._save(replace(ledger, unverified={**ledger.unverified, str(broker.id): start}))


def _configured(setup: Setup, stored: Values) -> dict[str, str]:
    """What these files and stored defaults ask for, as far as that is known."""
    values = {**values_in_file(providers.resolved(setup)), **stored}
    return {key: value for key, value in values.items() if is_known(key, value)}


def _lowered(values: Values, limits: Values) -> dict[str, str]:
    """The values, with each replaced by its limit if that limit keeps less."""
    lower = {loss.key: limits[loss.key] for loss in certain_losses(values, limits)}
    return {**values, **lower}


def _in_words(losses: Iterable[Loss]) -> dict[str, str]:
    return {loss.key: describe_loss(loss) for loss in losses}


def _restarts_others(plan: Plan, broker: Server) -> bool:
    others = [other for other in plan.brokers if other != broker and other in plan.switches]
    return any(plan.facts.found[other].is_running for other in others)


def _can_lose_records(plan: Plan, broker: Server) -> bool:
    """A resumed roll can restart a broker for which the plan has no switch."""
    return has_records(plan, broker) if broker in plan.switches else plan.facts.found[broker].has_partitions


def _configs_of(stored: StoredDefaults, broker: Server) -> dict[str, str]:
    return {**stored.of_all_brokers, **stored.of_broker.get(broker.id, {})}
