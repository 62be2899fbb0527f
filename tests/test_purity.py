"""A module that calls itself pure is in the import contract that enforces that, and the contract has no others."""

import re
import tomllib
from pathlib import Path, PurePath

import pytest

ROOT = Path(__file__).parents[1]
CONTRACTS = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["importlinter"]["contracts"]
[CONTRACT] = [contract for contract in CONTRACTS if "socket" in contract.get("forbidden_modules", ())]
CLAIM = re.compile(r"\bPure\b|This (module|package) is pure")
FILE_METHODS = {name for name in set(dir(Path)) - set(dir(PurePath)) if not name.startswith("_")}
HARMLESS = {"absolute", "copy", "group", "replace"}
"""The first touches no file. Dictionaries, matches and strings have methods with the other names."""


@pytest.fixture(scope="module")
def sources():
    found = {}
    for path in (ROOT / "yakt").rglob("*.py"):
        name = ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__")
        found[name] = path.read_text(encoding="utf-8")
    return found


def docstring(source):
    return source.partition('"""')[2].partition('"""')[0]


def is_enforced(name):
    is_listed = f"{name}.".startswith(tuple(f"{listed}." for listed in CONTRACT["source_modules"]))
    return is_listed and f"{name} -> *" not in CONTRACT["ignored_imports"]


def test_each_module_that_calls_itself_pure_is_in_the_contract(sources):
    claiming = [name for name, source in sources.items() if CLAIM.search(docstring(source))]
    assert "yakt.peer.hello" in claiming
    assert [name for name in claiming if not is_enforced(name)] == []


def test_each_entry_of_the_contract_calls_itself_pure(sources):
    assert [name for name in CONTRACT["source_modules"] if "pure" not in docstring(sources[name]).lower()] == []


def test_pure_modules_use_paths_only_as_names(sources):
    call = re.compile(rf"\.({'|'.join(FILE_METHODS - HARMLESS)})\(")
    with_files = [name for name, source in sources.items() if "pathlib" in source and call.search(source)]
    assert "yakt.ops.certs" in with_files
    assert [name for name in with_files if is_enforced(name)] == []
