"""Draws a history as SVG: the faults of each server above, and the outages of each partition below. Pure."""

import itertools
import math
from collections.abc import Iterator
from html import escape
from typing import NamedTuple

from tests.faults.availability import outages
from tests.faults.history import PARTITIONS, TOPIC, History
from tests.faults.report import describe_peers, name_of
from tests.faults.schedule import BROKERS, CONTROLLERS, OPERATIONS

LEFT = 90
ROW = 17
LETTER = 6
WIDTH_MIN = 800
PIXELS_PER_SECOND_MIN = 2.5
COLORS = {
    "fault": "#fdc086",
    "operation": "#a6cee3",
    "active controller": "#b2df8a",
    "controller's decision": "#6a3d9a",
    "no writes": "#f4877f",
}


class Bar(NamedTuple):
    start: float
    end: float
    meaning: str
    label: str = ""


def draw(title: str, history: History) -> str:
    seconds = history.end - history.start
    scale = max(WIDTH_MIN / seconds, PIXELS_PER_SECOND_MIN)
    width = LEFT + seconds * scale + LEFT
    shapes = [_text(4, 2, title)]
    for place, (meaning, color) in enumerate(COLORS.items()):
        left = LEFT + 150 * place
        shapes += [_box(left, ROW + 4, 12, ROW - 3, color), _text(left + 16, ROW + 4, meaning)]
    top = 3 * ROW
    for name, bars in _rows(history):
        shapes += [_box(0, top - 2, width, 1, "#ddd"), _text(4, top, name)]
        lane_ends: list[float] = []  # Bars that overlap, or whose labels do, go into separate lanes.
        for bar in bars:
            left = LEFT + (bar.start - history.start) * scale
            length = max((bar.end - bar.start) * scale, 2)
            lane = next((index for index, end in enumerate(lane_ends) if end <= left + 1), len(lane_ends))
            lane_ends[lane : lane + 1] = [left + max(length, LETTER * len(bar.label))]
            shapes.append(_box(left, top + lane * ROW, length, ROW - 3, COLORS[bar.meaning]))
            if bar.label:
                shapes.append(_text(left + 3, top + lane * ROW, bar.label))
        top += ROW * max(len(lane_ends), 1)
    grid = []
    for second in range(0, math.ceil(seconds), 30):
        left = LEFT + second * scale
        grid += [_box(left, 3 * ROW, 1, top - 3 * ROW, "#ddd"), _text(left, top, f"{second} s")]
    size = f'width="{width:.0f}" height="{top + ROW}" viewBox="0 0 {width:.0f} {top + ROW}"'
    head = f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="11">'
    return "\n".join([head, _box(0, 0, width, top + ROW, "white"), *grid, *shapes, "</svg>\n"])


def _rows(history: History) -> Iterator[tuple[str, list[Bar]]]:
    metadata = history.metadata
    terms = list(itertools.pairwise([*metadata.leaders, (history.end, None)]))
    for server in (*CONTROLLERS, *BROKERS):
        bars = [
            Bar(max(start, history.start), end, "active controller")
            for (start, leader), (end, _) in terms
            if leader == server and end > history.start
        ]
        for event in history.events:
            if event.server == server:
                meaning = "operation" if event.kind in OPERATIONS else "fault"
                bars.append(Bar(event.start, event.end, meaning, f"{event.kind} {describe_peers(event)}"))
        for label, moments in {"fenced": metadata.fencings, "demoted": metadata.demotions}.items():
            bars += [Bar(at, at, "controller's decision", label) for at, broker in moments if broker == server]
        yield name_of(server), sorted(bars)
    for partition in PARTITIONS:
        yield f"{TOPIC}:{partition}", [Bar(*outage, "no writes") for outage in outages(history, partition)]


def _box(left: float, top: float, width: float, height: float, color: str) -> str:
    return f'<rect x="{left:.0f}" y="{top}" width="{width:.0f}" height="{height}" fill="{color}"/>'


def _text(left: float, top: float, text: str) -> str:
    return f'<text x="{left:.0f}" y="{top + 11}">{escape(text.strip())}</text>'
