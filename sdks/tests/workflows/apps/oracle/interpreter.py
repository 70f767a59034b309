"""Carries out a program with asyncio's own constructs. Whatever would need Crane goes to a `World`."""

import asyncio
import itertools
import re
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass, replace
from typing import Any, Protocol

Node = dict[str, Any]
Body = list[Node]
Task = asyncio.Task[Any]

# `timeout` and `TaskGroup` need Python 3.11.
_newer: Any = asyncio
# The loop keeps only weak references to tasks.
_tasks: set[Task] = set()


class World(Protocol):
    """One attempt of a function. Without `async`, the coroutines block, and never suspend."""

    def note(self, kind: str, place: str, content: object) -> None: ...

    def timer(self, place: str, ticks: int) -> float:
        """Returns the seconds for the timer of the language that is set next."""
        ...

    async def call(self, node: Node, scope: "Scope") -> Any: ...

    def start(self, node: Node, scope: "Scope") -> Any:
        """`ctx.start`, whose handle has `result` and `cancel`."""

    async def first(self, handles: list[Any]) -> Any:
        """`ctx.first`."""

    def shield(self, handle: Any) -> Any:
        """`ctx.shield`."""


class Failure(Exception):
    """An error of a program. Its text survives any wrapping on the way from a step or from another run."""

    def __init__(self, text: str) -> None:
        super().__init__(f"[[{text}]]")


@dataclass(frozen=True)
class Scope:
    """Where a node runs."""

    world: World
    has_ended: asyncio.Event
    turns: str
    item: str = ""
    """An argument of calls that may be anything, as long as a replay repeats it."""
    cleans_up: bool = False

    def place(self, node: Node) -> str:
        return f"{node['id']}{self.turns}"

    def turn(self, number: int) -> "Scope":
        return replace(self, turns=f"{self.turns}.{number}")

    def note(self, kind: str, node: Node, content: object) -> None:
        # Crane unwinds the tasks that a function leaves behind, and plain code leaves them waiting.
        if not self.has_ended.is_set():
            self.world.note(kind, self.place(node), content)


async def run_function(world: World, place: str, node: Node) -> dict[str, Any]:
    """Runs the function of a program, a workflow or a started run, and returns its outcome."""
    scope = Scope(world, asyncio.Event(), place.removeprefix(str(node["id"])))
    try:
        if "ticks" in node:
            await world.call({"op": "sleep", "id": f"{node['id']}.begin", "ticks": node["ticks"]}, scope)
        return {"value": await run(node["body"], scope)}
    except (Exception, asyncio.CancelledError) as error:
        return {"error": describe(error)}
    finally:
        scope.has_ended.set()


def describe(error: BaseException) -> str:
    """A text that is the same with and without Crane."""
    if members := getattr(error, "exceptions", None):
        return " and ".join(sorted(map(describe, members)))
    if own := re.search(r"\[\[(.*?)\]\]", str(error)):
        return own[1]
    if isinstance(error, asyncio.CancelledError):
        return "cancelled"
    if getattr(error, "kind", "") == "timeout":
        return "out of time"
    name = type(error).__name__
    return {"TimeoutError": "timeout", "OutcomeUnknown": "unknown outcome"}.get(name, f"{name}: {error}")


async def run(body: Body, scope: Scope) -> Any:
    """The value of a single node, or else the list of all values."""
    values = [await noted(node, scope, CONSTRUCTS.get(node["op"], scope.world.call)) for node in body]
    return values[0] if len(values) == 1 else values


async def noted(node: Node, scope: Scope, perform: Callable[[Node, Scope], Awaitable[Any]]) -> Any:
    try:
        value = await perform(node, scope)
    except (Exception, asyncio.CancelledError) as error:
        scope.note("outcome", node, {"error": describe(error)})
        raise
    scope.note("outcome", node, {"value": value})
    return value


