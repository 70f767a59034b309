"""A worker whose workflows carry out the programs of programs.py: `interpreter.py SETTINGS`."""

import asyncio
import itertools
import json
import os
import re
import time
import uuid
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

import crane

if TYPE_CHECKING:
    from workflows.apps import world
else:
    import world

worker, flow, lease = world.worker, world.settings["flow"], world.settings["lease"]
How = dict[str, Any] | None


class Declined(crane.Permanent):
    pass


def begin(target: str, text: str, how: dict[str, Any], ctx: Any) -> Any:
    """Has the effect, and returns the output."""
    receipt = os.urandom(4).hex()
    world.write(ctx.run_id, target=target, text=text, key=ctx.key, receipt=receipt)
    if how.get("fail") == "declined" and not world.is_open(ctx.run_id, "fixed"):
        raise Declined("no money")
    if how.get("fail") == "once" and not (mark := Path(ctx.key.replace("/", "-"))).exists():
        mark.touch()
        raise crane.Transient("not yet")
    if how.get("fail") == "output":
        return object()
    return receipt if how.get("receipt") else f"{target}:{text}"


async def effect(target: str, text: str, how: dict[str, Any], ctx: Any) -> Any:
    output = begin(target, text, how, ctx)
    try:
        if "gate" in how:
            await world.passage(ctx.run_id, how["gate"])
        if how.get("ms"):
            await asyncio.sleep(how["ms"] / 1000)
    except asyncio.CancelledError:
        world.write(ctx.run_id, note="aborted")
        raise
    return output


def declare_step(name: str, **options: Any) -> Any:
    async def body(text: str, how: How = None) -> str:
        return await effect(name, text, how or {}, crane.current())

    return crane.step(name=name, **options)(body)


def declare_tool(name: str, **options: Any) -> Any:
    async def body(ctx: crane.Context, text: str, how: How = None) -> str:
        return await effect(name, text, how or {}, ctx)

    # The failures of one test must not open the breaker for the next.
    breaker = {"failures_in_a_row": 0, "minimum_calls": 1_000_000}
    return worker.tool(body, name=name, lease=lease, timeout=300, breaker=breaker, **options)


@crane.step(idempotent=False)
def bill(text: str, how: How = None) -> str:
    return begin("bill", text, how or {}, crane.current())


@worker.tool(lease=lease)
def unbook(ctx: crane.Context, text: str, output: str) -> str:
    return begin("unbook", f"{text} {output}", {}, ctx)


@crane.step
async def filler(number: int, size: int) -> str:
    return str(number).ljust(size)[:size]


TARGETS: dict[str, Any] = {
    "mail": declare_step("mail"),
    "post": declare_step("post"),
    "charge": declare_step("charge", idempotent=False),
    "bill": bill,
    "look": declare_step("look", pure=True),
    "refund": declare_step("refund", idempotent=False, approve=True),
    "book": declare_tool("book"),
    "hire": declare_tool("hire"),
    "pay": declare_tool("pay", idempotent=False),
}


@dataclass(frozen=True)
class Scope:
    place: str
    last: str
    input: str = ""
    tickets: Iterator[int] = field(default_factory=itertools.count)

    def at(self, name: object, last: str | None = None) -> "Scope":
        return replace(self, place=f"{self.place}.{name}", last=self.last if last is None else last)

    def fill(self, text: str) -> str:
        ctx = crane.current()
        values: dict[str, Callable[[], object]] = {
            "last": lambda: self.last,
            "place": lambda: self.place,
            "ticket": lambda: next(self.tickets),
            "input": lambda: self.input,
            "uuid": ctx.uuid,
            "now": lambda: ctx.now().isoformat(),
            "random": ctx.random,
            "uuid4": uuid.uuid4,
            "clock": time.time_ns,
        }
        return re.sub(r"\{(\w+)\}", lambda found: str(values[found[1]]()), text)


def tail(value: Any, last: str) -> str:
    if isinstance(value, list) and value:
        return tail(cast(Any, value[-1]), last)
    return value if isinstance(value, str) else last


async def run(program: Any, scope: Scope) -> Any:
    if isinstance(program, dict):
        return await operate(cast(dict[str, Any], program), scope)
    values: list[Any] = []
    last = scope.last
    for index, item in enumerate(program):
        values.append(await run(item, scope.at(index, last)))
        last = tail(values[-1], last)
    return values


