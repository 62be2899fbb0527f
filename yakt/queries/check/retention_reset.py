"""The finding about brokers that can forget their retention (KAFKA-17584).

Whenever a stored default of any topic config changes, a broker up to Kafka 3.8.0 builds the defaults of its logs again.
It then reads log.retention.ms, but neither log.retention.hours nor log.retention.minutes, and so falls back to seven
days. No request shows whether that has happened: the broker still reports the retention that it has forgotten, and
deleting the stored default does not bring that retention back.
"""

from collections.abc import Iterator, Mapping

from yakt.image.state import State
from yakt.metadata.broker_keys import BROKER_SYNONYMS
from yakt.metadata.entities import Entity
from yakt.metadata.findings import Finding, Risk
from yakt.metadata.retention import RETENTION_MS
from yakt.metadata.rows import BROKER_CONFIG
from yakt.queries.check.advice import ALL_BROKERS, STORED_DEFAULTS_PAGE, set_config
from yakt.queries.check.brokers import brokers_have
from yakt.queries.check.facts import Facts

_CONSEQUENCE = (
    "Once a default of any topic config is stored, such a broker silently replaces a retention in hours or minutes by "
    "seven days (KAFKA-17584). That may have happened already. Kafka 3.7.2 and 3.8.1 have the fix, but look the same "
    "to this check."
)


def findings(state: State, facts: Facts) -> Iterator[Finding]:
    """Only the brokers can tell their retentions. A log shows just whether the bug has been set off."""
    if not facts.sees_settings:
        return
    if exposed := exposed_retentions(facts):
        yield _with_cure(facts, exposed)
    elif all(broker.retention_ms is None for broker in facts.brokers.values()):
        yield from _suspected(state, facts)


def exposed_retentions(facts: Facts) -> dict[int, int]:
    """The retention in milliseconds of each broker that is known to have one that it can forget."""
    exposed = {}
    for broker_id in facts.possibly_old_brokers:
        broker = facts.brokers[broker_id]
        if broker.retention_ms is None or broker.has_retention_in_ms:
            continue
        if broker.retention_ms != RETENTION_MS.default:
            exposed[broker_id] = broker.retention_ms
    return exposed


def deletes_backlog(retention_ms: int) -> bool:
    """Whether a broker that has fallen back to seven days deletes records when it gets this retention."""
    return 0 <= retention_ms < RETENTION_MS.default


def _with_cure(facts: Facts, exposed: Mapping[int, int]) -> Finding:
    commands = _cure(facts, exposed)
    advice = []
    if commands:
        advice.append(f"Run the commands now. They store the present retention as {RETENTION_MS.key}.")
    if any(map(deletes_backlog, exposed.values())):
        advice.append(
            "A retention below seven days gets no command, because a broker that has forgotten it would delete the "
            "older records at once. Make sure that nobody needs those records."
        )
    advice.append(
        f"In the brokers' files, write the retention as {RETENTION_MS.key}, and any log.roll.hours as log.roll.ms. Do "
        "that before you start a broker that is down. Then restart the brokers one at a time, and check again "
        f"when all of them run. {STORED_DEFAULTS_PAGE} explains the bug."
    )
    problem = f"{brokers_have(len(exposed))} a retention in hours or minutes, and a release before Kafka 3.9."
    return Finding(
        Risk.RETENTION_CAN_RESET, problem, _CONSEQUENCE, " ".join(advice), commands, len(exposed), [*exposed]
    )


def _cure(facts: Facts, exposed: Mapping[int, int]) -> list[str]:
    # A cluster default overrides every file, also that of a broker which has not told its retention.
    all_agree = len({broker.retention_ms for broker in facts.brokers.values()}) == 1
    is_for_all = all_agree and not facts.was_denied

    retentions = {}
    for broker_id, retention_ms in exposed.items():
        if not deletes_backlog(retention_ms):
            owner = ALL_BROKERS if is_for_all else Entity("broker", str(broker_id))
            retentions[owner] = retention_ms
    return [set_config(facts, owner, RETENTION_MS.key, value) for owner, value in retentions.items()]


def has_resetting_default(state: State, broker_id: int) -> bool:
    """Whether the stored configs set off the bug in this broker, if its release has it."""
    stored = {*state.configs_set(BROKER_CONFIG, ""), *state.configs_set(BROKER_CONFIG, str(broker_id))}
    has_topic_default = not stored.isdisjoint(BROKER_SYNONYMS.values())
    return has_topic_default and RETENTION_MS.key not in stored


def _suspected(state: State, facts: Facts) -> Iterator[Finding]:
    suspects = [broker_id for broker_id in facts.possibly_old_brokers if has_resetting_default(state, broker_id)]
    if suspects:
        yield Finding(
            Risk.RETENTION_CAN_RESET,
            f"{brokers_have(len(suspects))} a stored default of a topic config, and a release before Kafka 3.9.",
            _CONSEQUENCE,
            "Run this command again now with --bootstrap-server, which shows the retentions in the brokers' files.",
            count=len(suspects),
            examples=suspects,
        )
