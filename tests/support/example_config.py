"""The cluster of conf/, in the long form that `yakt example-config` writes."""

from pathlib import Path

from yakt.config.example import format_example


def accept_open_ports(directory: Path) -> None:
    """Write the line that `example-config --hosts` advises for a trusted network into each node's file."""
    for file in directory.glob("node*.toml"):
        file.write_text(file.read_text().replace("\n[access]\n", "\n[access]\nrequired = false\n"))


def full_example(node):
    return format_example(node, 3, "A node.", "eWFrdC1kZW1vLWNsdXN0ZQ", Path("data"), Path(f"node{node}.toml"))