def task_of(coroutine: Coroutine[Any, Any, Any]) -> Task:
    _tasks.add(task := asyncio.create_task(coroutine))
    task.add_done_callback(_tasks.discard)
    return task


def tasks_of(node: Node, scope: Scope) -> list[Task]:
    return [task_of(run(branch, scope)) for branch in node["branches"]]


def ending(task: Task) -> Any:
    """The value of a task that is done, or the text of its error."""
    return "cancelled" if task.cancelled() else describe(error) if (error := task.exception()) else task.result()


# Constructs of any function.


async def loop(node: Node, scope: Scope) -> Any:
    return [await run(node["body"], scope.turn(turn)) for turn in range(node["turns"])]


async def retry(node: Node, scope: Scope) -> Any:
    *tries, last = (scope if node.get("equal") else scope.turn(turn) for turn in range(node["turns"]))
    for one in tries:
        try:
            return await run(node["body"], one)
        except Exception:
            pass
    return await run(node["body"], last)


async def attempt(node: Node, scope: Scope) -> Any:
    try:
        return await run(node["body"], scope)
    except Exception as error:
        return [describe(error), await run(node["handler"], scope)]
    except asyncio.CancelledError:
        if not node["everything"]:
            raise
        return ["cancelled", await run(node["handler"], replace(scope, cleans_up=True))]


async def always(node: Node, scope: Scope) -> Any:
    try:
        return await run(node["body"], scope)
    finally:
        await run(node["cleanup"], replace(scope, cleans_up=True))


async def throw(node: Node, scope: Scope) -> Any:
    raise Failure(node["error"])


# Constructs of asyncio.


async def gather(node: Node, scope: Scope) -> Any:
    return await asyncio.gather(*tasks_of(node, scope))


async def gather_with_exceptions(node: Node, scope: Scope) -> Any:
    await asyncio.gather(*(tasks := tasks_of(node, scope)), return_exceptions=True)
    return list(map(ending, tasks))


async def task_group(node: Node, scope: Scope) -> Any:
    async with _newer.TaskGroup() as group:
        tasks = [group.create_task(run(branch, scope)) for branch in node["branches"]]
    return list(map(ending, tasks))


async def as_completed(node: Node, scope: Scope) -> Any:
    """The coroutines may start in any order. Each takes the next branch, as if from a pool, and tells its calls."""
    branches = iter(node["branches"])

    async def job(item: int) -> Any:
        return await run(next(branches), replace(scope, item=f"{scope.item}/{item}"))

    return [await one for one in asyncio.as_completed([job(item) for item in range(len(node["branches"]))])]


async def as_completed_of_tasks(node: Node, scope: Scope) -> Any:
    return [await one for one in asyncio.as_completed(tasks_of(node, scope))]


async def first_done(tasks: list[Task]) -> int:
    await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    return next(index for index, task in enumerate(tasks) if task.done())


async def wait_for_first(node: Node, scope: Scope) -> Any:
    winner = await first_done(tasks := tasks_of(node, scope))
    return [winner, tasks[winner].result()]


async def wait_and_cancel(node: Node, scope: Scope, awaits_rest: bool = False) -> Any:
    tasks = tasks_of(node, scope)
    try:
        winner = await first_done(tasks)
    finally:
        for task in tasks:
            task.cancel()
    if awaits_rest:
        await asyncio.wait(tasks)
    return [winner, tasks[winner].result()]


async def wait_and_iterate(node: Node, scope: Scope) -> Any:
    tasks = tasks_of(node, scope)
    _, pending = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    scope.turn(0).note("order", node, [tasks.index(task) for task in pending])
    done, _ = await asyncio.wait(tasks)
    scope.turn(1).note("order", node, [tasks.index(task) for task in done])
    return list(map(ending, tasks))


async def wait_in_loop(node: Node, scope: Scope) -> Any:
    tasks, values = tasks_of(node, scope.turn(0)), list[Any]()
    try:
        for turn in itertools.count(1):
            winner = await first_done(tasks)
            values += [tasks[winner].result(), await run(node["body"], scope.turn(turn))]
            if turn == node["turns"]:
                return values
            tasks[winner] = task_of(run(node["branches"][winner], scope.turn(turn)))
    finally:
        for task in tasks:
            task.cancel()


