"""Stops a broker that starts with a shorter retention than the plan has announced. All effects go through `ports`.

Files cannot tell what a broker will do, because there is always another way to set a value. So each start has an
*expectation*: what the broker has kept so far, and the losses that the plan has named. The ledger has that expectation
from before the switch until the broker has met it, so that no interruption makes a shorter retention the new normal.

Kafka first deletes 30 s after it has opened its logs, and a follower's deletions reach the other replicas only when it
leads. So a broker that keeps less is stopped as soon as it answers. A later run starts it again only after a change of
something that it reads, and with the same expectation.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress

import attrs
from msgspec.structs import replace

from yakt.metadata.retention import PROPERTIES_OF, Loss, Values, is_known, values_in_file
from yakt.ops.apply.checks import providers
from yakt.ops.apply.checks.broker_values import has_records, stored_values
from yakt.ops.apply.checks.lost_records import announced_values
from yakt.ops.apply.facts import StoredDefaults
from yakt.ops.apply.goal import Goal, Server
from yakt.ops.apply.plan import Plan
from yakt.ops.apply.ports import Brokers, Cluster, Hosts, NotYetError, Progress, ShorterRetentionError, StoppedError
from yakt.ops.brokers.defaults import retention_values
from yakt.ops.directory.formats import digest
from yakt.ops.directory.ledger import Expectation, LastAnswer, Ledger
from yakt.ops.roll.retentions import Retentions, certain_losses, describe_loss, losses_by_restart

PEERS_MAX = 3
"""How many other brokers are asked in the place of one that is down."""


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

    @property
    def _goal(self) -> Goal:
        return self._shown_plan.goal

    # --- what earlier runs have left

    def resume(self) -> None:
        """Ask the brokers that an earlier run has not judged. Raises ShorterRetentionError."""
        plan = self._shown_plan
        running = [broker for broker in plan.brokers if plan.facts.found[broker].is_running]
        self.judge(running, are_back=False, outdated=plan.switches)

    def require_corrections(self, plan: Plan) -> None:
        """Raise ShorterRetentionError if a broker that was stopped would only start in the same way again, or could
        pass its deletions on to the other replicas without anybody having decided that.
        """
        has_restarts = any(plan.facts.found[broker].is_running for broker in plan.brokers if broker in plan.switches)
        for broker, expectation in _with_findings(self._goal, self._ledger()):
            if broker in plan.left_out:
                if has_restarts:
                    state = "This run leaves that broker out, so it cannot see a correction, and restarts no other"
                    raise ShorterRetentionError(_message(self._goal, broker, expectation, state))
            elif not plan.facts.found[broker].is_running and expectation.inputs == self._inputs(broker):
                state = (
                    "The broker stays stopped, because its files, its service and the stored defaults are unchanged. "
                    f"If you have corrected something else, run `sudo touch {broker.role.settings}` on {broker.host}"
                )
                raise ShorterRetentionError(_message(self._goal, broker, expectation, state))
            elif self._is_unattended and _would_start_with_its_data(plan, broker):
                state = (
                    "The broker stays stopped, because the other replicas would delete what it has deleted. To start "
                    "it with its present data anyway, repeat the command at a terminal, without --yes"
                )
                raise ShorterRetentionError(_message(self._goal, broker, expectation, state))

    def _inputs(self, broker: Server) -> str:
        """A digest of all that is known to decide how the broker starts."""
        stored = {}
        with suppress(NotYetError):  # The login may lack the permission.
            stored = _configs_of(self._cluster.stored_defaults([broker.id]), broker)
        files = sorted(self._goal.servers[broker].files.values())
        return digest(repr([files, sorted(stored.items()), self._hosts.start_inputs(broker)]))

    # --- before a start

    def expect(self, plan: Plan, brokers: Sequence[Server]) -> None:
        """Record what these brokers must keep after their next start."""
        new = [broker for broker in brokers if self._expectation(broker) is None]
        running = [broker for broker in new if plan.facts.found[broker].is_running]
        answers, failures = self._brokers.retentions(running, is_patient=True)
        for broker, why in failures.items():
            self._progress.warn(f"{broker}: it could not be asked for its retentions before its restart: {why}")
        of_peers = self._ask_peers(plan, brokers) if len(answers) < len(new) else []

        for broker in brokers:
            expectation = self._expectation(broker)
            if expectation is None:
                last = self._ledger().last_answers.get(str(broker.id))
                before = answers.get(broker) or _presumed(plan, broker, last, of_peers)
                is_witnessed = bool(broker in answers or last or of_peers)
                is_binding = is_witnessed and _can_lose_records(plan, broker)
                expectation = Expectation(dict(before.effective), dict(before.stored), is_binding)

            # What an interrupted run has announced counts only while the files still ask for it.
            still_wanted = dict(expectation.announced.items() & self._in_file(broker).items())
            announced = {**still_wanted, **self._announced(plan, broker, expectation.stored)}
            self._record(broker, replace(expectation, announced=announced))

    def _ask_peers(self, plan: Plan, brokers: Sequence[Server]) -> list[Retentions]:
        running = [peer for peer in plan.brokers if peer not in brokers and plan.facts.found[peer].is_running]
        judged = [peer for peer in running if self._expectation(peer) is None]
        answers, _ = self._brokers.retentions(judged[:PEERS_MAX], is_patient=False)
        return list(answers.values())

    def _announced(self, plan: Plan, broker: Server, stored: Values) -> Values:
        if not _can_lose_records(plan, broker):  # The plan names no loss where there is nothing to lose.
            return _known({**self._in_file(broker), **stored})

        # Somebody may have deleted a stored default that hid the file's new value when the plan was made.
        configs = {PROPERTIES_OF[key][0]: value for key, value in stored.items()}
        present = attrs.evolve(plan, facts=attrs.evolve(plan.facts, stored=StoredDefaults(configs)))
        return {**announced_values(present, broker), **announced_values(self._shown_plan, broker)}

    # --- after a start

    def judge(self, brokers: Sequence[Server], *, are_back: bool, outdated: Collection[Server] = ()) -> None:
        """Ask those of the brokers that have not met their expectation yet. Raises ShorterRetentionError.

        With `are_back`, this is the last attempt. `outdated` brokers run with other files than they would start with.
        """
        awaited = {broker: expectation for broker in brokers if (expectation := self._expectation(broker))}
        if not awaited:
            return
        answers, failures = self._brokers.retentions(list(awaited), is_patient=are_back)

        to_stop = {}
        for broker, expectation in awaited.items():
            if broker in answers:
                losses = self._unannounced(broker, expectation, answers[broker])
                judged = replace(expectation, findings={loss.key: describe_loss(loss) for loss in losses})
            elif are_back:
                self._progress.warn(f"{broker}: it could not be asked for its retentions: {failures[broker]}")
                judged = expectation  # Silence does not clear an earlier finding.
            else:
                continue

            if judged.is_binding and _unaccepted(self._goal, judged):
                to_stop[broker] = replace(judged, inputs="")
            else:
                self._let_pass(broker, judged, answers.get(broker))
        if to_stop:
            self._stop(to_stop, outdated)

    def is_unjudged(self, broker: Server) -> bool:
        """Whether the broker has neither met its expectation nor been found to miss it."""
        expectation = self._expectation(broker)
        return expectation is not None and not expectation.findings

    def _unannounced(self, broker: Server, expectation: Expectation, answer: Retentions) -> list[Loss]:
        if expectation.stored.keys() - answer.stored.keys():
            # Only the quorum can tell a default that somebody has deleted from one that the broker has dropped.
            try:
                stored = retention_values(_configs_of(self._cluster.stored_defaults([broker.id]), broker))
            except NotYetError:
                stored = expectation.stored
            answer = Retentions(answer.effective, {**stored, **answer.stored})

        before = Retentions(expectation.effective, expectation.stored)
        below_announced = {loss.key for loss in certain_losses(expectation.announced, answer.effective)}
        unexplained = losses_by_restart(before, answer, self._in_file(broker))

        # Deleting the stored default that a broker has rejected does not correct the finding.
        all_losses = certain_losses(before.effective, answer.effective)
        losses = [loss for loss in all_losses if loss in unexplained or loss.key in expectation.findings]
        return [loss for loss in losses if loss.key not in expectation.announced or loss.key in below_announced]

    def _let_pass(self, broker: Server, judged: Expectation, answer: Retentions | None) -> None:
        for finding in judged.findings.values():
            self._progress.warn(f"{broker}: it keeps less than the plan has announced: {finding}")

        ledger = self._ledger()
        expectations = dict(ledger.expectations)
        last_answers = dict(ledger.last_answers)
        del expectations[str(broker.id)]
        if answer is None:
            last_answers.pop(str(broker.id), None)
        else:
            configured = {**self._in_file(broker), **answer.stored}
            last_answers[str(broker.id)] = LastAnswer(dict(answer.effective), configured)
        self._save(replace(ledger, expectations=expectations, last_answers=last_answers))

    def _stop(self, brokers: Mapping[Server, Expectation], outdated: Collection[Server]) -> None:
        """The stop comes first, so that a ledger that cannot be written does not leave a broker running."""
        for broker in brokers:
            self._progress.say(f"{broker}: stopping it, because it keeps less than the plan has announced")
        failures = self._hosts.hold(list(brokers))

        messages = []
        for broker, expectation in brokers.items():
            self._record(broker, expectation)
            if broker in failures:
                state = (
                    f"The broker could NOT be stopped ({failures[broker]}): run `sudo systemctl stop "
                    f"{broker.role.unit}` on {broker.host} now"
                )
            else:
                state = "The broker's service is now stopped and disabled. Do not start it by hand"
                if broker not in outdated:
                    with suppress(StoppedError):  # The next run then starts the broker, and asks it again.
                        self._record(broker, replace(expectation, inputs=self._inputs(broker)))
            messages.append(_message(self._goal, broker, expectation, state))
        raise ShorterRetentionError("\n".join(messages), list(brokers))

    def _in_file(self, broker: Server) -> Values:
        return values_in_file(providers.resolved(self._shown_plan.resulting_setup(broker)))

    def _expectation(self, broker: Server) -> Expectation | None:
        return self._ledger().expectations.get(str(broker.id))

    def _record(self, broker: Server, expectation: Expectation) -> None:
        ledger = self._ledger()
        self._save(replace(ledger, expectations={**ledger.expectations, str(broker.id): expectation}))


def earlier_findings(goal: Goal, ledger: Ledger) -> Iterator[str]:
    """The plan's lines about the brokers that an earlier run has stopped, even if this run accepts the finding."""
    for broker, expectation in _with_findings(attrs.evolve(goal, accept=frozenset()), ledger):
        yield (
            f"{broker}: an earlier run has stopped it, because {'; '.join(expectation.findings.values())}. Unless it "
            "starts with empty disks, the other replicas will delete what it has deleted: see "
            "docs/lost-records.md#get-the-records-back"
        )


