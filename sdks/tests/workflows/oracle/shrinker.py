"""Makes a program smaller for as long as it still shows its fault."""

from collections.abc import Callable, Iterator
from typing import TypeVar

from workflows.oracle.programs import BODIES, Body, Node, bodies, numbered, size, walk

T = TypeVar("T")

_AT_ONCE = 12
_FLAGS = (
    "undo",
    "clean_up",
    "interruptible",
    "fails",
    "child",
    "blocks",
    "everything",
    "approve",
    "own_timeout",
    "insists",
)
_LEAST = {"ticks": 1, "turns": 1, "timeout": 0, "at": 0, "unheard": 0, "lost": 0, "search_down": 0}


def shrink(program: Node, test: Callable[[list[Node]], list[T | None]]) -> T | None:
    """Returns what `test` has found in the smallest program, or `None` if it finds nothing in a smaller one.

    `test` gets several programs at once, since most of a trial is waiting.
    """
    best: T | None = None
    tried: set[str] = set()
    while candidates := [one for one in _smaller(program) if str(one) not in tried][:_AT_ONCE]:
        tried.update(map(str, candidates))
        for candidate, found in zip(candidates, test(candidates), strict=True):
            if found is not None:
                program, best = candidate, found
                break
    return best


def _smaller(program: Node) -> list[Node]:
    """All programs that are one edit simpler, the simplest first."""
    edited = list(_edits(program))
    # A shorter program may be over before its events come.
    early = [{**event, "at": 0} for event in program["events"]]
    edited += [{**one, "events": early} for one in edited]
    edited += [{**program, "events": events} for events in _edits_of_body(program["events"])]
    return sorted({str(one): one for one in map(numbered, edited)}.values(), key=_weight)


def _weight(program: Node) -> tuple[int, int]:
    nodes = [*walk(program), *program["events"]]
    return size(program), sum(node.get(key, 0) for node in nodes for key in (*_FLAGS, *_LEAST))


def _edits(node: Node) -> Iterator[Node]:
    yield from ({**node, flag: False} for flag in _FLAGS if node.get(flag))
    for key, least in _LEAST.items():
        if node.get(key, least) > least:
            yield from ({**node, key: less} for less in (least, node[key] - 1))
    for key in BODIES:
        yield from ({**node, key: body} for body in _edits_of_body(node.get(key, [])))
    branches: list[Body] = node.get("branches", [])
    for index, branch in enumerate(branches):
        before, after = branches[:index], branches[index + 1 :]
        if len(branches) > 1:
            yield {**node, "branches": before + after}
        yield from ({**node, "branches": [*before, body, *after]} for body in _edits_of_body(branch) if body)


def _edits_of_body(body: Body) -> Iterator[Body]:
    """Leaves a node out, puts one of its own bodies in its place, or edits it."""
    for index, node in enumerate(body):
        replacements: list[Body] = [[], *bodies(node), *([edited] for edited in _edits(node))]
        yield from ([*body[:index], *replacement, *body[index + 1 :]] for replacement in replacements)
