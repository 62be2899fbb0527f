"""The table of one scenario: medians with their ranges, and ratios within each round."""

from collections.abc import Sequence
from statistics import median

import attrs

FASTER = ("kafka", "etcd")


@attrs.frozen
class Figure:
    name: str
    decimals: int = 0
    rivals: tuple[tuple[str, ...], ...] = ()
    """For each of these groups of systems, the table has the ratio of YAKt to the group's lowest value."""
    is_listed: bool = False
    """Whether the table has each round's value, and no median."""


Figures = dict[Figure, float]
"""What one system did in one round. A round that has failed has no figures."""


def table(title: str, rounds: dict[str, list[Figures]]) -> str:
    """`rounds` has the same number of rounds for each system."""
    lines = [title, _row("", list(rounds))]
    for figure in dict.fromkeys(figure for own in rounds.values() for figures in own for figure in figures):
        values = {system: [figures.get(figure) for figures in own] for system, own in rounds.items()}
        lines.append(_row(figure.name, [_cell(figure, own) for own in values.values()]))
        for group in figure.rivals:
            if {"yakt", *group} <= values.keys():
                ratios = map(_ratio, values["yakt"], *(values[system] for system in group))
                rival = group[0] if len(group) == 1 else f"the faster of {' and '.join(group)}"
                lines.append(_row(f"  yakt / {rival}", [_spread(list(ratios), 2)]))

    failed = [own.count({}) for own in rounds.values()]
    if any(failed):
        lines.append(_row("FAILED rounds, which are left out", [str(count) for count in failed]))
    return "\n".join(lines)


def _ratio(ours: float | None, *theirs: float | None) -> float | None:
    if ours is None or None in theirs:
        return None
    return ours / min(theirs)


def _cell(figure: Figure, values: Sequence[float | None]) -> str:
    if figure.is_listed:
        return " ".join("-" if value is None else f"{value:g}" for value in values)
    return _spread(values, figure.decimals)


def _spread(values: Sequence[float | None], decimals: int) -> str:
    known = [value for value in values if value is not None]
    if not known:
        return "-"
    return f"{median(known):.{decimals}f} ({min(known):.{decimals}f}-{max(known):.{decimals}f})"


def _row(name: str, cells: Sequence[str]) -> str:
    return f"  {name:40}" + "".join(f" {cell:>21}" for cell in cells)
