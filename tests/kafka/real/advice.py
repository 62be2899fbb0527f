"""Follows EXPLAIN's advice on a cluster with real brokers."""


def explain(cluster, subject):
    return [row.pairs["text"] for row in cluster.call(cluster.client.ask_line, f"EXPLAIN {subject}").rows]


def type_the_only_write(cluster, subject):
    reads = ("Type: EXPLAIN", "Type: HISTORY", "Type: BROKER SHOW", "Type: PARTITION LIST")
    [line] = [line for line in explain(cluster, subject) if line.startswith("Type: ") and not line.startswith(reads)]
    cluster.ask(line.removeprefix("Type: "))
    return line


def wait_for_isr(cluster, topic, *members):
    cluster.wait(f"TOPIC SHOW {topic}", lambda rows: sorted(rows[0]["isr"]) == list(members))