async def operate(node: dict[str, Any], scope: Scope) -> Any:
    ctx = crane.current()
    options: dict[str, Any] = {
        name: unbook if name == "undo" else value for name, value in node.get("options", {}).items()
    }
    match node["op"]:
        case "call":
            target = TARGETS[node["target"]].options(**options)
            arguments = scope.fill(node["text"]), node["how"]
            return await (ctx.call(target, *arguments) if node["target"] == "bill" else target(*arguments))
        case "tool":
            return await ctx.call(node["name"], node["input"])
        case "llm":
            return await ctx.llm("ask", model="m", prompt=node["prompt"], **options)
        case "agent":
            return await ctx.agent("solve", model="m", prompt=node["prompt"], tools=[TARGETS["book"]], **options)
        case "plan":
            return await ctx.plan(node["name"], node["input"])
        case "wait":
            answer = await getattr(ctx, node["kind"])(node["text"], **options)
            return bool(answer) if node["kind"] == "approve" else answer
        case "value":
            return scope.fill(node["text"])
        case "step":

            @crane.step
            async def group(place: str, last: str) -> Any:
                return await run(node["body"], Scope(place, last))

            return await group.options(**options)(scope.place, scope.last)
        case "workflow":
            return await part.options(**options)(node["body"], scope.place, scope.last)
        case "gather":
            return list(await asyncio.gather(*(run(item, scope.at(n)) for n, item in enumerate(node["branches"]))))
        case "race":
            return await race(node, scope)
        case "loop":
            return await run([node["body"]] * node["turns"], scope)
        case "branch":
            side = ord(scope.last[-1]) % 2
            return await run(node["branches"][side], scope.at(side))
        case "attempt":
            return await attempt(node, scope)
        case "always":
            try:
                return await run(node["body"], scope.at("body"))
            finally:
                await run(node["cleanup"], scope.at("cleanup"))
        case "throw":
            raise Declined("by the function") if node["error"] == "declined" else LookupError("a bug")
        case "spawn":
            task = asyncio.create_task(run(node["body"], scope))
            background.add(task)
            task.add_done_callback(background.discard)
        case "many":
            pauses = (f"{1000 + n * node['forms']}s" for n in range(node["count"]))
            calls = (filler.options(retry={"max": pause})(n, node["size"]) for n, pause in enumerate(pauses))
            return sum(map(len, await asyncio.gather(*calls)))
        case "note":
            world.write(ctx.run_id, note=node["text"])
        case "block":
            await world.passage(ctx.run_id, node["gate"])
        case _:
            await asyncio.sleep(node["ms"] / 1000)


background = set[asyncio.Task[Any]]()


async def race(node: dict[str, Any], scope: Scope) -> Any:
    branches: list[Any] = node["branches"]
    tasks = [asyncio.create_task(run(item, scope.at(n))) for n, item in enumerate(branches)]
    done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    winner = min(map(tasks.index, done))
    losers = [task for n, task in enumerate(tasks) if n != winner and "kind" in branches[n]]
    for task in losers:
        task.cancel()
    then = await run(node["then"], scope.at("then", str(winner)))
    return [winner, then, [None if task in losers else await task for task in tasks]]


async def attempt(node: dict[str, Any], scope: Scope) -> Any:
    try:
        return await run(node["body"], scope.at("body"))
    except BaseException as error:
        if not isinstance(error, Exception) and not node["everything"]:
            raise
        kind = {} if isinstance(error, Declined) else {"kind": getattr(error, "kind", None)}
        return {"caught": type(error).__name__, **kind, "then": await run(node["handler"], scope.at("handler"))}


@worker.workflow(name=f"{flow}_part", lease=lease)
async def part(body: list[Any], place: str, last: str) -> Any:
    return await run(body, Scope(place, last))


async def program(ctx: crane.Flow, code: str, text: str = "") -> Any:
    body = json.loads(Path(f"{code}.json").read_text())
    world.write(ctx.run_id, note="attempt")
    return await run(body, Scope("p", "start", text))


async def turn(ctx: crane.Flow, code: str, text: str) -> Any:
    """Runs a program beside two calls of the inbox, one of which may lose a race. The state lists all messages."""

    async def take() -> list[dict[str, Any]]:
        late = asyncio.create_task(ctx.inbox(within="40ms", limit=1))
        await asyncio.wait([late, asyncio.create_task(ctx.sleep("30ms"))], return_when=asyncio.FIRST_COMPLETED)
        return await ctx.inbox(limit=1) if late.cancel() else late.result()

    result, taken = await asyncio.gather(program(ctx, code, text), take())
    messages = [*(one.input for one in ctx.interrupted), {"code": code}, *taken]
    ctx.set_state(ctx.state([]) + [message["code"] for message in messages])
    return result


async def tick() -> str:
    return await TARGETS["mail"]("tick")


worker.workflow(name=flow, lease=lease)(program)
worker.workflow(name=f"{flow}_strict", lease=lease, strict=True)(program)
worker.workflow(name=f"{flow}_limited", budget={"tool_calls": 1}, concurrency={"key": "${input.text}"})(program)
worker.workflow(name=f"{flow}_hurried", timeout="100ms")(program)
if "threads" in world.settings:
    worker.workflow(name=f"{flow}_turn", lease=lease, thread={"key": "${input.text}"})(turn)
if "schedule" in world.settings:
    worker.workflow(name=f"{flow}_scheduled", schedule=world.settings["schedule"])(tick)
world.serve()
