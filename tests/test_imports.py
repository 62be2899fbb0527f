"""How the modules of the tests may depend on one another."""

import ast
import re
from pathlib import Path

TESTS = Path(__file__).parent
NAMES_A_TEST = re.compile(r"(?<!def )\btest_")
"""No other file can import a test module, and parsing them all would take seconds."""


def imported_modules(source: str) -> list[str]:
    names = []
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            names += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            names += [f"{node.module}.{alias.name}" for alias in node.names]
    return names


def test_no_module_imports_from_a_test_module() -> None:
    """What several need belongs in `tests/support/`, or in a plain module beside them."""
    found = [
        f"{path.relative_to(TESTS)}: {name}"
        for path in sorted(TESTS.rglob("*.py"))
        if NAMES_A_TEST.search(source := path.read_text())
        for name in imported_modules(source)
        if any(part.startswith("test_") for part in name.split("."))
    ]
    assert found == []
