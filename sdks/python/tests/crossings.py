"""Sends a value over each border of a workflow, and tells what has arrived and which warnings the run has."""

import uuid
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import crane

sent: dict[str, Any] = {}
arrived: dict[str, Any] = {}


@dataclass
class Crossing:
    arrived: Any
    warnings: list[str]


def typed(function: Callable[..., Any], hint: Any, name: str) -> Any:
    """Gives a function a name of its own, and this type as that of `value`, or else of its result."""
    takes_value = "value" in function.__annotations__
    function.__annotations__ = {"case": str, "value" if takes_value else "return": hint}
    function.__name__ = function.__qualname__ = f"{function.__name__}_{name}"
    return function


def do_nothing(case: str, value: Any) -> None:
    pass


class Borders:
    """The workflows and tools for values of one type. Sender and receiver find a value by the name of its case."""

    BLIND = ("signal", "answer", "named_start", "named_inner", "named_tool")
    """The paths whose senders do not know the type."""
    PATHS = ("start", "thread", "inner", "child", "started", "tool", "undo", "look_up", *BLIND)
    RESULTS = ("result", "inner_result", "child_result", "tool_result", "found")

    def __init__(self, worker: crane.Worker, name: str, hint: Any) -> None:
        def receiver(role: str) -> Any:
            def receive(case: str, value: Any):
                arrived[case] = value

            return typed(receive, hint, f"{role}_{name}")

        def sender(role: str) -> Any:
            def send(case: str):
                return sent[case]

            return typed(send, hint, f"{role}_{name}")

        def lose(case: str, value: Any):
            raise crane.OutcomeUnknown("no answer")

        def lose_result(case: str):
            raise crane.OutcomeUnknown("no answer")

        def look(case: str, value: Any) -> object:
            arrived[case] = value
            return True

        # Each call that is looked up has failed.
        breaker = {"failures_in_a_row": 0, "minimum_calls": 1000}
        self.hint, self.name = hint, name
        self.flow, self.tool = worker.workflow(receiver("flow")), worker.tool(receiver("tool"))
        self.turn = worker.workflow(thread="case")(receiver("turn"))
        self.flow_result, self.tool_result = worker.workflow(sender("flow")), worker.tool(sender("tool"))
        self.looked_up = worker.tool(reconcile=look, breaker=breaker)(typed(lose, hint, name))
        self.found = worker.tool(reconcile=lambda case: sent[case], breaker=breaker)(typed(lose_result, hint, name))
        self.undone = crane.step(name=f"undone_{name}", undo=self.tool)(do_nothing)

        @worker.workflow(name=f"outer_{name}")
        def outer(ctx: crane.sync.Flow, case: str, path: str) -> str | None:
            return self._inside(ctx, case, path)

        self.outer = outer

    def _inside(self, ctx: crane.sync.Flow, case: str, path: str) -> str | None:
        receivers = {"inner": self.flow, "child": self.flow.options(child=True), "tool": self.tool}
        senders = {"inner_result": self.flow_result, "child_result": self.flow_result.options(child=True)}
        senders |= {"tool_result": self.tool_result, "found": self.found}
        if path == "started":
            return self.flow.start(case, sent[case]).run_id
        if path in ("signal", "answer"):
            arrived[case] = (ctx.signal if path == "signal" else ctx.ask)("value", self.hint)
        elif path == "named_inner":
            ctx.workflow(f"receive_flow_{self.name}", {"case": case, "value": sent[case]})
        elif path == "named_tool":
            ctx.call(f"receive_tool_{self.name}", {"case": case, "value": sent[case]})
        elif path in senders:
            arrived[case] = senders[path](case)
        elif path == "undo":
            self.undone(case, sent[case])
            raise crane.Permanent("undo it")
        else:
            receivers.get(path, self.looked_up)(case, sent[case])
        return None

    def cross(self, client: crane.sync.Client, path: str, value: object) -> Crossing:
        """Raises if the value is refused."""
        sent[case := uuid.uuid4().hex] = value
        if path in ("start", "thread"):
            (run := (self.flow if path == "start" else self.turn).start(case, value)).result()
        elif path == "named_start":
            started = client.submit(workflow=f"receive_flow_{self.name}", input={"case": case, "value": value})
            (run := self.flow.handle(started.run_id)).result()
        elif path == "result":
            arrived[case] = (run := self.flow_result.start(case)).result()
        else:
            run = self._through_outer(client, case, path)
        runs = [run.get(), *(client.list(parent=run.run_id) if path.startswith("child") else ())]
        messages = [one.message for run in runs for one in run.warnings or () if one.kind == "changed_value"]
        return Crossing(arrived.pop(case), messages)

    def _through_outer(self, client: crane.sync.Client, case: str, path: str) -> crane.sync.RunHandle[Any]:
        run = self.outer.start(case, path)
        if path == "signal":
            run.signal("value", sent[case])
        elif path == "answer":
            step = next(event.step for event in client.events(run) if event.type == "step_waiting")
            client.answer(run, step or "", sent[case])
        try:
            started = run.result(timeout=60)
        except crane.Permanent:
            if path != "undo" or case not in arrived:
                raise
            return run
        if started:
            (run := self.flow.handle(started)).result()
        return run
