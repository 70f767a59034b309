"""Runs programs without Crane, in an interpreter of their language and under a virtual clock."""

import functools
import json
import subprocess
import threading
from collections import Counter
from collections.abc import Iterator

from workflows.oracle.programs import Node, walk
from workflows.oracle.rules import Message, Rules, callers
from workflows.oracle.state import Function, Undecided
from workflows.oracle.traces import ROOT, Action, End, Move, RunState, Trace
from workflows.sites import command

_MOST_MOVES = 100


class Plain:
    """The process of one language's interpreter. Any thread may use it."""

    def __init__(self, language: str) -> None:
        self.language = language
        pipe = subprocess.PIPE
        self._process = subprocess.Popen(command(language, "oracle/plain"), stdin=pipe, stdout=pipe, text=True)
        self._lock = threading.Lock()
        # A program is traced when it is drawn, and again for each mode.
        self._trace = functools.lru_cache(2000)(self._run)

    def trace(self, program: Node) -> Trace:
        """Runs a program until all its runs have ended. Raises `Undecided`."""
        return self._trace(json.dumps(program))

    def close(self) -> None:
        self._process.communicate()

    def _run(self, text: str) -> Trace:
        program = json.loads(text)
        with self._lock:
            rules = Rules(self._ask, self.language)
            try:
                moves = tuple(_moves(rules, program))
            finally:
                self._ask({"do": "reset"})
        ended = [move.action.place for move in moves if move.action.do == "skip"]
        waits = [call.wait for call in rules.calls.values() if call.op in ("sleep", "signal")]
        return Trace(program, moves, (*ended, *(wait.place for wait in waits if wait.place not in ("", *ended))))

    def _ask(self, command: Message) -> Message:
        assert self._process.stdin and self._process.stdout
        print(json.dumps(command), file=self._process.stdin, flush=True)
        return json.loads(self._process.stdout.readline())


def _moves(rules: Rules, program: Node) -> Iterator[Move]:
    ended: set[str] = set()
    for count, action in enumerate(_actions(rules, program)):
        if count > _MOST_MOVES:
            raise Undecided("the program is too long")
        rules.settle()
        tops = [one for one in _tops(rules) if one.place not in ended]
        ended |= {top.place for top in tops if top.is_closed}
        # A child that is stopped in the move that has called it may never have been created.
        tops = [top for top in tops if not (top.stopped and top.caller and top.caller.is_new)]
        yield Move(
            time=rules.clock.now,
            action=action,
            notes=tuple(rules.notes),
            runs={top.place: _state(rules, top) for top in tops},
            stopped={place: function.stopped for place, function in rules.functions.items() if function.stopped},
            may_undo=frozenset(place for top in _tops(rules) for place in rules.undos(top.run)[1]),
            may_interrupt=frozenset(place for place, call in rules.calls.items() if rules.may_be_told(call)),
        )
        rules.notes.clear()
        for call in rules.calls.values():
            call.is_new = call.is_unsure = False


def _actions(rules: Rules, program: Node) -> Iterator[Action]:
    """Carries out each action before it yields it. An event comes after what the clock has for the same tick."""
    rules.start(program)
    yield Action("start")
    events: list[Node] = sorted(program["events"], key=lambda event: event["at"])
    while not all(function.is_closed for function in rules.functions.values()):
        due = rules.clock.next_time
        if events and (due is None or events[0]["at"] < due):
            event = events.pop(0)
            rules.clock.now = event["at"]
            yield from _happen(rules, event)
        elif due is not None:
            rules.act(action := rules.clock.advance())
            yield action
        else:
            # Only signals can move the program on, so it gets the one that it has waited for the longest.
            wait = next(call for call in rules.calls.values() if call.stage == "open" and call.op == "signal")
            yield _send(rules, rules.functions[wait.function.run.place], wait.node["name"])


def _happen(rules: Rules, event: Node) -> Iterator[Action]:
    if event["op"] == "send":
        for top in _tops(rules):
            listens = top.place == ROOT or any(node.get("name") == event["name"] for node in walk(top.node))
            if listens and not top.is_closing:
                yield _send(rules, top, event["name"])
    elif event["op"] == "kill the worker":
        rules.kill_worker()
        yield Action("kill")
    elif rules.functions[ROOT].is_running:
        rules.cancel_run()
        yield Action("cancel")


def _send(rules: Rules, top: Function, name: str) -> Action:
    return Action("send", run=top.place, name=name, data=rules.send(top.run, name).data)


def _tops(rules: Rules) -> list[Function]:
    """The first function of each run."""
    return [function for function in rules.functions.values() if function.place == function.run.place]


def _state(rules: Rules, top: Function) -> RunState:
    functions = [function for function in rules.functions.values() if function.run is top.run]
    closing = [one for one in functions if any(up.is_closing and not up.is_closed for up in callers(one))]
    return RunState(
        waits=tuple(call.wait for one in functions for call in one.open_calls("sleep", "signal")),
        closing_waits=tuple(wait for one in closing for wait in one.stopped_waits),
        stopped_waits={wait: one.stopped for one in functions for wait in one.stopped_waits},
        end=_end(rules, top) if top.is_closed else None,
    )


def _end(rules: Rules, top: Function) -> End:
    run = top.run
    undos, _ = rules.undos(run)
    return End(
        status="cancelled" if top.stopped else "failed" if top.has_failed else "completed",
        outcome=None if top.stopped else top.outcome,
        unused_signals=dict(Counter(signal.name for signal in run.signals)),
        undos=frozenset(undos),
        undo_order=tuple(call.place for call in reversed(run.completed) if call.place in undos),
        warnings=frozenset(run.warnings),
        needless_warnings=frozenset(rules.needless_warnings(run)),
    )
