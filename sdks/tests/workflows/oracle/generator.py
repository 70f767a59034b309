"""Random programs. Each uses only a few kinds of constructs and calls, so that those meet each other often."""

from dataclasses import dataclass, replace
from random import Random

from workflows.oracle import programs
from workflows.oracle.plain import Plain
from workflows.oracle.programs import CONSTRUCTS, Body, Node
from workflows.oracle.state import Undecided
from workflows.programs import always, attempt, loop, throw

_USUAL_NAMES = ("add", "remove")
_ODD_NAMES = ("order.paid", "3f2a1b9c-1111-4222-8333-444455556666", "a/b?c=%2F", "ada@example.org: größe", "é" * 127)
_DEPTH = 3
_MIXES = [
    ("step", "step", "sleep"),
    ("signal", "signal", "signal", "step"),
    ("signal", "signal", "signal", "signal", "sleep"),
    ("workflow", "step"),
    ("workflow", "step", "step", "sleep"),
    ("workflow", "signal", "signal", "step"),
    ("workflow", "signal", "step", "sleep"),
]
"""The calls of a program come from one of these."""
_GLUE = ("attempt", "attempt", "always", "always", "loop", "loop", "retry", "throw")
"""These combine with the constructs of every program."""
_WEIGHTS = {"ctx.race": 6, "wait for the first, cancel the rest": 3, "wait_for": 2, "asyncio.timeout": 2}
"""The usual ways to drop a call are chosen more often."""


def draw(seed: int, plain: Plain) -> Node:
    """The program of a seed, with one kill. It is the first one that has a single right outcome."""
    random = Random(f"{plain.language} {seed}")
    while True:
        program = Generator(random, plain.language).program()
        try:
            moments = sorted({move.time for move in plain.trace(program).moves[:-1]})
        except Undecided:
            continue
        for at in random.sample(moments, len(moments)):
            killed = {**program, "events": [*program["events"], programs.kill(at)]}
            try:
                plain.trace(killed)
            except Undecided:
                continue
            return killed


@dataclass(frozen=True)
class _Where:
    style: str
    depth: int = _DEPTH
    runs: tuple[str, ...] = ()
    """The runs that the function has started."""

    @property
    def deeper(self) -> "_Where":
        return replace(self, depth=self.depth - 1)


