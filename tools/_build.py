"""The build backend: flit's, except that the wheel also gets the manual, because messages refer to its pages.

flit puts only the package's directory into a wheel. So the wheel is built from a copy that has `docs/` in the package,
together with the other files that an operator needs: the README, the changelog, the alerts and the dashboard.

The pages then lie elsewhere than in a checkout, so their links are rewritten. A link to a file that the wheel does not
have, such as a guide to the tests, becomes text that names the file.
"""

from __future__ import annotations

import contextlib
import posixpath
import re
import shutil
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from flit_core import buildapi

build_editable = buildapi.build_editable
build_sdist = buildapi.build_sdist
# With these, pip can refuse a Python that is too old before it builds anything.
prepare_metadata_for_build_editable = buildapi.prepare_metadata_for_build_editable
prepare_metadata_for_build_wheel = buildapi.prepare_metadata_for_build_wheel

BESIDE_THE_MANUAL = (
    "CHANGELOG.md",
    "LICENSE",
    "tools/alerts.yml",
    "tools/compose/compose.yaml",
    "tools/grafana.json",
    "tools/chart/values.yaml",
    "tools/chart/values-production.yaml",
)
"""These keep their paths below the manual's directory. The sdist and the Containerfile must have them too."""
_RELATIVE_LINK = re.compile(r"\[(?P<text>[^\[\]]*)\]\((?P<path>[^\s():#]+)(?P<anchor>#[^\s()]*)?\)")


def build_wheel(
    wheel_directory: str, config_settings: dict[str, Any] | None = None, metadata_directory: str | None = None
) -> str:
    """Build a wheel of the project in the working directory, and return its file name (PEP 517)."""
    target = Path(wheel_directory).absolute()
    with tempfile.TemporaryDirectory() as copy:
        for name in ("pyproject.toml", "README.md", "LICENSE"):
            shutil.copy2(name, copy)
        places = _places_in_wheel()
        for source, place in places.items():
            _copy_file(source, Path(copy, place), places)

        with contextlib.chdir(copy):
            return buildapi.build_wheel(str(target), config_settings, metadata_directory)


def _places_in_wheel() -> dict[str, str]:
    """The path in the wheel of each file that it gets, by the file's path in the checkout."""
    places = {source: source for source in _files_below("yakt")}
    places |= {source: f"yakt/{source}" for source in _files_below("docs")}
    # A node needs none of these, so a build from a part of the checkout works without them.
    places |= {source: f"yakt/docs/{source}" for source in BESIDE_THE_MANUAL if Path(source).exists()}
    # The manual's index has the same name, and so does the guide to the code.
    places["README.md"] = "yakt/docs/project/README.md"
    return places


def _files_below(directory: str) -> list[str]:
    # A dangling symbolic link counts as a file, so that copying it fails, and the wheel does not silently lack it.
    files = (path for path in Path(directory).rglob("*") if not path.is_dir())
    return [file.as_posix() for file in files if "__pycache__" not in file.parts]


def _copy_file(source: str, destination: Path, places: Mapping[str, str]) -> None:
    destination.parent.mkdir(parents=True, exist_ok=True)
    if source.endswith(".md"):
        text = Path(source).read_text(encoding="utf-8")
        text = _RELATIVE_LINK.sub(lambda link: _link_in_wheel(link, source, places), text)
        destination.write_text(text, encoding="utf-8")
    else:
        shutil.copy2(source, destination)


def _link_in_wheel(link: re.Match[str], page: str, places: Mapping[str, str]) -> str:
    """What takes the place of a link of `page`, which is a path in the checkout."""
    target = posixpath.normpath(posixpath.join(posixpath.dirname(page), link["path"]))
    if target not in places:
        return f"{link['text']} (`{target}` in YAKt's repository)"
    path = posixpath.relpath(places[target], posixpath.dirname(places[page]))
    return f"[{link['text']}]({path}{link['anchor'] or ''})"
