"""Tells whom it concerns that the calling code waits for a run, in a stream or in a request with `wait`."""

import re
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext

_WAIT = re.compile(r"[?&]wait=")


class _Observer:
    def __init__(self) -> None:
        self.around_wait: Callable[[], AbstractContextManager[None]] = nullcontext


observer = _Observer()
"""A higher layer replaces its member."""


def around_request(path: str) -> AbstractContextManager[None]:
    """Surrounds a request, which may be such a wait."""
    return observer.around_wait() if _WAIT.search(path) else nullcontext()