def unasked_brokers(goal: Goal, ledger: Ledger) -> Iterator[str]:
    """The warnings of a run that ends early."""
    for broker in goal.brokers:
        expectation = ledger.expectations.get(str(broker.id))
        if expectation is not None and expectation.is_binding and not expectation.findings:
            yield f"{broker}: the run has not seen with which retentions it starts. The next run asks that broker"


def _with_findings(goal: Goal, ledger: Ledger) -> Iterator[tuple[Server, Expectation]]:
    for broker in goal.brokers:
        expectation = ledger.expectations.get(str(broker.id))
        if expectation is not None and _unaccepted(goal, expectation):
            yield broker, expectation


def _unaccepted(goal: Goal, expectation: Expectation) -> list[str]:
    """The settings that `--accept` would have to name."""
    found = [names for key, names in PROPERTIES_OF.items() if key in expectation.findings]
    return [names[0] for names in found if goal.accept.isdisjoint(names)]


def _presumed(plan: Plan, broker: Server, last: LastAnswer | None, of_peers: Sequence[Retentions]) -> Retentions:
    """What a broker that does not answer has kept.

    Its last answer counts unless the setting has been changed since, perhaps from another copy of the directory.
    Otherwise, the least of its file's value and of the other brokers' values counts.
    """
    stored = stored_values(plan, broker)
    setup = plan.former_setup(broker) or plan.goal.servers[broker]
    values = _known({**values_in_file(providers.resolved(setup)), **stored})
    own = {}
    if last is not None:
        own = {
            key: value for key, value in last.effective.items() if values.get(key) in (None, last.configured.get(key))
        }

    for peer in of_peers:
        lower = {loss.key: peer.effective[loss.key] for loss in certain_losses(values, peer.effective)}
        values = {**peer.effective, **values, **lower}
    return Retentions(values | own, stored)


