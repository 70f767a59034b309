"""The short form of a suite has every kind of check. CRANE_E2E_TESTS=all adds the other variants."""

import os
from typing import Any

import pytest

IS_FULL = os.environ.get("CRANE_E2E_TESTS") == "all"


def longer(*cases: Any) -> list[Any]:
    """Marks cases of `parametrize` as variants that the short form leaves out."""
    return [pytest.param(*(case if isinstance(case, tuple) else [case]), marks=pytest.mark.long) for case in cases]
