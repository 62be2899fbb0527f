"""Completion with a cluster that has two topics and two brokers."""

from collections.abc import Sequence

import pytest

from yakt.console.completion import complete_line
from yakt.metadata.answers import Row


def ask(line: str) -> Sequence[Row]:
    command = " ".join(line.split()[:2])
    return {
        "TOPIC LIST": [Row("topic", {"name": "orders"}), Row("topic", {"name": "payments"})],
        "BROKER LIST": [Row("broker", {"id": 11}), Row("broker", {"id": 12})],
        "PARTITION LIST": [Row("partition", {"topic": "orders", "partition": number}) for number in (0, 1)],
        "CONFIG GET": [Row("config", {"key": "retention.ms"})],
    }.get(command, [])


@pytest.mark.parametrize(
    ("text", "completed"),
    [
        ("topic sh", ["show "]),
        ("topic show o", ["orders "]),
        ("topic delete ", ["orders ", "payments "]),
        ("broker fence ", ["11 ", "12 "]),
        ("partition list broker=1", ["11 ", "12 "]),
        ("partition list topic=p", ["payments "]),
        ("partition reassign or", ["orders:"]),
        ("partition reassign orders:", ["orders:0 ", "orders:1 "]),
        ("config get t", ["topic/"]),
        ("config get topic/o", ["topic/orders "]),
        ("config get broker/", ["broker/11 ", "broker/12 "]),
        ("history topic/ord", ["topic/orders "]),
        ("history orders:", ["orders:0 ", "orders:1 "]),
        ("blame broker/", ["broker/11 ", "broker/12 "]),
        ("blame ord", ["orders:"]),
        ("explain broker/1", ["broker/11 ", "broker/12 "]),
        ("explain topic/o", []),
        ("acl list topic/p", ["topic/payments "]),
        ("config set topic/orders retention.m", ["retention.ms="]),
        ("config delete topic/orders ", ["retention.ms "]),
        ("topic create x config.retention.m", ["config.retention.ms="]),
        ("@a topic show p", ["payments "]),
        ('topic create x reason="o', []),
    ],
)
def test_completions(text: str, completed: list[str]) -> None:
    found = [candidate.text for candidate in complete_line(text, ask)]
    assert [one for one in found if "=" not in one or "=" in text or one in completed] == completed


def test_a_new_topic_is_not_called_like_an_existing_one() -> None:
    found = [candidate.text for candidate in complete_line("topic create ", ask)]
    assert "orders " not in found
    assert "partitions=" in found


def test_without_an_answer_the_words_of_the_protocol_remain() -> None:
    assert "match=" in [candidate.text for candidate in complete_line("topic list ", lambda _line: ())]


@pytest.mark.parametrize("name", ["log.x$(touch marker)", "log.`id`", "log.a b", "log.a\nb", "--server", "check=true"])
def test_names_that_the_shell_would_interpret_are_not_offered(name: str) -> None:
    rows = [Row("config", {"key": key}) for key in (name, "log.dirs")]
    offered = [one.text for one in complete_line("config delete broker/ ", lambda _line: rows)]
    assert "log.dirs " in offered
    assert f"{name} " not in offered
