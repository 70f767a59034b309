"""The person who cancels, retries, forks, undoes and answers. What they order is written into the books."""

import json
import re
from collections.abc import Callable
from typing import Any
from urllib.parse import quote

from workflows.oracle.ledger.books import RECONCILING, Books, Payment
from workflows.oracle.programs import Node, walk
from workflows.oracle.stage import Stage

_GUARD = {"refuse_unknown_outcomes": True}


def node_of(program: Node, claim: str) -> Node:
    """The node of the call that a claim, or the beginning of one, ends with."""
    number = int(claim.rpartition("/")[2].partition(".")[0])
    return next(node for node in walk(program) if node["id"] == number)


def claim_in(arguments: object) -> str:
    """The claim in the arguments of a call. Without one, it is the empty text, which stands for all claims."""
    found = re.search(r'"claim": "([^"]*)"', json.dumps(arguments))
    return found[1] if found else ""


class Operator:
    """Acts on the runs of one trial. The node may refuse anything, which is no fault."""

    def __init__(self, stage: Stage, program: Node, books: Books, log: Callable[[str], None]) -> None:
        self.runs: list[str] = []
        """The program's own run, and then the others as they become known."""
        self._stage = stage
        self._program = program
        self._books = books
        self._log = log

    def act(self, event: Node) -> None:
        """Carries out an event. A parent's retry may need that of its children first."""
        root = self.runs[0]
        if event["op"] == "cancel":
            self._send("cancels", root, "", method="DELETE")
        elif event["op"] == "fork":
            self._fork(root, event)
        else:
            act = {"retry": self._retry, "undo": self._undo, "settle": self._settle_ended}[event["op"]]
            for run in self.runs[::-1]:
                state = self._get(f"/runs/{run}")
                if state["status"] in ("failed", "cancelled") and (run == root or state.get("unknown_outcomes")):
                    act(run, event)

    def answer(self, wait: dict[str, Any]) -> None:
        """Answers an open wait."""
        run, step = wait["run_id"], quote(wait["step"], safe="")
        match wait["kind"]:
            case "signal":
                self._stage.request("POST", f"/runs/{run}/signals/{quote(wait['text'], safe='')}", "go")
            case "approval":
                self._send(f"approves {wait['step']}", run, f"/steps/{step}/approve", {})
            case "outcome":
                self._settle(run, wait["step"])
            case _:
                answer = self._program["held"]
                if answer == "repeat":
                    self._books.allow_repeat(claim_in(wait["divergence"]["call"]))
                for word in dict.fromkeys([answer, "fail"]):
                    if self._send(f"answers a hold with {word}", run, f"/steps/{step}/answer", word) is None:
                        break

    def _settle(self, run: str, step: str) -> None:
        path = f"/steps/{quote(step, safe='')}"
        call = self._get(f"/runs/{run}{path}")
        claim = claim_in(call.get("tool_input"))
        answer = node_of(self._program, claim).get("answer", "never") if claim else "never"
        if answer == "never":
            return
        is_paid = self._books.is_paid(claim, call.get("reference"))
        outcome = answer if answer != "truth" else "assume" if is_paid else "repeat"
        if is_paid and outcome != "assume":
            self._books.allow_repeat(claim)
        elif not is_paid and outcome == "assume":
            self._books.allow_refund(claim)
        body = {"outcome": outcome} | ({"output": "receipt"} if outcome == "assume" else {})
        self._send(f"answers for {claim} with {outcome}", run, f"{path}/answer", body)

    def _settle_ended(self, run: str, _: Node) -> None:
        for step in self._get(f"/runs/{run}").get("unknown_outcomes", ()):
            self._settle(run, step)

    def _retry(self, run: str, event: Node) -> None:
        self._allow_new_references()
        guard = {} if event.get("careless") else _GUARD
        if steps := self._send("retries", run, "/retry", guard):
            calls = {step: self._get(f"/runs/{run}/steps/{quote(step, safe='')}") for step in steps}
            claims = {step: claim_in(call.get("tool_input")) for step, call in calls.items()}
            paid = [step for step in steps if self._books.is_paid(claims[step], calls[step].get("reference"))]
            assumed = {} if event["insists"] else dict.fromkeys(paid, "receipt")
            repeated = [step for step in steps if step not in assumed]
            for step in repeated:
                self._books.allow_repeat(claims[step])
            self._send(f"retries, and repeats {repeated}", run, "/retry", {"assume": assumed, "repeat": repeated})

    def _undo(self, run: str, event: Node) -> None:
        if self._send("undoes", run, "/undo", _GUARD) is not None and event["insists"]:
            self._books.allow_refund("")
            self._send("undoes anyway", run, "/undo", {"anyway": True})

    def _fork(self, run: str, event: Node) -> None:
        calls = self._get(f"/runs/{run}")["execution_log"]
        others = [
            call["id"]
            for call in calls
            if call["status"] == "completed" and re.search(r"\.(mail|sleep|signal)[^.]*\.\d+$", call["id"])
        ]
        edits: dict[str, object] = {**_GUARD, **({"from": others[0]} if others and event.get("from_step") else {})}
        is_open = self._get(f"/runs/{run}")["status"] not in ("completed", "failed", "cancelled")
        guarded = {payment.claim for payment in self._books.standing() if self._is_guarded(payment, is_open)}
        refused = self._send(f"forks{' from ' + others[0] if 'from' in edits else ''}", run, "/fork", edits)
        if refused and event["insists"]:
            for step in refused:
                call = self._get(f"/runs/{run}/steps/{quote(step, safe='')}")
                self._books.allow_repeat(claim_in(call.get("tool_input")))
            refused = self._send(f"forks, and repeats {refused}", run, "/fork", edits | {"repeat": refused})
        if refused is None:
            self._books.note_fork(guarded)

    def _is_guarded(self, payment: Payment, is_open: bool) -> bool:
        """Whether the guard of a fork of the program's run has to see a payment, as the manual describes it."""
        top = node_of(self._program, "/".join(payment.claim.split("/")[:2]))
        if payment.safeguard in RECONCILING:
            return top["op"] != "start"
        return payment.safeguard == "once" and payment.run == self.runs[0] and not is_open

    def _allow_new_references(self) -> None:
        """A retry is an order to make again whatever is not at most once."""
        for payment in self._books.standing():
            if payment.safeguard == "reference":
                self._books.allow_repeat(payment.claim)

    def _get(self, path: str) -> dict[str, Any]:
        status, answer = self._stage.request("GET", path)
        assert status == 200, (path, status, answer)
        return answer

    def _send(self, what: str, run: str, path: str, body: object = None, method: str = "POST") -> list[str] | None:
        """Returns `None` if the node accepts the request, and otherwise the steps that its refusal names."""
        status, answer = self._stage.request(method, f"/runs/{run}{path}", body)
        assert status < 500, (path, status, answer)
        self._log(f"the operator {what} (run {self.runs.index(run)}){', in vain' if status >= 300 else ''}")
        if status < 300 and path == "/fork":
            self.runs.append(answer["run_id"])
        if status < 300:
            return None
        details: dict[str, list[str]] = answer.get("details", {})
        return details.get("steps") or details.get("unknown_outcomes", [])
