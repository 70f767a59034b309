"""The programs of the oracle, as JSON. A body is a list of nodes, and times are ticks of the virtual clock.

`program` gives each node a number. The *place* of a node in a run is that number and the turns of the loops around it,
such as `4.0.2`. `attempt`, `always`, `loop`, `spawn` and `throw` are those of the other tests of workflows.
"""

import json
import sys
from collections.abc import Iterator
from typing import Any

Node = dict[str, Any]
Body = list[Node]

CALLS = ("step", "sleep", "signal", "workflow", "start", "result")
BODIES = ("body", "meanwhile", "handler", "cleanup")

_EVERYWHERE = {"loop": "turns", "retry": "turns", "attempt": "attempt", "always": "always", "throw": "throw"}
CONSTRUCTS: dict[str, dict[str, str]] = {
    "asyncio": {
        **_EVERYWHERE,
        "gather": "branches",
        "gather with exceptions": "branches",
        "as_completed": "branches",
        "as_completed of tasks": "branches",
        "wait for the first": "branches",
        "wait for the first, cancel the rest": "branches",
        "wait for the first, cancel and await the rest": "branches",
        "wait and iterate": "branches",
        "wait in a loop": "select",
        "wait_for": "limit",
        "wait with timeout": "limit",
        "task.cancel": "cancel",
        "shield": "around",
        "spawn": "around",
        **({"TaskGroup": "branches", "asyncio.timeout": "limit"} if sys.version_info >= (3, 11) else {}),
    },
    "blocking": {
        **_EVERYWHERE,
        "ctx.first": "branches",
        "ctx.first, cancel the rest": "branches",
        "ctx.first with ctx.shield, cancel the rest": "branches",
        "ctx.first in a loop": "select",
    },
    "node": {
        **_EVERYWHERE,
        "Promise.all": "branches",
        "Promise.allSettled": "branches",
        "Promise.any": "branches",
        "Promise.race": "branches",
        "Promise.race, abort the rest": "branches",
        "ctx.race": "branches",
        "Promise.race in a loop": "select",
        "Promise.race with setTimeout": "limit",
        "AbortSignal.timeout": "limit",
        "AbortController": "cancel",
        "without the signal": "around",
        "ctx.shield": "around",
        "spawn": "around",
    },
}
"""The constructs of each style of function, with their shapes. `blocking` is Python without `async`."""


def step(
    ticks: int = 1,
    *,
    pays: bool = False,
    interruptible: bool = False,
    undo: bool = False,
    clean_up: bool = False,
    fails: bool = False,
) -> Node:
    """A step whose body takes so long and returns its place, or `fails` for good. One that `pays` is at most once."""
    assert not (pays and interruptible) and not (undo and clean_up), "the SDKs refuse these options together"
    options = {"pays": pays, "interruptible": interruptible, "undo": undo, "clean_up": clean_up}
    return {"op": "step", "ticks": ticks, **options, "fails": fails}


def sleep(ticks: int) -> Node:
    """`ctx.sleep`."""
    return {"op": "sleep", "ticks": ticks}


def signal(name: str, timeout: int = 0) -> Node:
    """`ctx.signal`. After a `timeout`, it returns "nothing"."""
    return {"op": "signal", "name": name, "timeout": timeout}


def workflow(
    *body: Node,
    ticks: int = 1,
    child: bool = False,
    blocks: bool = False,
    interruptible: bool = False,
    timeout: int = 0,
) -> Node:
    """A call of a workflow. Its function sleeps first, so that it never runs at the same moment as its caller.

    Only TypeScript has `interruptible` here.
    """
    options = {"child": child, "blocks": blocks, "interruptible": interruptible, "timeout": timeout}
    return {"op": "workflow", "ticks": ticks, **options, "body": body}


def start(name: str, *body: Node, ticks: int = 1) -> Node:
    """Starts an independent run, which also sleeps first. It may stand only in the program's own body."""
    return {"op": "start", "name": name, "ticks": ticks, "blocks": False, "body": body}


def result(name: str) -> Node:
    """Waits for a run that the same function has started."""
    return {"op": "result", "name": name}


