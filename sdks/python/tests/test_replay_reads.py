"""What a workflow reads between its steps gives a warning. sdks/tests/libraries has the libraries for databases."""

import logging
import os
import random
import secrets
import sqlite3
import subprocess
import sys
import time
import uuid
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass, field
from datetime import date, datetime, timezone
from pathlib import Path
from typing import Any

import pytest
from pydantic import BaseModel, Field
from replays import Way, pause

import crane

pytestmark = [pytest.mark.interpreter, pytest.mark.filterwarnings("ignore::crane.ReplayWarning")]
once = pytest.mark.parametrize("way", ["undisturbed"], indirect=True)
IS_WATCHED = sys.version_info >= (3, 12)


class Order(BaseModel):
    id: uuid.UUID = Field(default_factory=uuid.uuid4)

    def left(self) -> float:
        return 2e9 - time.time()


@dataclass
class Note:
    at: datetime = field(default_factory=datetime.now)


@crane.step
def load() -> Order:
    return Order()


def due(now: datetime | None = None) -> datetime:
    return now or datetime.now()


HANDLERS = {"due": due}
READS: list[tuple[Callable[[], object], str]] = [
    (lambda: datetime.now(timezone.utc), "ctx.now()"),
    (lambda: date.today(), "ctx.now()"),
    (lambda: time.time(), "time.monotonic()"),
    (lambda: time.gmtime(), "ctx.now()"),
    (lambda: time.strftime("%A"), "ctx.now()"),
    (lambda: Note(), "ctx.now()"),
    (lambda: uuid.uuid4(), "ctx.uuid()"),
    (lambda: Order(), "ctx.uuid()"),
    (lambda: random.random(), "ctx.random()"),
    (lambda: random.choice("ab"), "ctx.random()"),
    (lambda: random.randint(*(1, 6)), "ctx.random()"),
    (lambda: random.Random(), "ctx.random()"),
    (lambda: secrets.token_hex(), "in a step"),
    (lambda: secrets.choice("ab"), "in a step"),
    (lambda: os.urandom(4), "in a step"),
]


def check_warned(way: Way, read: Callable[[], object], line: int, advice: str) -> None:
    def program(ctx: crane.sync.Flow) -> None:
        read()
        ctx.approve("Pay?")

    way.server.question(handle := way.start(program))
    early = handle.get().warnings or []
    handle.cancel()
    assert [one.kind for one in early] == ["unrecorded_read"] * IS_WATCHED
    assert all(f"{__file__}:{line}," in one.message and advice in one.message for one in early)


@once
@pytest.mark.parametrize(("read", "advice"), READS)
def test_warns_before_the_approval_with_line_and_replacement(way: Way, read: Callable[[], object], advice: str):
    # A use outside of workflows does not hide the line.
    read()
    check_warned(way, read, read.__code__.co_firstlineno, advice)


@once
def test_sees_helpers_and_methods_of_results(way: Way):
    check_warned(way, lambda: HANDLERS["due"](), due.__code__.co_firstlineno + 1, "ctx.now()")
    check_warned(way, lambda: load().left(), Order.left.__code__.co_firstlineno + 1, "ctx.now()")


@once
def test_sees_query_on_open_connection(way: Way):
    with closing(sqlite3.connect(":memory:", check_same_thread=False)) as db:
        for read in (lambda: db.execute("select 1"), lambda: db.cursor().execute("select 1")):
            check_warned(way, read, read.__code__.co_firstlineno, "@crane.step")


def test_right_program_has_no_warning(way: Way):
    log = logging.Logger("stamped")
    log.addFilter(lambda _: time.time() < 0)

    def program(ctx: crane.sync.Flow):
        crane.step(lambda: len([read() for read, _ in READS]), name="read_all")()
        Order(id=ctx.uuid())
        log.error("%s", [due(ctx.now()), time.monotonic(), time.perf_counter(), Path(__file__).read_text()])
        log.error("%s", [time.strftime("%A", time.gmtime(0)), uuid.uuid5(uuid.NAMESPACE_URL, "a")])
        random.Random(ctx.random()).choice("ab")
        pause()

    way.check(program, None)


@once
def test_loop_warns_once_and_keeps_its_values(way: Way):
    def program(_: Any):
        return len({uuid.uuid4() for _ in range(50)})

    seen = way.run(program)
    assert (seen.result, [one.count for one in seen.run.warnings or ()]) == (50, [1] * IS_WATCHED)


BESIDE_OTHER_TOOLS = """
import sys, threading, time, crane
worker, calls, traced = crane.Worker(), [], set()

@worker.workflow
def flow() -> None:
    time.time()

def kinds():
    with crane.testing.server(worker):
        (run := flow.start()).result()
        return [one.kind for one in run.get().warnings or ()]

if tools := getattr(sys, "monitoring", None):
    for id in (0, 1, 4):
        tools.use_tool_id(id, "other")
        tools.register_callback(id, tools.events.CALL, lambda *_: calls.append(1))
        tools.set_local_events(id, flow.function.__code__, tools.events.CALL)
    threading.settrace(lambda frame, *_: traced.add(frame.f_code.co_name))
    assert kinds() == kinds() == ["unrecorded_read"] and len(calls) == 6 and "flow" in traced
    tools.use_tool_id(3, "other")
assert kinds() == []
"""


def test_lives_beside_debuggers_and_gives_its_id_back():
    subprocess.run([sys.executable, "-c", BESIDE_OTHER_TOOLS], check=True)
