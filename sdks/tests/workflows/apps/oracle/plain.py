"""Runs the interpreter without Crane. It answers each line of input with all that happens until the loop is idle."""

import asyncio
import itertools
import json
import sys
from pathlib import Path
from typing import Any

sys.path[0] = str(Path(__file__).parents[3])

from workflows.apps.oracle import timers  # noqa: E402
from workflows.apps.oracle.interpreter import Failure, Node, Scope, run_function  # noqa: E402

loop = asyncio.new_event_loop()
# Programs leave failed tasks behind.
loop.set_exception_handler(lambda _loop, _context: None)
messages: list[dict[str, Any]] = []
handles: "dict[str, Handle]" = {}
functions: "dict[str, asyncio.Task[None]]" = {}
ranks = itertools.count()


class Handle:
    """A call, which is a future that the oracle ends."""

    def __init__(self, place: str) -> None:
        self.place = place
        self.future: asyncio.Future[Any] = loop.create_future()
        self.rank = sys.maxsize
        self.is_shielded = False

    def end(self, outcome: dict[str, Any]) -> None:
        self.rank = next(ranks)
        if "error" in outcome:
            self.future.set_exception(Failure(outcome["error"]))
        else:
            self.future.set_result(outcome["value"])

    def result(self) -> Any:
        return self.future.result()

    def cancel(self) -> None:
        if not self.is_shielded:
            messages.append({"kind": "drop", "place": self.place})


class PlainWorld:
    """Reports what a function does."""

    def __init__(self, function: str) -> None:
        self._function = function

    def note(self, kind: str, place: str, content: object) -> None:
        messages.append({"kind": kind, "function": self._function, "place": place, "content": content})

    def timer(self, place: str, ticks: int) -> float:
        messages.append({"kind": "timer", "place": place, "ticks": ticks})
        timers.label.set(place)
        return timers.FAR_SECONDS

    async def call(self, node: Node, scope: Scope) -> Any:
        handle = self.start(node, scope)
        try:
            return await handle.future
        except asyncio.CancelledError:
            handle.cancel()
            raise

    def start(self, node: Node, scope: Scope) -> Handle:
        handle = handles[scope.place(node)] = Handle(scope.place(node))
        messages.append({"kind": "call", "place": handle.place, "node": node, "cleans_up": scope.cleans_up})
        return handle

    async def first(self, handles: list[Handle]) -> Handle:
        await asyncio.wait([handle.future for handle in handles], return_when=asyncio.FIRST_COMPLETED)
        return min(handles, key=lambda handle: handle.rank)

    def shield(self, handle: Handle) -> Handle:
        """No program uses a handle beside its shield."""
        handle.is_shielded = True
        return handle


async def enter(place: str, node: Node) -> None:
    world = PlainWorld(place)
    world.note("end", place, await run_function(world, place, node))


def run_until_idle() -> None:
    while True:
        loop.stop()
        loop.run_forever()
        if not vars(loop)["_ready"]:
            return


def reset() -> None:
    # A cancelled task may wait again, in `finally`.
    while tasks := asyncio.all_tasks(loop):
        for task in tasks:
            task.cancel()
        run_until_idle()
    handles.clear()
    functions.clear()
    messages.clear()


def obey(command: dict[str, Any]) -> None:
    match command["do"]:
        case "enter":
            functions[command["place"]] = loop.create_task(enter(command["place"], command["node"]))
        case "end":
            handles[command["place"]].end(command["outcome"])
        case "fire":
            timers.fire(loop, command["place"])
        case "cancel":
            functions[command["function"]].cancel()
        case _:
            reset()


for line in sys.stdin:
    obey(json.loads(line))
    run_until_idle()
    print(json.dumps({"messages": messages, "timers": [place for place, _ in timers.pending(loop)]}), flush=True)
    messages.clear()