def together(op: str, *branches: Node | Body) -> Node:
    """A construct of the shape `branches`, which runs them side by side."""
    return {"op": op, "branches": branches}


def select(op: str, turns: int, branches: list[Node | Body], *body: Node) -> Node:
    """A loop that runs `body` whenever a branch has ended, starts that branch again, and keeps the others open."""
    return {"op": op, "turns": turns, "branches": branches, "body": body}


def limit(op: str, ticks: int, *body: Node) -> Node:
    """A body under a timer of the language."""
    return {"op": op, "ticks": ticks, "body": body}


def cancel(op: str, body: Node | Body, meanwhile: Node | Body) -> Node:
    """Starts `body`, runs `meanwhile`, and then cancels the former and waits for it."""
    return {"op": op, "body": body, "meanwhile": meanwhile}


def around(op: str, *body: Node) -> Node:
    """A construct that has only a body, such as `shield`."""
    return {"op": op, "body": body}


def retry(turns: int, *body: Node) -> Node:
    """Runs a body until it raises no error, at most so many times."""
    return {"op": "retry", "turns": turns, "body": body}


def send(at: int, name: str) -> Node:
    """The event that a signal is sent to the program's run, and to each other open run whose code has that name."""
    return {"op": "send", "at": at, "name": name}


def cancel_run(at: int) -> Node:
    """The event that an operator cancels the program's run, unless its function has ended."""
    return {"op": "cancel the run", "at": at}


def kill(at: int) -> Node:
    """The event that the worker is killed and replaced."""
    return {"op": "kill the worker", "at": at}


def program(*body: Node, events: list[Node] | None = None, blocks: bool = False) -> Node:
    """A whole program: the function of a run, and the events that reach it from outside."""
    return numbered({"op": "program", "blocks": blocks, "body": body, "events": events or []})


def numbered(program: Node) -> Node:
    """A copy in which each body is a list, and each node has its number as `id`."""
    copy = json.loads(json.dumps(program))
    for number, node in enumerate(walk(copy)):
        node["id"] = number
        node.update({key: _as_body(node[key]) for key in BODIES if key in node})
        if "branches" in node:
            node["branches"] = [_as_body(branch) for branch in node["branches"]]
    return copy


def _as_body(part: Node | Body) -> Body:
    return part if isinstance(part, list) else [part]


def bodies(node: Node) -> list[Body]:
    """The bodies directly inside a node."""
    return [*node.get("branches", ()), *(node[key] for key in BODIES if key in node)]


def walk(node: Node) -> Iterator[Node]:
    """A node and all that are inside it, in the order of the text."""
    yield node
    for body in bodies(node):
        for inner in body:
            yield from walk(inner)


def size(program: Node) -> int:
    """The number of nodes and events."""
    return sum(1 for _ in walk(program)) - 1 + len(program["events"])


def style_of(language: str, function: Node) -> str:
    """The key of `CONSTRUCTS` for a program, a workflow or a started run."""
    return "node" if language == "typescript" else "blocking" if function["blocks"] else "asyncio"


def is_valid(language: str, function: Node) -> bool:
    """Whether the interpreter of a language can carry out a program."""
    style = style_of(language, function)
    started: set[str] = set()

    def fits(node: Node) -> bool:
        if node["op"] in CALLS:
            is_known = node["op"] != "result" or node["name"] in started
            return is_known and node["op"] != "start" and ("body" not in node or is_valid(language, node))
        # `ctx.start` takes a single call.
        if style == "blocking" and not all(_can_be_started(branch) for branch in node.get("branches", ())):
            return False
        return node["op"] in CONSTRUCTS[style] and all(fits(inner) for body in bodies(node) for inner in body)

    for node in function["body"]:
        if node["op"] == "start" and function["op"] == "program" and is_valid(language, node):
            started.add(node["name"])
        elif not fits(node):
            return False
    return True


def _can_be_started(branch: Body) -> bool:
    return len(branch) == 1 and branch[0]["op"] in ("step", "sleep", "signal", "workflow")
