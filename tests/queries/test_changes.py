"""FETCH and VIEW: each entity changed since once, as it now is; deletions; whole states; pages."""

import hypothesis.strategies as st
import pytest
from hypothesis import given

from tests.controller.cluster import Cluster
from tests.queries.rows import key_of, lines
from yakt.errors import RefusedError
from yakt.image import recent_changes as recent_changes_module
from yakt.image.image import MetadataImage
from yakt.metadata import commands as c
from yakt.metadata.answers import Pairs
from yakt.metadata.entities import Entity
from yakt.metadata.queries import FetchChanges
from yakt.queries.changes import fetch

TOPIC = Entity("topic", "t")


@pytest.fixture
def cluster() -> Cluster:
    made = Cluster()
    made.broker(1)
    return made


def test_nothing_new_is_nothing(cluster: Cluster) -> None:
    end = cluster.image.end_offset
    answer = fetch(cluster.image, FetchChanges(end))
    assert (answer.pairs, list(answer.rows)) == ({"next": end, "high_watermark": end}, [])


def test_each_entity_once_in_the_order_of_its_last_change(cluster: Cluster) -> None:
    start = cluster.image.end_offset
    cluster.do(c.CreateTopic("t", 2))
    cluster.do(c.SetConfigs(TOPIC, (("retention.ms", "1"),)))
    cluster.do(c.SetConfigs(TOPIC, (("retention.ms", "2"),)))
    cluster.do(c.FenceBroker(1))
    answer = fetch(cluster.image, FetchChanges(start))
    assert lines(answer) == [
        ("topic", "t"),
        ("config", "topic/t retention.ms"),
        ("partition", "t:0"),
        ("partition", "t:1"),
        ("broker", "1"),
    ]
    offsets = [row.pairs["offset"] for row in answer.rows]
    assert offsets == sorted(offsets)  # type: ignore[type-var]
    assert answer.rows[1].pairs["value"] == "2"
    assert answer.rows[0].pairs["partitions"] == 2


def test_deletions(cluster: Cluster) -> None:
    cluster.do(c.CreateTopic("t", 2, configs=(("retention.ms", "1"), ("segment.ms", "1"))))
    start = cluster.image.end_offset
    cluster.do(c.DeleteConfigs(TOPIC, ("retention.ms",)))
    assert lines(fetch(cluster.image, FetchChanges(start))) == [("config", "-topic/t retention.ms")]
    deleted = cluster.do(c.DeleteTopic("t"))
    expected = [
        ("config", "-topic/t retention.ms"),
        ("topic", "-t"),
        ("partition", "-t:0"),
        ("partition", "-t:1"),
        ("config", "-topic/t segment.ms"),
    ]
    assert lines(fetch(cluster.image, FetchChanges(start))) == expected
    assert fetch(cluster.image, FetchChanges(start)).rows[1].pairs == {
        "offset": deleted["offset"],
        "name": "t",
        "id": deleted["id"],
        "deleted": True,
    }
    cluster.do(c.UnregisterBroker(1))
    assert lines(fetch(cluster.image, FetchChanges(start))) == [*expected, ("broker", "-1")]


def test_a_topic_made_again_is_another_one(cluster: Cluster) -> None:
    """A client may have seen the topic in between in a list, so each deletion is reported, with its own id."""
    ids = [cluster.do(c.CreateTopic("t"))["id"]]
    start = cluster.image.end_offset
    for _ in range(2):
        cluster.do(c.DeleteTopic("t"))
        ids.append(cluster.do(c.CreateTopic("t"))["id"])
    answer = fetch(cluster.image, FetchChanges(start, full=True))
    assert lines(answer) == [*[("topic", "-t"), ("partition", "-t:0")] * 2, ("topic", "t"), ("partition", "t:0")]
    assert [row.pairs["id"] for row in answer.rows[::2]] == ids
    assert [row.pairs["topic_id"] for row in answer.rows[1::2]] == ids


def test_a_broker_that_came_back_is_not_deleted(cluster: Cluster) -> None:
    start = cluster.image.end_offset
    cluster.do(c.UnregisterBroker(1))
    cluster.broker(1)
    assert lines(fetch(cluster.image, FetchChanges(start))) == [("broker", "1")]


def test_added_partitions_change_their_topic_and_come_after_it(cluster: Cluster) -> None:
    cluster.do(c.CreateTopic("t", 3))
    start = cluster.image.end_offset
    assert lines(fetch(cluster.image, FetchChanges(start - 4))) == [
        ("topic", "t"),
        *[("partition", f"t:{number}") for number in range(3)],
    ]
    cluster.do(c.AddPartitions("t", 5))
    answer = fetch(cluster.image, FetchChanges(start))
    assert lines(answer) == [("topic", "t"), ("partition", "t:3"), ("partition", "t:4")]
    assert answer.rows[0].pairs["partitions"] == 5


def test_a_view_is_brokers_topics_and_partitions(cluster: Cluster) -> None:
    start = cluster.image.end_offset
    cluster.do(c.CreateTopic("t", configs=(("retention.ms", "1"),)))
    assert lines(fetch(cluster.image, FetchChanges(start, view=True))) == [("topic", "t"), ("partition", "t:0")]
    assert {row.kind for row in fetch(cluster.image, FetchChanges(None, view=True)).rows} == {
        "broker",
        "topic",
        "partition",
    }


