"""Programs that pay, and what happens to them from outside."""

from random import Random

from workflows.oracle import programs
from workflows.oracle.generator import Generator
from workflows.oracle.programs import Node, numbered, walk
from workflows.programs import throw

SHARED = ("deploy", "let timeouts run out")
"""The events that reach all trials of a stage. A program has at most one."""

_SAFEGUARDS = ("search", "search", "search", "ask", "ask", "once", "once", "reference")
_ANSWERS = ("truth", "truth", "truth", "never", "never", "repeat", "fail", "assume")


def payment(
    ticks: int = 1,
    safeguards: str | tuple[str, str] = "search",
    *,
    unheard: int = 0,
    lost: int = 0,
    search_down: int = 0,
    answer: str = "truth",
    undo: bool = False,
    approve: bool = False,
    fails: bool = False,
) -> Node:
    """A step that pays its claim.

    It has one of these safeguards before a deployment, and perhaps another after it: `search` (a look-up), `ask`,
    `once` (`idempotent=False`), `reference` (an idempotency key) or `none`. The first requests for a claim are
    `unheard`: they raise, and have not paid. The next ones have paid, but their answers are `lost`. The bank declines
    the rest if the step `fails`. The first `search_down` look-ups raise.

    When asked, the operator tells the `truth`, `never` answers, or says `repeat`, `fail` or `assume` without looking.
    """
    pair = [safeguards] * 2 if isinstance(safeguards, str) else list(safeguards)
    bank = {"unheard": unheard, "lost": lost, "search_down": search_down, "answer": answer}
    return {**programs.step(ticks, pays=True, undo=undo, fails=fails), "safeguards": pair, "approve": approve, **bank}


def event(op: str, at: int = 0, *, late: bool = False, insists: bool = False, **more: bool) -> Node:
    """One of `SHARED`, or what the operator does: `cancel`, `retry`, `fork`, `undo` or `settle` (ended runs' doubts).

    A `late` event waits until nothing else can happen. An operator who `insists` overrides a guard that refuses. One
    who is `careless` retries without the guard, and a fork `from_step` runs a step again that is no payment.
    """
    return {"op": op, "at": at, "late": late, "insists": insists, **more}


def paying(*body: Node, events: list[Node] | None = None, blocks: bool = False, held: str = "fail") -> Node:
    """A whole program. `held` is the operator's answer for a function that is held."""
    program = programs.program(*body, events=events, blocks=blocks) | {"held": held}
    for node in walk(program):
        if node["op"] == "retry":
            node["equal"] = True
        elif node["op"] == "workflow":
            node.setdefault("own_timeout", False)
    return program


def draw(seed: int, language: str) -> Node:
    """The program of a seed."""
    random = Random(f"ledger {language} {seed}")
    while True:
        program = numbered(Generator(random, language).program())
        steps = [node for node in walk(program) if node["op"] == "step"]
        if steps:
            break
    has_timeouts = any(node["op"] == "workflow" and node["timeout"] for node in walk(program))
    shared = SHARED[1] if has_timeouts and random.random() < 0.8 else random.choice([SHARED[0], "", ""])
    for number, step in enumerate(random.sample(steps, len(steps))):
        if number == 0 or random.random() < 0.7 or step["pays"]:
            step.update(_payment(random, step["ticks"], deploys=shared == "deploy"))
    for node in walk(program):
        if node["op"] == "workflow":
            node["own_timeout"] = random.random() < 0.4
    body = [_tried_again(random, node) for node in program["body"]]
    body += [throw("declined")] if random.random() < 0.2 else []
    held = random.choice(["fail", "fail", "repeat", "keep"])
    events = _events(random, shared)
    for node in walk(program):
        # A workflow that fails after its payment is what a loop around it must not repeat.
        if node["op"] == "workflow" and any(inner.get("pays") for inner in walk(node)) and random.random() < 0.4:
            node["body"].append(throw("not delivered"))
    return paying(*body, events=events, blocks=program["blocks"], held=held)


def _payment(random: Random, ticks: int, deploys: bool) -> Node:
    safeguards = [random.choice(_SAFEGUARDS)] * 2
    if deploys:
        safeguards[random.random() < 0.25] = random.choice([*_SAFEGUARDS, "none", "none", "none", "none"])
    return payment(
        # A slow payment loses its races.
        ticks + random.choice([0, 3, 6]),
        (safeguards[0], safeguards[1]),
        unheard=random.choice([0, 0, 0, 1]),
        lost=random.choice([0, 1, 1, 2]),
        search_down=random.choice([0, 0, 2, 9]),
        answer=random.choice(_ANSWERS),
        undo=random.random() < 0.5,
        approve=random.random() < (0.6 if deploys else 0.1),
        fails=random.random() < 0.05,
    )


def _tried_again(random: Random, node: Node) -> Node:
    """Often puts a node into a retry loop. A race raises nothing, so the loop may also try again after any outcome."""
    if node["op"] == "start" or random.random() < 0.25:
        return node
    has_race = any("branches" in inner or "meanwhile" in inner for inner in walk(node))
    ending = [throw("not enough")] if random.random() < (0.6 if has_race else 0.1) else []
    return programs.retry(random.randint(2, 3), node, *ending)


def _events(random: Random, shared: str) -> list[Node]:
    def chance(share: float) -> bool:
        return random.random() < share

    events = [event(shared, random.randint(0, 5))] if shared else []
    events += [event("cancel", random.randint(0, 6))] if chance(0.25) else []
    events += [event("fork", random.randint(0, 6), insists=chance(0.3))] if chance(0.1) else []
    events += [event("cancel", late=True)] if chance(0.7) else []
    for op in random.choices(["retry", "retry", "fork", "undo", "settle"], k=random.randint(0, 3)):
        more = {"retry": {"careless": chance(0.5)}, "fork": {"from_step": chance(0.6)}}.get(op, {})
        events.append(event(op, late=True, insists=chance(0.3), **more))
    if chance(0.4):
        # There is something to undo only until a retry or an answer lets the kept undos go on.
        later = (index for index, one in enumerate(events) if one["late"] and one["op"] != "cancel")
        events.insert(next(later, len(events)), event("undo", late=True, insists=chance(0.5)))
    return events
