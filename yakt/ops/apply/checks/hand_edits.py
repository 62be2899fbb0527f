"""The shorter retentions that a plan can miss, because somebody has copied them to a running broker's host. Pure.

Such a host already has the new value, and so may the peer whose file the plan takes for the earlier state. Only the
broker's own answer still shows the value in force.
"""

from collections.abc import Iterator

import attrs

from yakt.metadata.retention import PROPERTIES_OF, Loss, Values, values_in_file
from yakt.ops.apply.checks import providers
from yakt.ops.apply.checks.broker_values import wanted_properties
from yakt.ops.apply.checks.slips import why_slip
from yakt.ops.apply.facts import Found
from yakt.ops.apply.goal import Server
from yakt.ops.apply.plan import Plan
from yakt.ops.roll.retentions import Retentions, certain_losses


def unread_keys(found: Found) -> set[str]:
    """The defaults that a running broker's host has in a file that has changed since the broker's start."""
    installed = values_in_file(providers.resolved(found.setup))
    if found.has_unread_settings:
        return set(installed)

    read_files = {path: text for path, text in found.setup.files.items() if str(path) not in found.newer_own_files}
    read = values_in_file(providers.resolved(attrs.evolve(found.setup, files=read_files)))
    return {key for key, value in installed.items() if read[key] != value}


def intended_losses(plan: Plan, broker: Server, answer: Retentions) -> Iterator[tuple[Loss, str]]:
    """Each loss that an unread file can explain, with its new value, if a run would let the same edit through."""
    wanted = wanted_properties(plan, broker)
    after = values_in_file(wanted)
    in_directory = values_in_file(providers.resolved(plan.goal.servers[broker]))
    edited_keys = unread_keys(plan.facts.found[broker]) - answer.stored.keys()

    for loss in certain_losses(answer.effective, after):
        # A host keeps a provider's file that the directory has never had. The user has not confirmed such a value.
        if loss.key not in edited_keys or after[loss.key] != in_directory[loss.key]:
            continue
        former = {PROPERTIES_OF[loss.key][0]: answer.effective[loss.key]}
        if why_slip(loss, former, wanted) is None:
            yield loss, after[loss.key]


def overridden_values(found: Found, answer: Retentions) -> Values:
    """The values by which a running broker keeps more than the files that it has read, as with `--override`."""
    configured = {**values_in_file(providers.resolved(found.setup)), **answer.stored}
    higher_keys = {loss.key for loss in certain_losses(answer.effective, configured)}
    return {key: answer.effective[key] for key in higher_keys - unread_keys(found)}