@pytest.mark.parametrize("limit", [1, 2, 3, 7])
def test_pages_give_what_one_answer_gives(cluster: Cluster, limit: int) -> None:
    start = cluster.image.end_offset
    for name in ("a", "b"):
        cluster.do(c.CreateTopic(name, 3, configs=(("retention.ms", "1"),)))
    cluster.do(c.DeleteTopic("a"))
    cluster.do(c.AddPartitions("b", 5))
    whole = fetch(cluster.image, FetchChanges(start, limit=1000))
    since, found = start, []
    while True:
        page = fetch(cluster.image, FetchChanges(since, limit=limit))
        found += page.rows
        if not page.rows:
            break
        assert since < page.pairs["next"] <= cluster.image.end_offset  # type: ignore[operator]
        since = page.pairs["next"]  # type: ignore[assignment]
    assert found == list(whole.rows)
    assert since == whole.pairs["next"]


def test_whole_states(cluster: Cluster) -> None:
    cluster.do(c.CreateTopic("t", 2, configs=(("retention.ms", "1"),)))
    end = cluster.image.end_offset
    for since, reason in ((None, None), (end + 1, "ahead")):
        answer = fetch(cluster.image, FetchChanges(since))
        assert answer.pairs.get("reason") == reason
        assert (answer.pairs["snapshot"], answer.pairs["next"]) == (True, end)
        assert sorted(lines(answer)) == sorted(
            [
                ("broker", "1"),
                ("topic", "t"),
                ("partition", "t:0"),
                ("partition", "t:1"),
                ("config", "topic/t retention.ms"),
                ("feature", "metadata.version"),
            ]
        )
    loaded = cluster.reload()
    answer = fetch(loaded, FetchChanges(end - 1))
    assert (answer.pairs["snapshot"], answer.pairs["reason"]) == (True, "compacted")
    assert fetch(loaded, FetchChanges(end)).pairs == {"next": end, "high_watermark": end}


@pytest.mark.slow
@given(st.lists(st.tuples(st.sampled_from("abc"), st.integers(0, 3)), max_size=30), st.data())
def test_a_poller_that_follows_has_the_whole_state(steps: list[tuple[str, int]], data: st.DataObject) -> None:
    """Whatever happens in between, and wherever pages end."""
    cluster = Cluster()
    cluster.broker(1)
    known: dict[tuple[str, str], Pairs] = {}
    since = 0
    for name, what in steps:
        entity = Entity("topic", name)
        command: c.Command = (
            c.CreateTopic(name, 2),
            c.DeleteTopic(name),
            c.SetConfigs(entity, (("retention.ms", str(len(known))),)),
            c.DeleteConfigs(entity, ("retention.ms",)),
        )[what]
        cluster.submit(command)
        cluster.commit()
        if data.draw(st.booleans()):
            since = follow(cluster.image, since, data.draw(st.integers(1, 3)), known)
    while since < cluster.image.end_offset:
        since = follow(cluster.image, since, 100, known)
    whole: dict[tuple[str, str], Pairs] = {}
    follow(cluster.image, None, 100, whole)
    assert known == whole


def follow(image: MetadataImage, since: int | None, limit: int, known: dict[tuple[str, str], Pairs]) -> int:
    answer = fetch(image, FetchChanges(since, limit=limit))
    for row in answer.rows:
        key = (row.kind, key_of(row.kind, row.pairs))
        if row.pairs.get("deleted"):
            known.pop(key, None)
        else:
            known[key] = row.pairs
    return int(str(answer.pairs["next"]))


def test_the_journal_is_bounded_and_says_where_it_begins(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(recent_changes_module, "CHANGES_MAX", 40)
    cluster = Cluster()
    for number in range(100):
        cluster.do(c.SetConfigs(Entity("client-metrics", f"x{number}"), (("metrics", "m"),)))
    recent = cluster.image.recent_changes
    assert len(recent.changes) <= 40
    assert recent.changes[0].offset == recent.start_offset
    with pytest.raises(RefusedError) as refused:
        recent.since(recent.start_offset - 1)
    assert refused.value.details == {"oldest": recent.start_offset}
    assert len(recent.since(recent.start_offset)) == len(recent.changes)
    assert fetch(cluster.image, FetchChanges(0)).pairs["reason"] == "compacted"


def test_the_journal_is_bounded_by_what_it_keeps_alive(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(recent_changes_module, "WEIGHT_MAX", 100_000)
    cluster = Cluster()
    for number in range(50):
        cluster.do(c.SetConfigs(Entity("client-metrics", "x"), (("metrics", str(number) * 10_000),)))
    assert sum(change.weight for change in cluster.image.recent_changes.changes) <= 100_000


def test_slices_of_the_journal_end_between_offsets() -> None:
    cluster = Cluster()
    cluster.broker(1)
    start = cluster.image.end_offset
    cluster.do(c.CreateTopic("t", 3))
    cluster.do(c.CreateTopic("u", 1))
    changes = cluster.image.recent_changes.since(start + 2, 2)  # the topic is counted at its last partition's offset
    assert [change.offset for change in changes] == [start + 2, start + 3, start + 3]
