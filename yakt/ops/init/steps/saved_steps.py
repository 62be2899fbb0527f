"""`STEPS.txt`, which keeps the steps of a new cluster, and the one screen that a terminal gets instead. Pure."""

from collections.abc import Iterator

import attrs

from yakt.ops.directory.paths import ADMIN_DIRECTORY, STEPS
from yakt.ops.init.steps.first_steps import BUILD_WHEEL, Guide, Step, as_text, warnings


def saved_text(guide: Guide) -> str:
    """The file. The guide must have absolute paths, so that the commands work in any working directory."""
    heading = Step(
        f"These are the steps for the cluster {guide.layout.cluster_id} in {guide.directory}. `yakt init` keeps this "
        "file up to date, so keep your own notes elsewhere."
    )
    risks = (Step(f"Warning: {warning}") for warning in warnings(guide.layout))
    return as_text([heading, *risks, *map(_for_later_readers, guide.for_cluster())]) + "\n"


def _for_later_readers(step: Step) -> Step:
    """A node that was added later could bootstrap another cluster if it were started by the first day's steps."""
    if step.text.startswith(("Start ", "Format and start")):
        caution = (
            "Take this step only if the cluster has never run. A later `yakt init` prints the steps for a new server."
        )
        return step._replace(text=f"{step.text} {caution}")
    return step._replace(commands=[*step.items, *step.commands], items=())


def first_screen(guide: Guide) -> Iterator[Step]:
    """The next commands, and where to find the rest. This leaves room for the warnings in 24 rows."""
    layout = guide.layout
    steps = guide.directory / STEPS
    yield Step(
        f"{guide.directory} now has the files of the cluster {layout.cluster_id}. Keep "
        f"{guide.directory / ADMIN_DIRECTORY} secret, and back it up: it has all keys."
    )
    if layout.is_local:
        yield from guide.for_nodes(layout.nodes)
    else:
        # Whoever has not typed `tools/yakt` may have to change into the checkout first.
        from_checkout = guide if guide.program == "tools/yakt" else attrs.evolve(guide, directory=layout.directory)
        yield Step(
            f"Give the hosts the software and the open ports that {steps} lists. Then run this in YAKt's checkout, to "
            "start all servers over ssh:",
            [BUILD_WHEEL, from_checkout.apply(with_wheel=True)],
        )
    brokers = "the brokers, " if layout.is_local else ""
    yield Step(
        f"{steps} goes on with {brokers}the check, a first record, Prometheus, the live page, the yearly renewal, and "
        "a setting that can lose records."
    )
