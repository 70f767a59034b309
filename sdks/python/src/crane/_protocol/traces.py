"""What a failed attempt leaves for people: its traceback, and the last lines of its `ctx.logger`."""

import logging
from collections import deque
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any

from .._support.redaction import hidden

_MOST_LINES = 50
_LINE_BYTES = 2 * 1024
_LOG_BYTES = 6 * 1024
_TRACE_BYTES = 16 * 1024
_FORMAT = logging.Formatter("%(levelname)s %(message)s")


def new_lines() -> deque[str]:
    """Room for the lines of one attempt."""
    return deque(maxlen=_MOST_LINES)


class Keeper(logging.Logger):
    """Stands before a logger, and keeps its lines from INFO up, also those that the program's logging leaves out."""

    def __init__(self, name: str, lines: deque[str]) -> None:
        super().__init__(name)
        self.parent = self._behind = logging.getLogger(name)
        self._lines = lines

    def isEnabledFor(self, level: int) -> bool:
        return level >= logging.INFO or self._behind.isEnabledFor(level)

    def handle(self, record: logging.LogRecord) -> None:
        # The handlers report a message that cannot be formatted.
        with suppress(Exception):
            line = hidden(_FORMAT.format(logging.makeLogRecord(vars(record))))
            self._lines.append(line.encode(errors="replace")[:_LINE_BYTES].decode(errors="ignore"))
        if self._behind.isEnabledFor(record.levelno):
            self._behind.handle(record)


def trace(task: Mapping[str, Any], traceback: str, lines: Iterable[str] | None) -> dict[str, Any]:
    """The members `traceback` and `log` of an error, if the node takes them. The end of each counts most."""
    if "details" not in task.get("accepts", ()):
        return {}
    log: list[str] = []
    used = 0
    for line in reversed(list(lines or ())):
        if used + len(line.encode()) > _LOG_BYTES:
            break
        used += len(line.encode())
        log.insert(0, line)
    tail = traceback.encode(errors="replace")[used - _TRACE_BYTES :].decode(errors="ignore")
    return {name: value for name, value in (("traceback", tail), ("log", log)) if value}
