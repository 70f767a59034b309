"""Each test in this directory runs once with the Python SDK and once with the TypeScript SDK."""

from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from harness import COMMANDS, Harness


@pytest.fixture(params=list(COMMANDS))
def language(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture
def system(language: str) -> Iterator[Harness]:
    with ExitStack() as stack:
        yield Harness(language, stack)
