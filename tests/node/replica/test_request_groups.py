"""How a submission is cut into groups."""

from tests.node.cluster import parse
from yakt.node.replica.request_groups import next_group


def groups_of(*lines: str) -> list[tuple[str, int]]:
    requests = [parse(line) for line in lines]
    found, start = [], 0
    while start < len(requests):
        kind, end = next_group(requests, start)
        found.append((kind, end - start))
        start = end
    return found


def test_consecutive_commands_of_a_kind_go_together() -> None:
    assert groups_of("TOPIC DELETE a", "TOPIC DELETE b", "TOPIC LIST", "TOPIC SHOW a", "TOPIC DELETE c") == [
        ("write", 2),
        ("query", 2),
        ("write", 1),
    ]


def test_other_options_end_a_group() -> None:
    assert groups_of("TOPIC LIST", "TOPIC LIST read=local", "TOPIC LIST read=local") == [("query", 1), ("query", 2)]
    assert groups_of("TOPIC DELETE a", "TOPIC DELETE b timeout=9") == [("write", 1), ("write", 1)]


def test_admin_commands_and_queries_that_may_wait_stand_alone() -> None:
    assert groups_of("STATUS", "STATUS") == [("admin", 1), ("admin", 1)]
    assert groups_of("TOPIC LIST", "TOPIC LIST at=3", "TOPIC LIST") == [("query", 1), ("query", 1), ("query", 1)]
    assert groups_of("FETCH at=3 since=0", "FETCH at=3 since=0 wait=10") == [("query", 1), ("query", 1)]
    assert groups_of("FETCH since=0", "FETCH since=0 wait=10") == [("query", 1), ("query", 1)]


def test_queries_about_the_same_offset_in_the_past_are_one_group() -> None:
    assert groups_of("SUMMARY at=3", "TOPIC LIST at=3", "TOPIC LIST at=4", "STATUS", "SUMMARY at=4") == [
        ("query", 2),
        ("query", 1),
        ("admin", 1),
        ("query", 1),
    ]


def test_each_password_is_a_group_of_its_own() -> None:
    secret = "SCRAM SET a password=b"
    assert groups_of("TOPIC DELETE a", secret, secret, "TOPIC DELETE b") == [("write", 1)] * 4
