"""The build backend: flit's, except that the wheel also gets the manual, because messages refer to its pages.

flit puts only the package's directory into a wheel. So the wheel is built from a copy that has `docs/` in the package.
"""

from __future__ import annotations

import contextlib
import shutil
import tempfile
from pathlib import Path
from typing import Any

from flit_core import buildapi

build_editable = buildapi.build_editable
build_sdist = buildapi.build_sdist
# With these, pip can refuse a Python that is too old before it builds anything.
prepare_metadata_for_build_editable = buildapi.prepare_metadata_for_build_editable
prepare_metadata_for_build_wheel = buildapi.prepare_metadata_for_build_wheel


def build_wheel(
    wheel_directory: str, config_settings: dict[str, Any] | None = None, metadata_directory: str | None = None
) -> str:
    """Build a wheel of the project in the working directory, and return its file name (PEP 517)."""
    target = Path(wheel_directory).absolute()
    with tempfile.TemporaryDirectory() as copy:
        for name in ("pyproject.toml", "README.md", "LICENSE"):
            shutil.copy2(name, copy)
        shutil.copytree("yakt", Path(copy, "yakt"), ignore=shutil.ignore_patterns("__pycache__"))
        shutil.copytree("docs", Path(copy, "yakt", "docs"))

        with contextlib.chdir(copy):
            return buildapi.build_wheel(str(target), config_settings, metadata_directory)
