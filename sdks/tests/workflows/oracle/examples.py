"""Constructs and programs that several tests use, in the form of each language."""

from workflows.oracle.programs import Body, Node, program, send, signal, step, together
from workflows.programs import loop


def race(language: str, *branches: Node | Body) -> Node:
    """A race whose losers are dropped."""
    return together("wait for the first, cancel the rest" if language == "python" else "ctx.race", *branches)


def open_race(language: str, *branches: Node | Body) -> Node:
    """A race whose losers go on."""
    return together("wait for the first" if language == "python" else "Promise.race", *branches)


def timeout_of(language: str) -> str:
    """The construct that cancels its body when its time is over."""
    return "wait_for" if language == "python" else "AbortSignal.timeout"


def cart(language: str) -> Node:
    """Three signals arrive during the step 1. The waits 4 and 5 then race twice."""
    events = [send(0, "remove"), send(0, "add"), send(0, "add")]
    return program(step(), loop(2, race(language, signal("add"), signal("remove"))), events=events)
