"""Answers queries from an image, with the rows and pairs that `yakt/line/PROTOCOL.md` lists for each command."""

from collections.abc import Callable, Mapping
from typing import Any

from yakt.image import describe
from yakt.image.access import UNRESTRICTED, Viewer
from yakt.image.demotion import demotion_of, is_demoted, signs_of
from yakt.image.image import MetadataImage
from yakt.image.lookups import config_resource, find_topic
from yakt.metadata import errors
from yakt.metadata import queries as q
from yakt.metadata.answers import Answer, Pairs, Row
from yakt.metadata.demotion import Demotion
from yakt.metadata.features import KRAFT_VERSION, SUPPORTED
from yakt.metadata.queries import Query
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG, BrokerRow
from yakt.queries import changes, lookups, security
from yakt.queries.min_isr import count_below_min_isr
from yakt.queries.pages import keys_after, matcher, number_key, one_row, page, with_offset
from yakt.queries.partition_list import list_partitions
from yakt.queries.throttles import throttles_of
from yakt.queries.topic_list import list_topics


def answer(image: MetadataImage, query: Query, viewer: Viewer = UNRESTRICTED, min_isr: int = 1) -> Answer:
    """Answer from the image as it is now. The caller has checked the query's permission, and lists have only what the
    viewer may see. `min_isr` is min.insync.replicas in the brokers' server.properties, unless the query names it.

    Raises RefusedError for an unknown entity, or a wrong `after=`.
    """
    find = _ANSWERS.get(type(query))
    if find is not None:
        return find(image, query)
    if type(query) in _WITH_MIN_ISR:
        return _WITH_MIN_ISR[type(query)](image, query, viewer, min_isr)
    return _FILTERED[type(query)](image, query, viewer)


def _summary(image: MetadataImage, query: q.ShowSummary, _viewer: Viewer, min_isr: int) -> Answer:
    counts = image.partition_table.counts
    fenced = shutting_down = 0
    for key in image.brokers.all_keys():
        row = image.brokers.get(key)
        assert row is not None
        fenced += row.fenced
        shutting_down += row.shutting_down and not row.fenced
    return Answer(
        {
            "brokers": len(image.brokers),
            "fenced": fenced,
            "shutting_down": shutting_down,
            "topics": len(image.topics),
            "partitions": counts.existing,
            "leaderless": counts.total_leaderless,
            "under_replicated": counts.total_under_replicated,
            "reassigning": counts.reassigning,
            "offset": image.end_offset,
            "epoch": image.epoch,
            "time": image.timestamp_ms or None,
            "below_min_isr": count_below_min_isr(image, query.min_isr or min_isr),
            "deleted_partitions": counts.total_deleted,
            "not_preferred": counts.not_preferred,
        }
    )


def _configs(image: MetadataImage, query: q.GetConfigs) -> Answer:
    key = config_resource(query.entity)
    row = image.configs.get(key)
    if row is None:
        if key[0] == TOPIC_CONFIG:
            find_topic(image, key[1])
        elif key[0] == BROKER_CONFIG and key[1] and not (key[1].isascii() and key[1].isdigit()):
            raise errors.invalid_request(f"broker/{key[1]} is not valid: the id of a broker is a number", key="entity")
        return Answer({"count": 0, "offset": image.end_offset})
    rows = [Row("config", describe.config(key, value)) for value in row]
    return Answer({"count": len(rows), "offset": image.end_offset}, rows)


def _topic(image: MetadataImage, query: q.ShowTopic) -> Answer:
    topic = find_topic(image, query.name)
    after = number_key(query.after)
    start = 0 if after is None else max(0, after + 1)
    rows = (image.partitions.get((topic.id, number)) for number in range(start, topic.partitions))
    existing = (row for row in rows if row is not None and not row.is_deleted)
    return page(
        image, "partition", existing, query.limit, describe.partition, lambda row: str(row.partition), full=query.full
    )


def _brokers(image: MetadataImage, query: q.ListBrokers) -> Answer:
    rows = map(image.brokers.get, keys_after(image.brokers.sorted_keys(), number_key(query.after)))
    matches = matcher(query.match)

    def is_wanted(row: BrokerRow) -> bool:
        if query.fenced not in (None, row.fenced) or (query.throttled and not throttles_of(image, row.id)):
            return False
        hosts = [point.host for point in row.end_points[:1]]
        return query.match is None or any(matches(word) for word in (str(row.id), *hosts, row.rack or ""))

    def describe_broker(row: BrokerRow) -> Pairs:
        pairs = _describe_broker(image, query.counts, row)
        return pairs | throttles_of(image, row.id) if query.throttled else pairs

    wanted = (row for row in rows if row is not None and is_wanted(row))
    return page(image, "broker", wanted, query.limit, describe_broker, lambda row: str(row.id), full=query.full)


