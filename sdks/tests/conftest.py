"""Each test here runs once with the Python SDK and once with the TypeScript SDK, unless it is `only_in` one."""

from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from harness import COMMANDS, IS_FULL, Harness


def pytest_itemcollected(item: pytest.Item) -> None:
    """Is called only for the tests in this directory."""
    item.add_marker(pytest.mark.shared)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Leaves out the cases in which a second language would only show the same rule of the server again."""
    twins = [] if IS_FULL else [item for item in items if _is_twin(item)]
    config.hook.pytest_deselected(items=twins)
    items[:] = [item for item in items if item not in twins]


def _is_twin(item: pytest.Item) -> bool:
    case: dict[str, object] = getattr(getattr(item, "callspec", None), "params", {})
    marks = item.iter_markers("only_in")
    return any(case["language"] != mark.args[0] and mark.kwargs.items() <= case.items() for mark in marks)


@pytest.fixture(params=list(COMMANDS))
def language(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture
def system(language: str) -> Iterator[Harness]:
    with ExitStack() as stack:
        yield Harness(language, stack)