def _would_start_with_its_data(plan: Plan, broker: Server) -> bool:
    found = plan.facts.found[broker]
    return found.has_partitions and not found.is_running


def _can_lose_records(plan: Plan, broker: Server) -> bool:
    """A resumed roll can restart a broker for which the plan has no switch."""
    return has_records(plan, broker) if broker in plan.switches else plan.facts.found[broker].has_partitions


def _known(values: Values) -> dict[str, str]:
    return {key: value for key, value in values.items() if is_known(key, value)}


def _configs_of(stored: StoredDefaults, broker: Server) -> dict[str, str]:
    return {**stored.of_all_brokers, **stored.of_broker.get(broker.id, {})}


def _message(goal: Goal, broker: Server, expectation: Expectation, state: str) -> str:
    settings = ",".join(_unaccepted(goal, expectation))
    directories = " and ".join(goal.servers[broker].directories)
    return (
        f"{broker}: it keeps less than the plan has announced: {'; '.join(expectation.findings.values())}. {state}.\n"
        "It may already have deleted such records in topics without their own value. The other replicas keep them "
        "until a broker with that value leads. To get them back:\n"
        "1. Correct the cause on all hosts. Look at the service's --override options and environment, at config "
        "providers, and in the broker's log for stored defaults that it has rejected.\n"
        "2. Check that `yakt partition list --leaderless` lists nothing. Otherwise this broker may have the only "
        "copy of a partition: leave its data in place, and see docs/lost-records.md#get-the-records-back.\n"
        f"3. On {broker.host}, move everything out of {directories}.\n"
        f"4. Repeat the command with --empty-disk {broker.host}. The broker then copies all records again.\n"
        f"If you mean the new value, repeat the command with --accept {settings} instead."
    )
