"""The rows of changes, in forms that are easy to compare."""

from yakt.metadata.answers import Answer, Pairs


def lines(answer: Answer) -> list[tuple[str, str]]:
    """Kind and key, with `-` before what is deleted."""
    return [(row.kind, ("-" if row.pairs.get("deleted") else "") + key_of(row.kind, row.pairs)) for row in answer.rows]


def key_of(kind: str, pairs: Pairs) -> str:
    match kind:
        case "partition":
            return f"{pairs['topic']}:{pairs['partition']}"
        case "config":
            return f"{pairs['entity']} {pairs['key']}"
        case "broker":
            return str(pairs["id"])
        case "producer":
            return str(pairs["producer"])
    return str(pairs["name"])
