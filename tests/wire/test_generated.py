"""Generated source can be debugged."""

import linecache
import traceback
from typing import Any

import pytest

from yakt.wire.generated import run_source


def test_a_traceback_shows_the_generated_line() -> None:
    first: dict[str, Any] = {}
    run_source("def divide():\n    return 1 / 0\n", "division", first)
    run_source("def divide():\n    return 2 / 0\n", "division", {})
    linecache.checkcache()
    with pytest.raises(ZeroDivisionError) as raised:
        first["divide"]()
    assert traceback.extract_tb(raised.tb)[-1].line == "return 1 / 0"
