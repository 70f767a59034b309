"""Runs coroutines that never suspend, so that code for blocking and for async callers is written once."""

from collections.abc import AsyncGenerator, Awaitable, Generator
from typing import TypeVar

T = TypeVar("T")


def finish(operation: Awaitable[T]) -> T:
    """Runs a coroutine that uses only blocking channels."""
    try:
        next(operation.__await__())
    except StopIteration as end:
        return end.value
    raise AssertionError("a blocking channel never suspends")


def iterate(items: AsyncGenerator[T, None]) -> Generator[T, None, None]:
    """Yields the items of a generator that uses only blocking channels."""
    try:
        while True:
            yield finish(anext(items))
    except StopAsyncIteration:
        return
    finally:
        finish(items.aclose())
