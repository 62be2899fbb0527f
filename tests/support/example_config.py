"""The cluster of conf/, in the long form that `yakt example-config` writes."""

from pathlib import Path

from yakt.config.example import format_example


def full_example(node):
    return format_example(node, 3, "A node.", "eWFrdC1kZW1vLWNsdXN0ZQ", Path("data"), Path(f"node{node}.toml"))
