"""The person who cancels, retries, forks, undoes and answers. Each order that the node accepts goes into the books."""

import re
from collections import Counter
from collections.abc import Callable
from typing import Any
from urllib.parse import quote

from workflows.oracle.ledger.books import Books
from workflows.oracle.ledger.excuses import AT_MOST_ONCE, Excuse, Payment, Reason
from workflows.oracle.ledger.journals import call_of, claim_in, get, top_of
from workflows.oracle.programs import Node, walk
from workflows.oracle.stage import Stage

_GUARD = {"refuse_unknown_outcomes": True}


def node_of(program: Node, claim: str) -> Node:
    """The node of the call that a claim, or the beginning of one, ends with."""
    number = int(claim.rpartition("/")[2].partition(".")[0])
    return next(node for node in walk(program) if node["id"] == number)


class Operator:
    """Acts on the runs of one trial. The node may refuse anything, which is no fault."""

    def __init__(self, stage: Stage, program: Node, books: Books, log: Callable[[str], None]) -> None:
        self.runs: list[str] = []
        """The program's own run, and then the others as they become known."""
        self._forks = set[str]()
        self.done = Counter[str]()
        """The requests that the node has accepted, and those that a guard has refused."""
        self._stage = stage
        self._program = program
        self._books = books
        self._log = log

    def runs_of_other_forks(self, run: str) -> set[str]:
        """The forks that a run is no part of, with their children."""
        forks = self._forks and self._forks - {top_of(self._stage, run)}
        return {other for other in self.runs if forks and top_of(self._stage, other) in forks}

    def act(self, event: Node) -> None:
        """Carries out an event. A parent's retry may need that of its children first."""
        root = self.runs[0]
        if event["op"] == "cancel":
            self._send("cancels", root, "", method="DELETE")
        elif event["op"] == "settle":
            for run in self.runs[::-1]:
                state = get(self._stage, f"/runs/{run}")
                for step in [*state.get("unknown_outcomes", ()), *state.get("possible_effects", ())]:
                    self._settle(run, step, has_ended=True)
        elif event["op"] == "fork":
            self._fork(root, event)
        else:
            for run in self.runs[::-1]:
                state = get(self._stage, f"/runs/{run}")
                if state["status"] in ("failed", "cancelled") and (run == root or state.get("unknown_outcomes")):
                    (self._retry if event["op"] == "retry" else self._undo)(run, event)

    def answer(self, wait: dict[str, Any]) -> None:
        """Answers an open wait."""
        run, step = wait["run_id"], quote(wait["step"], safe="")
        match wait["kind"]:
            case "signal":
                self._stage.request("POST", f"/runs/{run}/signals/{quote(wait['text'], safe='')}", "go")
            case "approval":
                self._send("approvals", run, f"/steps/{step}/approve", {}, about=wait["step"])
            case "outcome":
                self._settle(run, wait["step"])
            case _:
                self._answer_hold(run, step, wait["divergence"])

    def _answer_hold(self, run: str, step: str, divergence: dict[str, Any]) -> None:
        call = claim_in(divergence.get("call"))
        for word in dict.fromkeys([self._program["held"], "fail"]):
            if self._send("answers to holds", run, f"/steps/{step}/answer", word, about=f"{word} {call}") is not None:
                continue
            if word == "keep" and call:
                self._books.give_result_away(claim_in(divergence["recorded"][:1]), call)
            elif word == "repeat" and call:
                # A step is also held for the doubt of another claim, and then repeats nothing.
                is_step = node_of(self._program, call)["op"] == "step"
                if not is_step or self._books.account(call).requests:
                    self._books.excuse(Excuse(Reason.HOLD_ANSWERED, call, is_for_new_function=not is_step))
                if not is_step:
                    self._books.allow_repeat(top_of(self._stage, run), call)
            return

    def _settle(self, run: str, step: str, has_ended: bool = False) -> None:
        call, name = call_of(self._stage, run, step), f"{run}/{step}"
        claim = call["claim"]
        answer = node_of(self._program, claim).get("answer", "never") if claim else "never"
        if answer == "never":
            return
        paid = self._paid_by(name, claim)
        outcome = answer if answer != "truth" else "assume" if paid else "fail" if has_ended else "repeat"
        body = {"outcome": outcome} | ({"output": "receipt"} if outcome == "assume" else {})
        path = f"/steps/{quote(step, safe='')}/answer"
        if self._send("answers to doubts", run, path, body, about=f"{outcome} {claim}") is not None:
            return
        if outcome == "repeat":
            self._books.order_repeat(claim, name)
        else:
            self._books.settle(claim, name)
        if outcome == "assume" and not paid:
            self._books.allow_refund(claim)
        for payment in paid if outcome != "assume" else ():
            self._books.write_off(payment, Reason.REPEAT_ANSWERED if outcome == "repeat" else Reason.FAIL_ANSWERED)

    def _retry(self, run: str, event: Node) -> None:
        refused = self._send("retries", run, "/retry", {} if event.get("careless") else _GUARD)
        if refused:
            claims = {step: call_of(self._stage, run, step)["claim"] for step in refused}
            paid = [step for step in refused if self._paid_by(f"{run}/{step}", claims[step])]
            assumed = {} if event["insists"] else dict.fromkeys(paid, "receipt")
            repeated = [step for step in refused if step not in assumed]
            named = {"assume": assumed, "repeat": repeated}
            if self._send("retries", run, "/retry", named, about=f"repeat {repeated}") is not None:
                return
            for step in assumed:
                self._books.settle(claims[step], f"{run}/{step}")
            for payment in (one for step in repeated for one in self._paid_within(f"{run}/{step}", claims[step])):
                self._books.write_off(payment, Reason.RETRY_NAMED)
        elif refused is not None:
            return
        for claim, account in self._books.accounts.items():
            for call in [call for call in account.unsettled if call.startswith(f"{run}/")]:
                if call_of(self._stage, *call.split("/", 1))["status"] in ("pending", "running"):
                    self._books.start_over(claim, call)
        for payment in self._books.acknowledged():
            if payment.safeguard == "reference":
                self._books.excuse(Excuse(Reason.RETRIED, payment.claim))

    def _undo(self, run: str, event: Node) -> None:
        refused = self._send("undos", run, "/undo", _GUARD)
        if refused is None or not event["insists"]:
            return
        # A call that was cut off stays in doubt, whatever its body reports later.
        doubts = get(self._stage, f"/runs/{run}").get("unknown_outcomes", ())
        listed = {f"{run}/{step}": call_of(self._stage, run, step)["claim"] for step in doubts}
        if self._send("undos", run, "/undo", {"anyway": True}, "anyway") is None:
            self._books.undo_anyway(listed)

    def _fork(self, run: str, event: Node) -> None:
        others = [
            call["id"]
            for call in get(self._stage, f"/runs/{run}")["execution_log"]
            if call["status"] == "completed" and re.search(r"\.(mail|sleep|signal)[^.]*\.\d+$", call["id"])
        ]
        edits: dict[str, object] = {**_GUARD, **({"from": others[0]} if others and event.get("from_step") else {})}
        refused = self._send("forks", run, "/fork", edits, about=f"from {others[0]}" if "from" in edits else "")
        named = refused if refused and event["insists"] else []
        if named:
            refused = self._send("forks", run, "/fork", edits | {"repeat": named}, about=f"repeat {named}")
        if refused is None:
            self._note_fork(run, named)

    def _note_fork(self, source: str, named: list[str]) -> None:
        """A fork is an order to make the calls that it names, and those that no guard is meant to stop."""
        for step in named:
            if claim := call_of(self._stage, source, step)["claim"]:
                self._books.excuse(Excuse(Reason.FORK_NAMED, claim))
        standing = self._books.acknowledged()
        own = [payment for payment in standing if top_of(self._stage, payment.run) == source]
        started = {one.claim for one in standing if self._is_in_started_run(one.claim)}
        guarded = {one.claim for one in own if one.safeguard in AT_MOST_ONCE}
        repeatable = {one.claim for one in own} - guarded
        for reason, claims in [(Reason.FORKED_START, started), (Reason.FORKED_REPEATABLE, repeatable)]:
            for claim in claims:
                self._books.excuse(Excuse(reason, claim, is_for_new_function=True))
        self._books.pass_on_repeats(source, own)
        paid = frozenset(started | guarded | repeatable)
        self._books.excuse(Excuse(Reason.FORKED_UNPAID, "", is_for_new_function=True, without=paid))

    def _is_in_started_run(self, claim: str) -> bool:
        return node_of(self._program, "/".join(claim.split("/")[:2]))["op"] == "start"

    def _paid_by(self, call: str, claim: str) -> list[Payment]:
        return [payment for payment in self._books.acknowledged(claim) if payment.call == call]

    def _paid_within(self, call: str, claim: str) -> list[Payment]:
        """What naming a step is about: its own payment, or those in doubt inside the child that it has started."""
        inside = [one for one in self._books.acknowledged(claim) if claim and one.claim != claim]
        return self._paid_by(call, claim) + [it for it in inside if it.call in self._books.account(it.claim).unsettled]

    def _send(
        self, what: str, run: str, path: str, body: object = None, about: str = "", method: str = "POST"
    ) -> list[str] | None:
        """Returns `None` if the node accepts the request, and otherwise the steps that its refusal names."""
        status, answer = self._stage.request(method, f"/runs/{run}{path}", body)
        assert status < 500, (path, status, answer)
        self._log(f"run {self.runs.index(run)}, {what}: {'accepted' if status < 300 else 'refused'} {about}".rstrip())
        if status < 300:
            is_old_fork = path == "/fork" and answer["run_id"] in self.runs
            if path == "/fork" and not is_old_fork:
                self.runs.append(answer["run_id"])
                self._forks.add(answer["run_id"])
            self.done[what] += not is_old_fork
            return [] if is_old_fork else None
        details: dict[str, list[str]] = answer.get("details", {})
        steps = details.get("steps") or details.get("unknown_outcomes", [])
        self.done["refusals of guards"] += bool(steps)
        return steps
