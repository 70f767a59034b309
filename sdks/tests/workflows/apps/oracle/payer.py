"""Runs the interpreter in Crane, with steps that pay into the oracle's ledger. Each note names its run and claim."""

import asyncio
import itertools
import json
import sys
import uuid
from collections import Counter, defaultdict
from collections.abc import Generator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import crane
from crane._support.blocking import finish

sys.path[0] = str(Path(__file__).parents[3])

from workflows.apps.oracle.interpreter import Node, Scope, run_function  # noqa: E402
from workflows.apps.oracle.link import FLOW, LEASE, report, serve, timer_seconds, word_for  # noqa: E402
from workflows.apps.world import settings, worker  # noqa: E402

HOUR = 3600


async def ask_oracle(trial: int, kind: str, claim: str, **request: object) -> str:
    """Like a request that is under way, it goes on when it is told to stop."""
    ticket = uuid.uuid4().hex
    report(trial, kind, crane.current().run_id, claim, {"ticket": ticket, **request})
    answer = asyncio.ensure_future(word_for(trial, ticket))
    while not answer.done():
        try:
            await asyncio.shield(answer)
        except asyncio.CancelledError:
            pass
    return answer.result()


def result_of(word: str) -> str:
    if word == "lose":
        raise ConnectionError("[[lost]]")
    if word == "decline":
        raise crane.Permanent("[[declined]]")
    return "receipt"


async def search(trial: int, claim: str) -> str | None:
    word = await ask_oracle(trial, "search", claim, reference=crane.current().reference)
    return None if word in ("nothing", "dismiss") else result_of(word)


@crane.step(name=f"{FLOW}_refund")
async def refund(trial: int, claim: str) -> None:
    ctx = crane.current()
    report(trial, "refund", ctx.run_id, claim, {"key": ctx.key, "reference": ctx.reference})


@crane.step
async def mail(trial: int, claim: str) -> str:
    return result_of(await ask_oracle(trial, "mail", claim))


OPTIONS: dict[str, dict[str, Any]] = {
    "none": {},
    "reference": {},
    "once": {"idempotent": False},
    "ask": {"reconcile": "ask"},
    "search": {"reconcile": search},
}


def payment_step(safeguards: tuple[str, ...]) -> Any:
    """Successive versions of the code take turns in giving the step the first safeguard and the second."""
    safeguard = safeguards[int(settings["generation"]) % 2]

    async def pay(trial: int, claim: str) -> str:
        # Crane notices that a step reads its reference.
        reference = "" if safeguard == "none" else crane.current().reference
        request = {"key": crane.current().key, "safeguard": safeguard, "reference": reference}
        return result_of(await ask_oracle(trial, "pay", claim, **request))

    options = {} if settings["without"] == "safeguards" else OPTIONS[safeguard]
    return crane.step(name="_".join(["pay", *safeguards]), **options)(pay)


PAYMENTS = {pair: payment_step(pair) for pair in itertools.product(OPTIONS, repeat=2)}


class Made:
    """A call as its function sees it: it is `open`, was `read`, or is `over` without a result."""

    def __init__(self) -> None:
        self.state = "open"

    @contextmanager
    def reading(self) -> Generator[None]:
        try:
            yield
        except BaseException:
            self.state = "over"
            raise
        self.state = "read"


@dataclass(frozen=True, eq=False)
class Started:
    """A handle that notes what the interpreter does with it."""

    handle: Any
    made: Made
    is_shielded: bool = False

    def result(self) -> Any:
        with self.made.reading():
            return self.handle.result()

    def cancel(self) -> None:
        if not self.is_shielded and self.made.state == "open":
            self.made.state = "over"
        self.handle.cancel()


