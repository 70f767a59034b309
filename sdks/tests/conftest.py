"""Each test here runs once with the Python SDK and once with the TypeScript SDK, unless it is `only_in` one."""

import os
from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from harness import COMMANDS, IS_FULL, Harness


def pytest_itemcollected(item: pytest.Item) -> None:
    """Is called only for the tests in this directory."""
    item.add_marker(pytest.mark.shared)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Leaves out the long tests, and the cases in which a second language would only show the same rule again."""
    left_out = [] if IS_FULL else [item for item in items if _is_twin(item) or item.get_closest_marker("long")]
    config.hook.pytest_deselected(items=left_out)
    items[:] = [item for item in items if item not in left_out]


def _is_twin(item: pytest.Item) -> bool:
    case: dict[str, object] = getattr(getattr(item, "callspec", None), "params", {})
    marks = item.iter_markers("only_in")
    return any(case["language"] != mark.args[0] and mark.kwargs.items() <= case.items() for mark in marks)


def pytest_runtest_setup(item: pytest.Item) -> None:
    if item.get_closest_marker("older") and not os.environ.get("CRANE_OLD_BIN"):
        stop = pytest.fail if os.environ.get("CRANE_REQUIRE_ALL") == "1" else pytest.skip
        stop("CRANE_OLD_BIN is not set; set it to the path that `.ci/older d09b2191` prints")


@pytest.fixture(params=list(COMMANDS))
def language(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture
def system(language: str) -> Iterator[Harness]:
    with ExitStack() as stack:
        yield Harness(language, stack)
