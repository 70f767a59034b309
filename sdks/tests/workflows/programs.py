"""The bodies of workflows, as JSON. A list is a sequence, and its value is the list of its values.

The text of a call may contain these placeholders:

    {last}                     the latest text that the sequence has produced
    {place}                    the position of the call in the program, with the turns of loops
    {ticket}                   the next number of a counter that all branches of a function or step share
    {input}                    the input of the run
    {uuid}, {now}, {random}    the values of the context
    {uuid4}, {clock}           the same from the standard library, which a replay cannot repeat

The targets of calls:

                idempotent    at most once    pure     with approval
    steps       mail, post    charge, bill    look     refund
    tools       book, hire    pay
"""

from typing import Any

Program = Any

AT_MOST_ONCE = {"charge", "bill", "refund", "pay"}


def call(target: str, text: str = "a", *, how: dict[str, Any] | None = None, **options: Any) -> Program:
    """A call that notes its effect and returns `TARGET:TEXT`. With `undo=True`, the tool `unbook` takes it back.

    After the effect it follows `how`: `gate` waits for that gate; `ms` takes so long; `receipt` returns a text that no
    other execution has; `fail` is "declined" (until the gate "fixed" is open),
    "once" (a transient error), or "output" (a result without a JSON form).
    """
    return {"op": "call", "target": target, "text": text, "how": how or {}, "options": options}


def tool(name: str, input: object) -> Program:
    """A call of any tool by its name."""
    return {"op": "tool", "name": name, "input": input}


def model(kind: str, prompt: str, **options: Any) -> Program:
    """`ctx.llm`, or `ctx.agent` with the tool `book`."""
    return {"op": kind, "prompt": prompt, "options": options}


def plan(name: str, input: object) -> Program:
    """A stored plan."""
    return {"op": "plan", "name": name, "input": input}


def wait(kind: str, text: str, **options: Any) -> Program:
    """`sleep` with a duration, `signal` with a name, or `approve` and `ask` with a question."""
    return {"op": "wait", "kind": kind, "text": text, "options": options}


def value(text: str) -> Program:
    """A text with its placeholders filled."""
    return {"op": "value", "text": text}


def step(*body: Program, **options: Any) -> Program:
    """A step `group` with calls inside. Its arguments are `{place}` and `{last}`, but not its body."""
    return {"op": "step", "body": body, "options": options}


def workflow(*body: Program, **options: Any) -> Program:
    """A call of another workflow, which gets the body as its input."""
    return {"op": "workflow", "body": body, "options": options}


def gather(*branches: Program) -> Program:
    """Branches side by side."""
    return {"op": "gather", "branches": branches}


def race(*branches: Program, then: Program = ()) -> Program:
    """Runs `then` with the number of the first branch to end as `{last}`, and returns `[number, then, branches]`.

    A losing branch that is a single wait is cancelled, and has the value null. The others are awaited at the end.
    """
    return {"op": "race", "branches": branches, "then": then}


def loop(turns: int, *body: Program) -> Program:
    """A sequence, several times."""
    return {"op": "loop", "turns": turns, "body": body}


def branch(even: Program, odd: Program) -> Program:
    """One of two programs, by the code of the last character of `{last}`."""
    return {"op": "branch", "branches": [even, odd]}


def attempt(body: Program, handler: Program = (), *, everything: bool = False) -> Program:
    """The value of `body`, or `{"caught": CLASS, "kind": KIND, "then": handler}`.

    With `everything`, Python catches `BaseException`.
    """
    return {"op": "attempt", "body": body, "handler": handler, "everything": everything}


def always(body: Program, cleanup: Program) -> Program:
    """`try` with `finally`."""
    return {"op": "always", "body": body, "cleanup": cleanup}


def throw(error: str = "bug") -> Program:
    """Raises an ordinary error ("bug") or a subclass of `Permanent` ("declined")."""
    return {"op": "throw", "error": error}


def spawn(body: Program) -> Program:
    """Starts a branch and leaves it behind."""
    return {"op": "spawn", "body": body}


def many(count: int, *, size: int = 1, forms: bool = False) -> Program:
    """Steps side by side that note nothing, and the total size of their outputs. With `forms`, their options differ."""
    return {"op": "many", "count": count, "size": size, "forms": forms}


def note(text: str) -> Program:
    """Writes to the journal of the test, outside any step."""
    return {"op": "note", "text": text}


def block(gate: str) -> Program:
    """Waits for a gate, outside any step."""
    return {"op": "block", "gate": gate}


def pause(ms: int) -> Program:
    """A timer of the event loop."""
    return {"op": "pause", "ms": ms}


GO = wait("signal", "go")
"""The wait at which `Case.replay` finds a function suspended."""
