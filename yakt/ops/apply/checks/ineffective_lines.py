"""The lines about retention in the brokers' files that do not do what they say. These are only warnings. Pure."""

import difflib
import re
from collections.abc import Iterator

from yakt.metadata import retention
from yakt.metadata.broker_keys import DYNAMIC_KEYS, STATIC_KEYS
from yakt.metadata.retention import KEY_OF, PROPERTIES_OF, RULES
from yakt.ops.apply.checks.broker_values import (
    deciding_property,
    has_records,
    losses_by_file,
    name_of,
    stored_values,
    wanted_properties,
)
from yakt.ops.apply.checks.harm import Harm
from yakt.ops.apply.goal import Server
from yakt.ops.apply.plan import Plan
from yakt.ops.directory import broker_files
from yakt.ops.directory.installation import BROKER
from yakt.quoting import shell_words

_OTHER_UNIT = re.compile(r"(log|offsets)\.retention(\.(ms|seconds|hours|days|weeks|months|years))?")
_LEAST_SIMILARITY = 0.85


def warnings(plan: Plan) -> Iterator[Harm]:
    """The lines that are misspelt or overridden, where the difference matters."""
    for broker in plan.brokers:
        yield from _misspelt_lines(plan, broker)
        yield from _overridden_by_lines(plan, broker)
        yield from _overridden_by_defaults(plan, broker)
        if broker in plan.switches and has_records(plan, broker):
            yield from _hidden_losses(plan, broker)


# --- within a file


def _misspelt_lines(plan: Plan, broker: Server) -> Iterator[Harm]:
    for name in plan.goal.servers[broker].properties:
        if name not in STATIC_KEYS and name not in DYNAMIC_KEYS and (meant := _meant_property(name)):
            visible = name.encode("unicode_escape").decode()
            yield Harm(broker, f"Kafka ignores {visible} in a broker's file: use {meant}, in that property's unit")


def _meant_property(name: str) -> str | None:
    """A name that resembles no retention may be a plug-in's, or a part of a password."""
    if name in PROPERTIES_OF:
        return PROPERTIES_OF[name][0]
    plain = name.lower().replace("_", ".").replace("-", ".")
    if plain not in KEY_OF and (found := _OTHER_UNIT.fullmatch(plain)):
        return retention.RETENTION_MS.key if found[1] == "log" else retention.OFFSETS_RETENTION.key
    return next(iter(difflib.get_close_matches(plain, KEY_OF, 1, _LEAST_SIMILARITY)), None)


def _overridden_by_lines(plan: Plan, broker: Server) -> Iterator[Harm]:
    wanted = wanted_properties(plan, broker)
    in_file = retention.values_in_file(wanted)
    lines = broker_files.lines_in(plan.goal.servers[broker].files.get(BROKER.settings, ""))

    for name, value in dict.fromkeys([*lines, *wanted.items()]):
        if (key := KEY_OF.get(name)) is None:
            continue
        alone = retention.values_in_file({name: value})
        winner = deciding_property(key, wanted)
        other = "a later line with that name" if winner == name else winner
        for loss in retention.losses_of_defaults({key: alone[key]}, {key: in_file[key]}):
            if loss.is_certain:
                text = f"a line with {name} has no effect, because {other} sets {loss.change}"
                yield Harm(broker, f"{text}: delete the line that you do not want")


# --- stored defaults that override a file


def _overridden_by_defaults(plan: Plan, broker: Server) -> Iterator[Harm]:
    """The advice raises the stored default. Deleting it would let every file count, also one that keeps less."""
    wanted = wanted_properties(plan, broker)
    in_file = retention.values_in_file(wanted)
    own = {} if plan.facts.stored is None else plan.facts.stored.of_broker.get(broker.id, {})

    for loss in retention.losses_of_defaults(in_file, in_file | stored_values(plan, broker)):
        name = deciding_property(loss.key, wanted)
        if name is None or not loss.is_certain:
            continue
        stored_name = PROPERTIES_OF[loss.key][0]
        entity = f"broker/{broker.id}" if stored_name in own else "broker/"
        text = f"{name} has no effect, because the stored default of {entity} sets {loss.change}"
        if loss.key in RULES:
            command = shell_words(["yakt", "config", "set", entity, f"{stored_name}={in_file[loss.key]}"])
            text += f". To keep more, run `{command}`"
        yield Harm(broker, text)


def _hidden_losses(plan: Plan, broker: Server) -> Iterator[Harm]:
    """A starting broker schedules its first deletion before it has applied the stored defaults."""
    wanted = wanted_properties(plan, broker)
    stored = stored_values(plan, broker)
    for loss, _ in losses_by_file(plan, broker, {}):
        if loss.key in stored and loss.is_certain:
            yield Harm(
                broker,
                f"{name_of(loss, wanted)}: {loss.change}, but a stored default overrides that. The file's value "
                "counts if that default is deleted, and can count while the broker starts",
            )