class Generator:
    """Writes one program."""

    def __init__(self, random: Random, language: str) -> None:
        self._random = random
        self._language = language
        self._room = random.choice([3, 4, 4, 5, 6, 7, 9, 13])
        self._calls = random.choice(_MIXES)
        self._constructs = {style: self._some_constructs(style) for style in CONSTRUCTS}
        self._names = random.sample(_ODD_NAMES, 2) if self._chance(0.05) else _USUAL_NAMES
        self._interruptible_share = random.choice([0, 0.3, 0.8])
        self._timeout_share = random.choice([0, 0.5, 0.9])

    def program(self) -> Node:
        random, blocks = self._random, self._blocks()
        runs = ("first", "second")[: random.choices([0, 1, 2], [12, 1, 1])[0]]
        body = [programs.start(name, *self._body(self._enter(False, 1)), ticks=self._ticks()) for name in runs]
        # Signals that arrive during this step wait in the run.
        body += [self._step()] if self._chance(0.7 if "signal" in self._calls else 0.15) else []
        where = replace(self._enter(blocks, _DEPTH), runs=runs)
        body += [self._construct(where), *(self._body(where) if self._room > 0 else [])]
        count = random.randint(1, 4) if "signal" in self._calls else int(self._chance(0.05))
        latest = random.choice([0, 0, 3, 8])
        events = [programs.send(random.randint(0, latest), random.choice(self._names)) for _ in range(count)]
        if self._chance(0.4 if any(node["op"] == "always" for node in body) else 0.12):
            events.append(programs.cancel_run(random.randint(0, 4)))
        return programs.program(*body, events=sorted(events, key=lambda event: event["at"]), blocks=blocks)

    def _some_constructs(self, style: str) -> list[str]:
        ops = [op for op in CONSTRUCTS[style] if op not in _GLUE]
        weights = [_WEIGHTS.get(op, 1) for op in ops]
        return self._random.choices(ops, weights, k=self._random.randint(1, 3))

    def _chance(self, share: float) -> bool:
        return self._random.random() < share

    def _ticks(self) -> int:
        return self._random.choice([1, 1, 2, 2, 3, 4, 6, 9])

    def _blocks(self) -> bool:
        return self._language == "python" and self._chance(0.15)

    def _enter(self, blocks: bool, depth: int) -> _Where:
        return _Where(programs.style_of(self._language, {"blocks": blocks}), depth)

    def _body(self, where: _Where) -> Body:
        count = self._random.choice([1, 1, 2]) if self._room > 0 else 1
        return [self._part(where) for _ in range(count)]

    def _part(self, where: _Where) -> Node:
        if where.depth > 0 and self._room > 0 and self._chance(0.35):
            return self._construct(where)
        if where.runs and self._chance(0.6):
            return programs.result(self._random.choice(where.runs))
        return self._call(where)

    def _core(self, where: _Where) -> Node:
        """What the glue is around. At the top of a program, that is never just a call."""
        return self._construct(where) if where.depth == _DEPTH - 1 else self._part(where)

    def _step(self) -> Node:
        interruptible, undo = self._chance(self._interruptible_share), self._chance(0.4)
        return programs.step(
            self._ticks(),
            pays=not interruptible and self._chance(0.3),
            interruptible=interruptible,
            undo=undo,
            clean_up=not undo and self._chance(0.3),
            fails=self._chance(0.1),
        )

    def _workflow(self, where: _Where) -> Node:
        blocks = self._blocks()
        return programs.workflow(
            *self._body(self._enter(blocks, where.depth - 1)),
            ticks=self._random.randint(1, 2),
            child=self._chance(0.5),
            blocks=blocks,
            interruptible=where.style == "node" and self._chance(self._interruptible_share),
            timeout=self._random.randint(2, 5) * self._chance(self._timeout_share),
        )

    def _call(self, where: _Where) -> Node:
        self._room -= 1
        match self._random.choice(self._calls):
            case "sleep":
                return programs.sleep(self._ticks())
            case "signal":
                return programs.signal(self._random.choice(self._names), self._ticks() * self._chance(0.25))
            case "workflow" if where.depth > 0:
                return self._workflow(where)
            case _:
                return self._step()

    def _branches(self, where: _Where) -> list[Node | Body]:
        count = self._random.choice([2, 2, 2, 3])
        if where.style == "blocking":
            return [self._call(where) for _ in range(count)]
        return [self._part(where) if self._chance(0.7) else self._body(where) for _ in range(count)]

    def _rival(self, branch: Node | Body) -> Node | Body:
        """A branch of `ctx.race`, which is where a shield makes a difference."""
        if isinstance(branch, dict) and branch["op"] in programs.CALLS and self._chance(0.2):
            return programs.around("ctx.shield", branch)
        return branch

    def _construct(self, where: _Where) -> Node:
        self._room -= 1
        random, inside = self._random, where.deeper
        op = random.choice(_GLUE if self._chance(0.3) else self._constructs[where.style])
        match CONSTRUCTS[where.style][op]:
            case "branches" if op == "ctx.race":
                return programs.together(op, *map(self._rival, self._branches(inside)))
            case "branches":
                return programs.together(op, *self._branches(inside))
            case "select":
                body = self._body(inside) if self._chance(0.6) else []
                return programs.select(op, random.randint(2, 4), self._branches(inside), *body)
            case "limit":
                limited = programs.limit(op, self._ticks(), *self._body(inside))
                return attempt(limited) if self._chance(0.6) else limited
            case "cancel":
                return programs.cancel(op, self._body(inside), self._body(inside) if self._chance(0.9) else [])
            case "turns":
                return (loop if op == "loop" else programs.retry)(random.randint(2, 3), self._core(inside))
            case "attempt":
                catches_cancel = where.style == "asyncio" and self._chance(0.3)
                return attempt(self._core(inside), self._body(inside), everything=catches_cancel)
            case "always":
                return always(self._core(inside), self._body(inside))
            case "throw":
                return throw("declined")
            case _:
                return programs.around(op, *self._body(inside))