def _describe_broker(image: MetadataImage, counts: bool, row: BrokerRow) -> Pairs:
    pairs = describe.broker(row)
    if is_demoted(image, row.id):
        pairs["demoted"] = "auto" if demotion_of(image, row.id) is Demotion.AUTOMATIC else True
    if (signs := signs_of(image, row.id)) is not None:
        pairs["signs"] = [sign.value for sign in signs.names]
    if not counts:
        return pairs
    table = image.partition_table
    return {
        **pairs,
        "leads": table.counts.led[row.id],
        "replicas": table.count_of(row.id),
        "out_of_sync": table.counts.out_of_sync[row.id],
        **({"being_added": added} if (added := table.counts.being_added[row.id]) else {}),
    }


def _broker(image: MetadataImage, query: q.ShowBroker) -> Answer:
    row = image.brokers.get(query.id)
    if row is not None:
        pairs = _describe_broker(image, query.counts, row)
        return one_row(image, "broker", with_offset(row, pairs) if query.full else pairs)
    closed = image.closed.get(query.id)
    if closed is not None:
        pairs = describe.closed_broker(closed)
        return one_row(image, "broker", with_offset(closed, pairs) if query.full else pairs)
    raise errors.unknown_broker(query.id, image.end_offset, image.broker_ids())


def _features(image: MetadataImage, _query: q.ListFeatures) -> Answer:
    if not len(image.features):  # The log has not reached the cluster's first records. Level 0 would mean "disabled".
        return Answer({"count": 0, "offset": image.end_offset})
    levels = {**dict.fromkeys(SUPPORTED, 0), **{row.name: row.level for row in image.features.rows()}}
    levels[KRAFT_VERSION] = image.kraft_version
    rows = [Row("feature", describe.feature_level(*one)) for one in sorted(levels.items())]
    return Answer({"count": len(rows), "offset": image.end_offset}, rows)


def _controllers(image: MetadataImage, _query: q.ListControllers) -> Answer:
    rows = [Row("controller", describe.controller(row.record)) for row in image.controllers.rows()]
    return Answer({"count": len(rows), "offset": image.end_offset}, rows)


def _producers(image: MetadataImage, query: q.ListProducers) -> Answer:
    rows = map(image.producers.get, keys_after(image.producers.sorted_keys(), number_key(query.after)))
    existing = (row for row in rows if row is not None)
    return page(image, "producer", existing, query.limit, describe.producer, lambda row: str(row.id), full=query.full)


def _producer(image: MetadataImage, query: q.ShowProducer) -> Answer:
    row = image.producers.get(query.id)
    if row is None:
        raise errors.unknown_producer(query.id, image.end_offset)
    pairs = describe.producer(row)
    return one_row(image, "producer", with_offset(row, pairs) if query.full else pairs)


_ANSWERS: Mapping[type, Callable[[MetadataImage, Any], Answer]] = {
    q.GetConfigs: _configs,
    q.ShowTopic: _topic,
    q.ListBrokers: _brokers,
    q.ShowBroker: _broker,
    q.ListFeatures: _features,
    q.ListControllers: _controllers,
    q.ListProducers: _producers,
    q.ShowProducer: _producer,
    q.ListQuotas: security.quotas,
    q.ListScramCredentials: security.scram,
    q.ListAcls: security.acls,
    q.FindChange: lookups.first_change,
    q.CheckPermissions: lambda _image, _query: Answer({}),
}
"""By the class of the query. A lookup is much faster than matching one pattern after another."""
_FILTERED: Mapping[type, Callable[[MetadataImage, Any, Viewer], Answer]] = {
    q.ListTokens: security.tokens,
    q.FetchChanges: changes.fetch,
    q.FindUuids: lookups.uuids,
    q.FindTopicsWith: lookups.topics_with,
}
"""Queries whose answers only have what the client may see."""
_WITH_MIN_ISR: Mapping[type, Callable[[MetadataImage, Any, Viewer, int], Answer]] = {
    q.ShowSummary: _summary,
    q.ListTopics: list_topics,
    q.ListPartitions: list_partitions,
}
"""Queries that also need the value that the brokers' files have for min.insync.replicas."""
assert {*_ANSWERS, *_FILTERED, *_WITH_MIN_ISR} == {*Query.__args__}
