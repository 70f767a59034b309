"""Parts about what no call's arguments or result show: reads between steps, hidden changes, and foreign contexts."""

import contextlib
import importlib
import logging
import os
import random
import sqlite3
import sys
import time
import uuid
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any

from .data import apply
from .kit import current, happen, step
from .parts import Here, Part, op, pick, settle

sys.path.append(os.path.abspath("site-packages"))
agentry = importlib.import_module("agentry")


def _query() -> object:
    with contextlib.closing(sqlite3.connect(":memory:")) as database:
        return database.execute("select random()").fetchone()


_READS: list[Callable[[], object]] = [
    lambda: time.time(),
    lambda: random.random(),
    lambda: uuid.uuid4(),
    _query,
    lambda: datetime.now(),
]


@op
async def read(here: Here, part: Part) -> object:
    return bool(pick(part, _READS)())


@step()
def read_inside(tag: str, number: int) -> str:
    return str(_READS[number]())


@op
async def safe_read(here: Here, part: Part) -> object:
    match pick(part, ["step", "now", "uuid", "random", "harmless"]):
        case "step":
            return await settle(here, part, read_inside(here.tag(part), pick(part, range(len(_READS)), 10)))
        case "harmless":
            return all([time.monotonic(), time.perf_counter(), logging.makeLogRecord({}), Path(__file__).read_text()])
        case name:
            return await settle(here, part, getattr(current(), name)())


@dataclass
class _Desk:
    account: str = "DEFAULT"

    @step()
    def look_up(self, tag: str) -> None:
        self.account = happen(tag)


def _look_up(tag: str, desk: _Desk) -> None:
    desk.account = happen(tag)


_with_ignored = step(name="with_ignored", ignore=["desk"])(_look_up)
_with_ignored_path = step(name="with_ignored_path", ignore=["desk.account"])(_look_up)


@op
async def hidden_change(here: Here, part: Part) -> object:
    desk, found, account = _Desk(), list[str](), "DEFAULT"

    @step()
    def collect(tag: str) -> None:
        found.append(happen(tag))

    @step()
    def assign(tag: str) -> None:
        nonlocal account
        account = happen(tag)

    styles: list[Callable[[str], None]] = [desk.look_up, lambda tag: _with_ignored(tag, desk), collect, assign]
    pick(part, styles)(here.tag(part))
    return [desk, found, account]


@op
async def ignored_path(here: Here, part: Part) -> object:
    _with_ignored_path(here.tag(part), _Desk())


@step()
def foreign_tool(tag: str, edits: list[int], invocation: Any) -> None:
    invocation.memory["account"] = happen(tag)
    apply(invocation.memory["state"], edits, tag.split()[1])


@op
async def foreign(here: Here, part: Part) -> object:
    memory = {"state": here.state}
    return [agentry.use(foreign_tool, memory, tag=here.tag(part), edits=part["edits"]), memory.get("account")]
