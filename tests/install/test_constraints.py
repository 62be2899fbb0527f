"""yakt/constraints.txt fits pyproject.toml. If a test fails, run tools/refresh-constraints."""

import re
import tomllib
from importlib import metadata

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from tests.install.packages import ROOT

PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())
LINES = [line.partition("#")[0].strip() for line in (ROOT / "yakt/constraints.txt").read_text().splitlines()]
DECLARED = [
    *PROJECT["build-system"]["requires"],
    *PROJECT["project"]["dependencies"],
    *(line for extra in PROJECT["project"]["optional-dependencies"].values() for line in extra),
]


def applying(lines, **environment):
    requirements = map(Requirement, filter(None, lines))
    return [one for one in requirements if one.marker is None or one.marker.evaluate({"extra": "", **environment})]


def pins(**environment):
    return {
        canonicalize_name(one.name): str(one.specifier).removeprefix("==") for one in applying(LINES, **environment)
    }


def uncovered(lines, **environment):
    pinned = pins(**environment)
    versions = {str(one): (one, pinned.get(canonicalize_name(one.name))) for one in applying(lines, **environment)}
    return [text for text, (one, version) in versions.items() if version is None or version not in one.specifier]


def test_each_line_is_an_exact_version_without_a_url():
    assert [line for line in LINES if not re.fullmatch(r"([a-z0-9-]+==[\w.]+( ; [^/]+)?)?", line)] == []
    assert "://" not in (ROOT / "yakt/constraints.txt").read_text()


@pytest.mark.parametrize("machine", ["x86_64", "aarch64"])
@pytest.mark.parametrize("python", ["3.11", "3.12", "3.13", "3.14", "3.15"])
def test_each_requirement_has_a_pin_within_its_range(python, machine):
    assert uncovered(DECLARED, python_version=python, python_full_version=f"{python}.0", platform_machine=machine) == []


def test_the_dependencies_of_the_pinned_packages_are_pinned_too():
    pinned = pins()
    installed = [one for one in metadata.distributions() if pinned.get(canonicalize_name(one.name)) == one.version]
    assert installed, "this environment has none of the pinned versions"
    assert uncovered([line for package in installed for line in package.requires or ()]) == []
