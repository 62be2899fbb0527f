"""`yakt check --bootstrap-server`: turns a description of any Kafka cluster into the inputs of a check. Pure."""

from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from yakt.image.access import Viewer
from yakt.image.effective_configs import MIN_INSYNC_REPLICAS, UNCLEAN_ELECTION, ConfigSource
from yakt.image.min_isr import parse_min_isr
from yakt.metadata.answers import Answer
from yakt.metadata.features import METADATA_VERSION
from yakt.metadata.findings import Risk
from yakt.metadata.permissions import Need, on_topic
from yakt.metadata.queries import CheckCluster
from yakt.metadata.records import BrokerFeature
from yakt.metadata.retention import RETENTION_MS
from yakt.ops.brokers.check import disk_findings, setting_findings, setup_findings, state_findings, voter_lists
from yakt.ops.brokers.description import DEFAULT_REPLICATION, Description, Inspection, image_of
from yakt.queries.check import Check
from yakt.queries.check.facts import INTERNAL_TOPIC_SETTINGS, BrokerFacts, Facts

_IN_LOG = (ConfigSource.BROKER, ConfigSource.CLUSTER)


class _DescribedViewer(Viewer):
    """The brokers have already left out what the user may not see. But withheld configs must not pass for defaults."""

    def __init__(self, description: Description) -> None:
        self._denied = {on_topic("DESCRIBE_CONFIGS", topic) for topic in description.withheld_configs}

    def may(self, need: Need) -> bool:
        return need not in self._denied


def check_cluster(
    description: Description,
    supported: Mapping[int, Sequence[BrokerFeature]],
    inspection: Inspection,
    question: CheckCluster,
    now: float,
) -> Answer:
    """`supported` has the feature levels of the brokers that have reported them. `now` is a Unix time."""
    # Unlike in WHATIF, the values from files stay out of the image: advice depends on what a new default overrides.
    in_log = {
        broker_id: {key: config for key, config in configs.items() if config.source in _IN_LOG}
        for broker_id, configs in description.broker_configs.items()
    }
    image = image_of(replace(description, broker_configs=in_log))
    was_denied = any(doubt.is_denial for doubt in description.doubts)
    # Without a denial, a topic has no configs only if it was deleted during the reading.
    topics = [name for name in image.topics.sorted_keys() if was_denied or name not in description.withheld_configs]

    doubts = dict.fromkeys([*description.doubts, *inspection.doubts])
    brokers = {}
    for broker_id in description.brokers:
        brokers[broker_id] = _broker_facts(description, inspection, broker_id, supported.get(broker_id))
    facts = Facts(
        offset=description.offset,
        brokers=brokers,
        min_isr=question.min_isr,
        voters=() if description.quorum is None else sorted(description.quorum.reports),
        metadata_version=description.features.get(METADATA_VERSION, 0),
        has_kraft=description.has_kraft,
        plan_number=None if description.has_kraft else int(now),
        doubts=[doubt.text for doubt in doubts if not doubt.is_denial],
        may_hide_outage=any(not doubt.is_lasting for doubt in doubts),
        viewer=_DescribedViewer(description),
        was_denied=any(doubt.is_denial for doubt in doubts),
        states_differ=bool(inspection.differences),
    )
    if Risk.BROKER_DEFAULTS_DIFFER not in question.ignore:
        facts = replace(facts, moves_can_delete=setting_findings.retentions_stay_different(inspection, facts))
    check = Check(image, facts, question)
    for _ in check.work_out(topics):
        pass
    of_settings = setting_findings.findings(inspection, facts, question.examples, now)
    of_disks = disk_findings.findings(description, inspection, question.examples)
    of_states = state_findings.findings(inspection, facts, question.examples)
    of_addresses = setup_findings.of_addresses(inspection.misaddressed, question.examples)
    of_topics = setup_findings.of_internal_topics(description, facts)
    of_voters = voter_lists.findings(description, inspection, question.examples)
    return check.answer([*of_states, *of_settings, *of_disks, *of_addresses, *of_topics, *of_voters])


def _broker_facts(
    description: Description, inspection: Inspection, broker_id: int, features: Sequence[BrokerFeature] | None
) -> BrokerFacts:
    configs = description.broker_configs.get(broker_id, {})
    in_file = {key: config.value for key, config in configs.items() if config.source not in _IN_LOG}
    texts = description.replication_configs.get(broker_id, {})
    numbers = {key: int(text) for key, text in texts.items() if text.isdecimal() and len(text) < 10}
    defaults = {key: config.value for key, config in inspection.configs.get(broker_id, {}).items()}
    return BrokerFacts(
        features=features,
        has_apis_of_3_9=inspection.has_apis_of_3_9.get(broker_id),
        is_misaddressed=broker_id in inspection.misaddressed,
        retention_ms=RETENTION_MS.value_in(defaults) if defaults else None,
        has_retention_in_ms=RETENTION_MS.key in defaults,
        min_isr=parse_min_isr(in_file.get(MIN_INSYNC_REPLICAS, "")),
        default_replication=numbers.get(DEFAULT_REPLICATION),
        internal_topic_settings={key: numbers[key] for key in INTERNAL_TOPIC_SETTINGS if key in numbers},
        allows_unclean_elections=in_file[UNCLEAN_ELECTION].lower() == "true" if UNCLEAN_ELECTION in in_file else None,
    )
