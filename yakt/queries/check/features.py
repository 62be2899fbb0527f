"""The findings about feature levels that all servers support, but that are off."""

from collections.abc import Iterator, Mapping

from yakt.image.effective_configs import MIN_INSYNC_REPLICAS
from yakt.image.min_isr import min_isr_in_log
from yakt.image.state import State
from yakt.metadata.features import ELR_VERSION, METADATA_VERSION, TRANSACTION_VERSION
from yakt.metadata.findings import Finding, Risk
from yakt.metadata.kafka_releases import KafkaRelease
from yakt.metadata.recommended import MIN_ISR
from yakt.metadata.rows import BROKER_CONFIG
from yakt.queries.check.advice import ALL_BROKERS, may_store_default, set_config, set_features
from yakt.queries.check.facts import Facts
from yakt.queries.check.topics import TopicSurvey
from yakt.queries.newer_features import newer_levels


def findings(survey: TopicSurvey, facts: Facts, *, is_min_isr_raised: bool) -> Iterator[Finding]:
    """`is_min_isr_raised` says that another finding advises the recommended min ISR for the whole cluster."""
    if not facts.has_kraft:
        return
    state = survey.state
    supported = [broker.features for broker in facts.brokers.values() if broker.features is not None]
    if len(supported) < len(facts.brokers):
        return  # The unknown broker may be the oldest one. `brokers.findings` reports it.
    possible = newer_levels(state, supported, facts.voters or state.controllers.sorted_keys())

    # A release can support a level as a preview, such as share groups in 4.1. Only its defaults are advised.
    release = KafkaRelease(possible.get(METADATA_VERSION, state.metadata_version))
    advised = {name: min(level, possible.get(name, 0)) for name, level in release.levels.items()}
    levels = {name: level for name, level in advised.items() if level > _level_of(state, name)}

    if TRANSACTION_VERSION in levels:
        yield Finding(
            Risk.TRANSACTIONS_UNPROTECTED,
            "Transactions lack the protection of KIP-890.",
            "A delayed commit can end the next transaction, and expose aborted records.",
            "Raise the level, which needs brokers and producers of Kafka 4.0 or later to take effect.",
            [set_features(facts, {TRANSACTION_VERSION: levels[TRANSACTION_VERSION]})],
        )
    if ELR_VERSION in levels:
        yield _elr_off(survey, facts, levels, MIN_ISR if is_min_isr_raised else 1)
    if others := {name: level for name, level in levels.items() if name not in (TRANSACTION_VERSION, ELR_VERSION)}:
        yield Finding(
            Risk.FEATURES_OFF,
            "Features are below the levels of the brokers' release.",
            "Clients that need the higher levels fail.",
            "Raise the levels when you are sure that you will not go back to older brokers.",
            [set_features(facts, others)],
            len(others),
            list(others),
        )


def _level_of(state: State, name: str) -> int:
    row = state.features.get(name)
    return 0 if row is None else row.level


def _elr_off(survey: TopicSurvey, facts: Facts, levels: Mapping[str, int], least_min_isr: int) -> Finding:
    state = survey.state
    problem = "Eligible leader replicas are off."
    consequence = "If the last in-sync replica loses power, the others discard the records that it has lost."

    # ELR replaces each broker's own min ISR with the cluster's, which must therefore be the highest of them.
    default = min_isr_in_log(state, BROKER_CONFIG, "")
    in_use = [
        min_isr_in_log(state, BROKER_CONFIG, str(broker)) or default or facts.min_isr_in_file(broker)
        for broker in facts.brokers
    ]
    if not facts.sees_settings or not may_store_default(facts, MIN_INSYNC_REPLICAS):
        advice = "For the commands, check again as a user who may describe the configs."
        return Finding(Risk.ELR_OFF, problem, consequence, advice)
    if None in in_use:
        advice = f"For the commands, check again with --min-isr N, the highest {MIN_INSYNC_REPLICAS} of any broker."
        return Finding(Risk.ELR_OFF, problem, consequence, advice)

    min_isr = max(least_min_isr, default or 1, *filter(None, in_use))

    # A leader limits min ISR to the number of replicas, so a higher one stops writes only where the ISR lacks some.
    is_raised = any(value != min_isr for value in in_use)
    may_stop_writes = not survey.knows_all or any(size < min_isr for size in survey.incomplete_isr_sizes)
    if is_raised and may_stop_writes:
        advice = (
            f"Enabling them sets min ISR {min_isr} on all brokers, which could stop writes now. For the commands, "
            "check again when all replicas are in sync, as a user who may describe all topics and their configs."
        )
        return Finding(Risk.ELR_OFF, problem, consequence, advice)

    commands = [] if min_isr == default else [set_config(facts, ALL_BROKERS, MIN_INSYNC_REPLICAS, min_isr)]
    needed = {name: levels[name] for name in (METADATA_VERSION, ELR_VERSION) if name in levels}
    commands.append(set_features(facts, needed))
    advice = "Enable eligible leader replicas when you are sure that you will not go back to older brokers."
    return Finding(Risk.ELR_OFF, problem, consequence, advice, commands)
