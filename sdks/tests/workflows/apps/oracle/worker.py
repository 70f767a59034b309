"""Runs the interpreter in Crane, and reports all that it does to the oracle."""

import asyncio
import json
import sys
from pathlib import Path
from typing import Any

import crane
from crane._client import recorded_requests
from crane._patches import task_order
from crane._support.blocking import finish

sys.path[0] = str(Path(__file__).parents[3])

from workflows.apps.oracle.interpreter import Node, Scope, run_function  # noqa: E402
from workflows.apps.oracle.link import FLOW, LEASE, report, serve, timer_seconds, word_for  # noqa: E402
from workflows.apps.world import settings, worker  # noqa: E402

# Longer than any timer of a trace, so that it is never the one that is skipped.
UNKNOWN_SECONDS = 5000 * 3600


async def work(trial: int, function: str, place: str, fails: bool, item: str) -> str:
    """The body of each step. Like a request that is under way, it goes on when it is told to stop."""
    report(trial, "begin", function, place)
    while True:
        try:
            await word_for(trial, place)
            break
        except asyncio.CancelledError:
            report(trial, "interrupt", function, place)
    report(trial, "finish", function, place)
    if fails:
        raise crane.Permanent("[[declined]]")
    return place


@crane.step(name=f"{FLOW}_undo")
async def undo(trial: int, function: str, place: str) -> None:
    report(trial, "undo", function, place)


mail: Any = crane.step(name="mail")(work)
pay: Any = crane.step(name="pay", idempotent=False)(work)


class CraneWorld:
    """Makes the calls of one attempt of a function."""

    def __init__(self, ctx: Any, trial: int, place: str, node: Node, seconds: dict[str, int]) -> None:
        self._ctx = ctx
        self._trial = trial
        self._function = place
        self._blocks: bool = node["blocks"]
        self._seconds = seconds
        self._runs: dict[str, Any] = {}
        if node["op"] != "workflow" or node["child"]:
            self.note("enter", place, ctx.run_id)

    def note(self, kind: str, place: str, content: object) -> None:
        # An attempt that is over is unwound with errors that the program never gets.
        if not self._ctx.cancelled:
            report(self._trial, kind, self._function, place, content)

    def timer(self, place: str, ticks: int) -> float:
        return timer_seconds(self._trial, place)

    async def call(self, node: Node, scope: Scope) -> Any:
        if node["op"] == "start":
            start = flow.start if self._blocks else flow.start_async
            self._runs[node["name"]] = await self._outcome(start(**self._input(node, scope)))
            return None
        if node["op"] == "result":
            return await self._outcome(self._runs[node["name"]].result())
        target, arguments, options = self._request(node, scope)
        if node["op"] in ("sleep", "signal"):
            return await self._outcome(target(*arguments, **options))
        return await self._outcome(self._ctx.call(target, *arguments, **options))

    def start(self, node: Node, scope: Scope) -> Any:
        target, arguments, options = self._request(node, scope)
        return self._ctx.start(target, *arguments, **options)

    async def first(self, handles: list[Any]) -> Any:
        return self._ctx.first(handles)

    def shield(self, handle: Any) -> Any:
        return self._ctx.shield(handle)

    async def _outcome(self, returned: Any) -> Any:
        return returned if self._blocks else await returned

    def _input(self, node: Node, scope: Scope) -> dict[str, Any]:
        return {"trial": self._trial, "place": scope.place(node), "code": json.dumps([node, self._seconds])}

    def _request(self, node: Node, scope: Scope) -> tuple[Any, list[Any], dict[str, Any]]:
        place = scope.place(node)
        duration = f"{self._seconds.get(place, UNKNOWN_SECONDS)}s"
        match node["op"]:
            case "step":
                options: dict[str, Any] = {"interruptible": True, "undo": undo, "clean_up": undo}
                step = (pay if node["pays"] else mail).options(**{key: options[key] for key in options if node[key]})
                return step, [self._trial, self._function, place, node["fails"], scope.item], {}
            case "sleep":
                return self._ctx.sleep, [duration], {}
            case "signal":
                limit = {"timeout": duration, "default": "nothing"} if node["timeout"] else {}
                return self._ctx.signal, [node["name"], str], limit
            case _:
                limit = {"timeout": duration} if node["timeout"] else {}
                called = (blocking_flow if node["blocks"] else flow).options(child=node["child"], **limit)
                return called, [], self._input(node, scope)


async def function(ctx: crane.Flow, trial: int, place: str, code: str) -> Any:
    """`code` is the JSON of the function's node, and of the seconds that each timer takes."""
    node, seconds = json.loads(code)
    outcome = await run_function(CraneWorld(ctx, trial, place, node, seconds), place, node)
    if "error" in outcome:
        raise crane.Permanent(f"[[{outcome['error']}]]")
    return outcome["value"]


def blocking_function(ctx: crane.sync.Flow, trial: int, place: str, code: str) -> Any:
    same: Any = ctx
    return finish(function(same, trial, place, code))


flow: Any = worker.workflow(name=FLOW, lease=LEASE)(function)
blocking_flow: Any = worker.workflow(name=f"{FLOW}_blocking", lease=LEASE)(blocking_function)


def switch_off(rule: str) -> None:
    """The negative controls for the rules that are in the SDK alone."""
    if rule == "result_as_wait":
        recorded_requests.FORMS["result_run"].only_waits = False
    elif rule == "set_order":
        patched: Any = task_order
        patched.RankedSet, patched._in_order = set, set_order


def set_order(given: Any) -> list[Any]:
    return list(set(given))


switch_off(settings["without"])
serve()
