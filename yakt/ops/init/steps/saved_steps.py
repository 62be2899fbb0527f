"""`STEPS.txt`, which keeps the steps of a new cluster, and the one screen that a terminal gets instead. Pure."""

from collections.abc import Iterator

from yakt.ops.directory.paths import ADMIN_DIRECTORY, STEPS
from yakt.ops.init.steps.first_steps import BUILD_WHEEL, Guide, Step, as_text, warnings


def saved_text(guide: Guide) -> str:
    """The file. The guide must have absolute paths, so that the commands work in any working directory."""
    heading = Step(
        f"These are the steps for the cluster {guide.layout.cluster_id} in {guide.directory}. `yakt init` keeps this "
        "file up to date, so keep your own notes elsewhere. Start servers by these steps only in a cluster that has "
        "never run: each later task prints its own steps."
    )
    risks = (Step(f"Warning: {warning}") for warning in warnings(guide.layout))
    return as_text([heading, *guide.for_cluster(), *risks]) + "\n"


def first_screen(guide: Guide) -> Iterator[Step]:
    """The next commands, and where to find the rest. This leaves room for the warnings in 24 rows."""
    layout = guide.layout
    yield Step(
        f"{guide.directory} now has the files of the cluster {layout.cluster_id}. Keep "
        f"{guide.directory / ADMIN_DIRECTORY} secret, and back it up: it has all keys."
    )
    if layout.is_local:
        yield from guide.for_nodes(layout.nodes)
        later = "how to start the brokers"
    else:
        yield Step(
            "Build YAKt's wheel in its checkout, and start all servers over ssh:",
            [BUILD_WHEEL, guide.apply(with_wheel=True)],
        )
        later = "what the hosts need, their ports"
    yield Step(
        f"{guide.directory / STEPS} has all steps: {later}, the check, a first record, Prometheus, the live page and "
        "the yearly renewal."
    )