class PayingWorld:
    """Makes the calls of one attempt of a function."""

    def __init__(self, ctx: Any, trial: int, claim: str, blocks: bool) -> None:
        self._ctx = ctx
        self._trial = trial
        self._function = claim
        self._blocks = blocks
        self._runs: dict[str, Any] = {}
        self._counts = Counter[str]()
        self._made = defaultdict[str, list[Made]](list)

    def note(self, kind: str, place: str, content: object) -> None:
        """The ledger is the judge, and outcomes do not matter."""

    def timer(self, place: str, ticks: int) -> float:
        return timer_seconds(self._trial, self._report("timer", self._claim(place), ticks=ticks))

    async def call(self, node: Node, scope: Scope) -> Any:
        claim = self._claim(scope.place(node))
        if node["op"] == "start":
            start = flow.start if self._blocks else flow.start_async
            self._runs[node["name"]] = await self._outcome(start(**self._input(node, scope)))
            return None
        if node["op"] == "result":
            return await self._outcome(self._runs[node["name"]].result())
        made = self._announce(node, claim)
        target, arguments, options = self._request(node, scope)
        call = target if node["op"] in ("sleep", "signal") else partial(self._ctx.call, target)
        with made.reading():
            return await self._outcome(call(*arguments, **options))

    def start(self, node: Node, scope: Scope) -> Started:
        made = self._announce(node, self._claim(scope.place(node)))
        target, arguments, options = self._request(node, scope)
        return Started(self._ctx.start(target, *arguments, **options), made)

    async def first(self, handles: list[Started]) -> Started:
        winner = self._ctx.first([one.handle for one in handles])
        return next(one for one in handles if one.handle is winner)

    def shield(self, handle: Started) -> Started:
        return Started(self._ctx.shield(handle.handle), handle.made, is_shielded=True)

    def _claim(self, place: str) -> str:
        return f"{self._function}/{place}"

    def _report(self, kind: str, claim: str, **content: object) -> str:
        """Returns a name for what is reported, which is the same in a replay."""
        self._counts[claim] += 1
        name = f"{self._ctx.key}:{claim}#{self._counts[claim]}"
        # An attempt that is over is unwound with errors that the program never gets.
        if not self._ctx.cancelled:
            report(self._trial, kind, self._ctx.run_id, claim, {"name": name, **content})
        return name

    def _announce(self, node: Node, claim: str) -> Made:
        """Reports a call, with what has become of the equal ones."""
        states = [one.state for one in self._made[claim]]
        equal = {"number": len(states) + 1, "kept": len(states) - states.count("over"), "is_running": "open" in states}
        self._report("call", claim, op=node["op"], ticks=node.get("ticks", 0), key=self._ctx.key, **equal)
        self._made[claim].append(made := Made())
        return made

    async def _outcome(self, returned: Any) -> Any:
        return returned if self._blocks else await returned

    def _input(self, node: Node, scope: Scope) -> dict[str, Any]:
        return {"trial": self._trial, "claim": self._claim(scope.place(node)), "code": json.dumps(node)}

    def _request(self, node: Node, scope: Scope) -> tuple[Any, list[Any], dict[str, Any]]:
        arguments = {"trial": self._trial, "claim": self._claim(scope.place(node))}
        match node["op"]:
            case "step" if node["pays"]:
                options = {"undo": refund, "approve": True}
                step = PAYMENTS[tuple(node["safeguards"])]
                return step.options(**{key: options[key] for key in options if node[key]}), [], arguments
            case "step":
                return mail.options(interruptible=node["interruptible"]), [], arguments
            case "sleep":
                return self._ctx.sleep, [node["ticks"] * HOUR], {}
            case "signal":
                return self._ctx.signal, [node["name"], str], {}
            case _:
                is_own = node["timeout"] and node["own_timeout"] and not node["blocks"]
                limit = {"timeout": settings["timeout"]} if node["timeout"] and not is_own else {}
                called = timed_flow if is_own else blocking_flow if node["blocks"] else flow
                return called.options(child=node["child"], **limit), [], self._input(node, scope)


async def function(ctx: crane.Flow, trial: int, claim: str, code: str) -> Any:
    """`code` is the JSON of the function's node."""
    node = json.loads(code)
    # A claim has the places of the calls around it, so the turns begin anew.
    outcome = await run_function(PayingWorld(ctx, trial, claim, node["blocks"]), str(node["id"]), node)
    if "error" in outcome:
        raise crane.Permanent(f"[[{outcome['error']}]]")
    return outcome["value"]


def blocking_function(ctx: crane.sync.Flow, trial: int, claim: str, code: str) -> Any:
    same: Any = ctx
    return finish(function(same, trial, claim, code))


flow: Any = worker.workflow(name=FLOW, lease=LEASE)(function)
timed_flow: Any = worker.workflow(name=f"{FLOW}_timed", lease=LEASE, timeout=settings["timeout"])(function)
blocking_flow: Any = worker.workflow(name=f"{FLOW}_blocking", lease=LEASE)(blocking_function)

serve()