def seconds(node: Node, scope: Scope) -> float:
    return scope.world.timer(scope.place(node), node["ticks"])


async def wait_for(node: Node, scope: Scope) -> Any:
    return await asyncio.wait_for(run(node["body"], scope), seconds(node, scope))


async def timeout(node: Node, scope: Scope) -> Any:
    async with _newer.timeout(seconds(node, scope)):
        return await run(node["body"], scope)


async def wait_with_timeout(node: Node, scope: Scope) -> Any:
    task = task_of(run(node["body"], scope))
    await asyncio.wait([task], timeout=seconds(node, scope))
    return task.result() if task.done() else "still running"


async def cancel_task(node: Node, scope: Scope) -> Any:
    task = task_of(run(node["body"], scope))
    try:
        await run(node["meanwhile"], scope)
    finally:
        task.cancel()
    await asyncio.wait([task])
    return ending(task)


async def shield(node: Node, scope: Scope) -> Any:
    return await asyncio.shield(task_of(run(node["body"], scope)))


async def spawn(node: Node, scope: Scope) -> Any:
    task_of(run(node["body"], scope))


# Constructs of a function without `async`. Each branch is a single call.


async def read(node: Node, scope: Scope, handle: Any) -> Any:
    async def result(*_: object) -> Any:
        return handle.result()

    return await noted(node, scope, result)


async def first(node: Node, scope: Scope, cancels_rest: bool = False, shields: bool = False) -> Any:
    handles = [scope.world.start(call, scope) for (call,) in node["branches"]]
    if shields:
        handles[::2] = map(scope.world.shield, handles[::2])
    winner = handles.index(await scope.world.first(handles))
    for handle in handles if cancels_rest else ():
        if handle is not handles[winner]:
            handle.cancel()
    return [winner, await read(node["branches"][winner][0], scope, handles[winner])]


async def first_in_loop(node: Node, scope: Scope) -> Any:
    calls: Body = [call for (call,) in node["branches"]]
    scopes, values = [scope.turn(0)] * len(calls), list[Any]()
    handles = [scope.world.start(call, scope.turn(0)) for call in calls]
    for turn in itertools.count(1):
        winner = handles.index(await scope.world.first(handles))
        values += [
            await read(calls[winner], scopes[winner], handles[winner]),
            await run(node["body"], scope.turn(turn)),
        ]
        if turn == node["turns"]:
            return values
        scopes[winner] = scope.turn(turn)
        handles[winner] = scope.world.start(calls[winner], scopes[winner])


CONSTRUCTS: dict[str, Callable[[Node, Scope], Awaitable[Any]]] = {
    "loop": loop,
    "retry": retry,
    "attempt": attempt,
    "always": always,
    "throw": throw,
    "gather": gather,
    "gather with exceptions": gather_with_exceptions,
    "TaskGroup": task_group,
    "as_completed": as_completed,
    "as_completed of tasks": as_completed_of_tasks,
    "wait for the first": wait_for_first,
    "wait for the first, cancel the rest": wait_and_cancel,
    "wait for the first, cancel and await the rest": lambda node, scope: wait_and_cancel(node, scope, True),
    "wait and iterate": wait_and_iterate,
    "wait in a loop": wait_in_loop,
    "wait_for": wait_for,
    "asyncio.timeout": timeout,
    "wait with timeout": wait_with_timeout,
    "task.cancel": cancel_task,
    "shield": shield,
    "spawn": spawn,
    "ctx.first": first,
    "ctx.first, cancel the rest": lambda node, scope: first(node, scope, True),
    "ctx.first with ctx.shield, cancel the rest": lambda node, scope: first(node, scope, True, True),
    "ctx.first in a loop": first_in_loop,
}
