"""Each test here runs once with the Python SDK and once with the TypeScript SDK, unless it is `only_in` one."""

import os
from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from harness import COMMANDS, Harness


def pytest_runtest_setup(item: pytest.Item) -> None:
    if item.get_closest_marker("older") and not os.environ.get("CRANE_OLD_BIN"):
        pytest.fail("CRANE_OLD_BIN is not set; set it to the path that `.ci/older d09b2191` prints")


@pytest.fixture(params=list(COMMANDS))
def language(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture
def system(language: str) -> Iterator[Harness]:
    with ExitStack() as stack:
        yield Harness(language, stack)
