"""test_pages.py runs all examples of the README, whose figures come from performance.md."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
README = (ROOT / "README.md").read_text(encoding="utf-8")


def test_every_example_but_the_test_run_itself_is_in_a_block_that_is_typed():
    blocks = re.findall(r"^```(.*?)\n(.*?)^```$", README, re.M | re.S)
    assert [text.partition("#")[0].strip() for language, text in blocks if language != "console"] == ["tools/test"]


PERFORMANCE = (ROOT / "docs/performance.md").read_text(encoding="utf-8")


def table_with(heading):
    """The rows of the table in performance.md that has these columns, with the first number in each cell."""
    [table] = [one for one in re.findall(r"(?:^\|.*\n)+", PERFORMANCE, re.M) if f"| {heading} |" in one.split("\n")[0]]
    rows = [[re.search(r"\d[\d,]*\.?\d*", cell) for cell in line.split("|")[1:-1]] for line in table.splitlines()[2:]]
    return [[found and float(found[0].replace(",", "")) for found in row] for row in rows]


def span(numbers, digits):
    numbers = list(numbers)
    return f"{min(numbers):.{digits}f} to {max(numbers):,.{digits}f}"


def test_the_figures_follow_from_the_tables_of_the_manual():
    ordinary_day = table_with("brokers | YAKt's delay")
    detecting, _, on_kafka, _ = table_with("Java producer | librdkafka")
    _, fence, _, _, failover, _ = table_with("1,000,000 partitions, seconds to")
    busy = table_with("YAKt's writes/s | Kafka's writes/s")
    (_, line_port, _), _, (_, etcd, _) = table_with("1 in flight")
    (few, smallest, *_), _, (many, largest, *_) = table_with("measured memory")
    killed, hung = re.search(r"took\s(.+ ms) after .* killed, and (.+ s) after it hung", PERFORMANCE).groups()

    def writes_ratios(writers):
        return span((ours / kafka for _, count, _, _, ours, kafka in busy if count == writers), 1)

    expected = [
        f"waits {detecting[1]} s with crash detection, and {on_kafka[1]} s with Kafka's",
        f"librdkafka waits {detecting[2]} s instead of {on_kafka[2]} s",
        f"Kafka is ahead with up to {max(row[0] for row in busy if row[5] > row[4]):.0f} brokers",
        f"a failover takes {failover[1]:.2f} s (Kafka: {failover[2]} s)",
        f"fencing a broker takes {fence[1]:.2f} s (Kafka: {fence[2]} s)",
        f"{span((row[0] for row in ordinary_day), 0)} simulated brokers learn",
        f"With {span((row[0] for row in busy), 0)} brokers, one writer",
        re.search(r"controllers of Kafka [\d.]+", PERFORMANCE)[0],
        f"learn of a change in {span((ours for _, ours, _ in ordinary_day), 1)} ms",
        f"That is {span((ours / kafka for _, ours, kafka in ordinary_day), 1)} of the time",
        f"one writer gets {writes_ratios(1)} times",
        f"64 writers get {writes_ratios(64)} times",
        f"gets {line_port / etcd:.2f} of etcd's rate",
        f"commits {killed} after the active controller is killed, and {hung} after it hangs",
        f"{smallest:.0f} MB with {few:,.0f} partitions, and {largest:.0f} MB with a million",
    ]
    assert many == 1_000_000
    readme = " ".join(README.split())
    assert [sentence for sentence in expected if sentence not in readme] == []
