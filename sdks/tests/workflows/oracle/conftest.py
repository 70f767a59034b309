"""The tests of one process share a plain interpreter for each language."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from functools import cache

import pytest

from workflows.oracle.plain import Plain


@pytest.fixture(scope="session")
def plains() -> Iterator[Callable[[str], Plain]]:
    with ExitStack() as stack:

        @cache
        def plain(language: str) -> Plain:
            return stack.enter_context(closing(Plain(language)))

        yield plain


@pytest.fixture
def plain(plains: Callable[[str], Plain], language: str) -> Plain:
    return plains(language)
