"""What CHECK says about brokers that clients cannot reach, or that cannot create an internal topic. Pure."""

from collections.abc import Iterator, Mapping

from yakt.metadata.features import METADATA_VERSION, supported_levels
from yakt.metadata.findings import Code, Finding, Note, Risk
from yakt.metadata.printable import printable
from yakt.ops.brokers.description import Description, Misaddressed
from yakt.queries.check.brokers import brokers_have
from yakt.queries.check.facts import INTERNAL_TOPIC_SETTINGS, BrokerFacts, Facts

_OWN_ADDRESS = (
    "In the file of each such broker, set advertised.listeners to a host and a port at which clients reach that "
    "broker, and restart it."
)
_ADDRESS_RISKS = {
    Risk.BROKER_ADDRESS_SHARED: ("the same advertised address as another broker", _OWN_ADDRESS),
    Risk.BROKER_ADDRESS_WRONG: ("an advertised address that leads to another broker", _OWN_ADDRESS),
    Risk.BROKER_ADDRESS_UNREACHABLE: (
        "an advertised address that cannot be reached from this machine",
        f"{_OWN_ADDRESS} If the address is right, check the broker's listeners, DNS and the firewall.",
    ),
}
_BLOCKED_TOPICS: Mapping[str, tuple[Code, str]] = {
    "__consumer_offsets": (Risk.OFFSETS_TOPIC_BLOCKED, "Consumer groups get no records."),
    # Many clusters never use transactions, and would never be safe if this were more than a note.
    "__transaction_state": (Note.TRANSACTIONS_TOPIC_BLOCKED, "Producers with a transactional.id cannot start."),
}
_KAFKA_3_7_LEVEL = 15
"""Since Kafka 3.7, a partition's min ISR is at most its number of replicas."""


def of_addresses(misaddressed: Mapping[int, Misaddressed], named_max: int) -> Iterator[Finding]:
    """A finding for each kind of trouble that `addresses.find_misaddressed` has found."""
    for risk, (what, advice) in _ADDRESS_RISKS.items():
        affected = {broker_id: found for broker_id, found in misaddressed.items() if found.risk is risk}
        if not affected:
            continue
        details = [
            printable(f"Broker {broker_id} is running, and advertises {found.address}, {found.trouble}.")
            for broker_id, found in list(affected.items())[:named_max]
        ]
        consequence = " ".join([*details, "Clients cannot use the partitions that such a broker leads."])
        problem = f"{brokers_have(len(affected))} {what}."
        yield Finding(risk, problem, consequence, advice, count=len(affected), examples=list(affected))


def of_internal_topics(description: Description, facts: Facts) -> Iterator[Finding]:
    """The broker that first needs an internal topic creates it by its own file. Kafka's default is three replicas."""
    quorum = description.quorum
    if facts.was_denied or (quorum is None and description.has_kraft):
        return  # The topic may be hidden, or brokers may be unknown. Another finding says that.

    count = len(_possible_brokers(description))
    existing = {topic.name for topic in description.topics}
    for topic, (code, consequence) in _BLOCKED_TOPICS.items():
        too_high = {broker_id: _too_high(broker, topic, count) for broker_id, broker in sorted(facts.brokers.items())}
        affected = [broker_id for broker_id, keys in too_high.items() if keys]
        if topic in existing or not affected:
            continue
        keys = sorted({key for keys in too_high.values() for key in keys})
        yield Finding(
            code,
            f"{brokers_have(len(affected))} a value of {' and '.join(keys)} above the number of brokers, which is "
            f"{count}.",
            f"Such a broker cannot create a usable {topic}. {consequence}",
            f"Start the other brokers. If there are no others, set {', '.join(f'{key}={count}' for key in keys)} in "
            "the brokers' files, and restart them one at a time.",
            count=len(affected),
            examples=affected,
        )


def _possible_brokers(description: Description) -> set[int]:
    """A broker that is starting fetches the log before it registers, and Kafka 3.9 does not list fenced brokers."""
    ids = set(description.brokers)
    if (quorum := description.quorum) is not None:
        has_combined_servers = not ids.isdisjoint(quorum.fetched_ms)
        ids.update(quorum.observer_fetched_ms, quorum.fetched_ms if has_combined_servers else ())
    return ids


def _too_high(broker: BrokerFacts, topic: str, count: int) -> list[str]:
    """The settings with which a broker asks for more than `count` replicas of the topic."""
    settings = {key: value for key, value in broker.internal_topic_settings.items() if value > count}
    keys = [key for key in settings if INTERNAL_TOPIC_SETTINGS[key] == topic]
    level = supported_levels(broker.features or (), METADATA_VERSION).most
    if not 0 < level < _KAFKA_3_7_LEVEL:
        return [key for key in keys if key.endswith("replication.factor")]
    if topic == "__consumer_offsets" and (broker.min_isr or 1) > count:
        keys.append("min.insync.replicas")
    return keys
