"""Names the program for all suites, and chooses the cases of the short form."""

import os
import sys
from collections import defaultdict
from pathlib import Path
from typing import Any

import kit
import pytest

import crane


def pytest_configure(config: pytest.Config) -> None:
    os.environ["CRANE_BIN"] = kit.program()
    for wait in (crane.testing.Server.question, crane.testing.Server.skip, crane.testing.Server.outcome):
        wait.__kwdefaults__ = {"timeout": kit.PATIENCE}
    os.environ["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if os.environ.get("CRANE_SDK_TESTS") != "all":
        left_out = {item for item in items if _is_long(item)} | _of_other_language(items)
        config.hook.pytest_deselected(items=[item for item in items if item in left_out])
        items[:] = [item for item in items if item not in left_out]


def _case_of(item: pytest.Item) -> dict[str, Any]:
    return getattr(getattr(item, "callspec", None), "params", {})


def _of_other_language(items: list[pytest.Item]) -> set[pytest.Item]:
    """Deals the cases of each `alternating` test to the two languages. A test with a single case stays with both."""
    cases: defaultdict[tuple[str, str], list[pytest.Item]] = defaultdict(list)
    for item in items:
        is_dealt = item.get_closest_marker("alternating") and not item.get_closest_marker("only_in")
        if is_dealt and "language" in _case_of(item):
            cases[item.nodeid.partition("[")[0], _case_of(item)["language"]].append(item)
    left_out: set[pytest.Item] = set()
    for (test, language), own in cases.items():
        other = cases.get((test, "typescript" if language == "python" else "python"), [])
        if len(own) == len(other) > 1:
            # With the parity of its bits, a language meets both values of each parameter that has two.
            left_out |= {item for number, item in enumerate(own) if number.bit_count() % 2 == (language == "python")}
    return left_out


def _is_long(item: pytest.Item) -> bool:
    """Whether it is slow, or a variant that would only show the same rule again."""
    case = _case_of(item)
    languages = [mark.args[0] for mark in item.iter_markers("only_in") if mark.kwargs.items() <= case.items()]
    chosen = [pair for mark in item.iter_markers("short_with") for pair in mark.kwargs.items()]
    return (
        item.get_closest_marker("long") is not None
        or any(case["language"] != language for language in languages)
        or any(case[name] not in values for name, values in chosen)
    )
