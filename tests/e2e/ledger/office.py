"""The people: they submit claims, decide approvals, retry whatever has failed, and answer from the bank's ledger.

They act on what Crane shows at the moment, and try again later if a request fails. So they need not know of faults.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from http.client import HTTPException
from itertools import cycle
from typing import Any
from urllib.parse import quote

from claims import Claim, Decision, Mishap
from company import Company
from kit import Received, bearer, eventually

PATIENCE = 400
"""A claim can be in doubt several times, each time for a minute."""


@dataclass
class Question:
    """A question for the outcome of a payment."""

    claim: Claim
    since: datetime
    searches: list[bool]
    """What the bank had answered to searches by then."""


class Office:
    """If it `hurries`, it asks for the next look at once where that cannot find anything."""

    def __init__(self, company: Company, *, hurries: bool) -> None:
        self.company, self.hurries = company, hurries
        self.claims: dict[str, Claim] = {}
        """The submitted claims, by the ids of their runs."""
        self.questions: dict[tuple[str, str], Question] = {}
        self.absences: list[tuple[datetime, datetime]] = []
        """The times at which it has sent all workers away."""
        self.postponed: set[Claim] = set()
        """The claims whose approvers are away."""
        self.counts: Counter[str] = Counter()
        self._nodes = cycle(company.nodes)

    def submit(self, claims: Iterable[Claim]) -> None:
        """Starts a run for each claim that has none."""
        for claim in claims:
            self._submit(claim)

    def work_until(self, is_done: Callable[[], object], explain: Callable[[], object] | None = None) -> None:
        def work() -> None:
            for wait in self._waits("approval"):
                self._decide(wait)
            for wait in self._waits("outcome"):
                self._answer(wait)
            self._retry_all()
            if self.hurries:
                self._hurry()

        eventually(lambda: is_done() or work(), explain, pause=0.3 if self.hurries else 1, patience=PATIENCE)

    def finish(self) -> dict[Claim, Any]:
        """Works until each run has completed or refuses a retry, and returns the runs."""
        left, runs = list(self.claims), {}

        def have_ended() -> bool:
            while left and (response := self._ask("GET", f"/runs/{left[-1]}")):
                run = runs[self.claims[left[-1]]] = response.json
                if run["status"] != "completed" and not (run["completed_at"] and run.get("unknown_outcomes")):
                    break
                left.pop()
            return not left

        def explain() -> str:
            events = self.company.nodes[0].crane("runs", "events", left[-1], code=None).stdout
            return f"{self.claims[left[-1]]} is stuck:\n{events}"

        self.work_until(have_ended, explain)
        return runs

    def has_workers(self) -> bool:
        """Whether all workers serve."""
        for worker in self.company.workers:
            worker.check_alive()
        listed = self._ask("GET", "/workers")
        return bool(listed) and all(f':{worker.process.pid}"' in listed.text for worker in self.company.workers)

    def has_decisions(self) -> bool:
        """Whether an approval is open that somebody will answer."""
        return any(self.claims[wait["run_id"]].decision is not Decision.EXPIRED for wait in self._waits("approval"))

    def _ask(self, method: str, path: str, body: object = None, by: str = "app", key: str = "") -> Received | None:
        """Returns the response of the next node, if it is a success."""
        with suppress(OSError, HTTPException):
            response = next(self._nodes).ask(method, path, body, bearer(by) | ({"idempotency-key": key} if key else {}))
            # A node that has just started repeats nothing before it has heard the workers, so the person tries again.
            if response.status == 422 and "a worker may still be running the call" in response.text:
                return None
            assert response.status not in (400, 401, 422, 500), f"{method} {path}: {response.text}"
            return response if response.status < 300 else None
        return None

    def _submit(self, claim: Claim) -> None:
        request = {
            "workflow": "settle",
            "input": {"claim": claim.number, "cents": claim.cents, "way": claim.way},
            "on_behalf_of": "fay" if claim.decision is Decision.OWN else "ada",
        }
        response = eventually(lambda: self._ask("POST", "/runs", request, key=f"claim-{claim.number}"))
        self.claims[response.json["run_id"]] = claim

    def _waits(self, kind: str) -> Iterator[Any]:
        if response := self._ask("GET", f"/waits?kind={kind}&limit=100"):
            yield from response.json

    def _reply(self, wait: Any, verb: str, body: object = None, by: str = "app") -> Received | None:
        path = f"/runs/{wait['run_id']}/steps/{quote(wait['step'])}/{verb}?since={quote(wait['since'])}"
        return self._ask("POST", path, body, by)

    def _decide(self, wait: Any) -> None:
        claim = self.claims[wait["run_id"]]
        assert claim.decision is not Decision.NOT_NEEDED, f"{claim} asks for an approval"
        assert wait["text"].startswith(f"Pay {claim.cents} cents for claim {claim.number}?")
        if claim in self.postponed:
            return
        if claim.decision in (Decision.APPROVED, Decision.OWN):
            self._reply(wait, "approve", by="fay")
        if claim.decision in (Decision.REJECTED, Decision.OWN):
            self._reply(wait, "reject", by="finn")
        if claim.decision is Decision.EXPIRED:
            self._ask("POST", f"/runs/{wait['run_id']}/skip-timer")

    def _answer(self, wait: Any) -> None:
        claim = self.claims[wait["run_id"]]
        account = self.company.bank.account(claim)
        question = Question(claim, datetime.fromisoformat(wait["since"]), account.searches.copy())
        self.questions.setdefault((wait["run_id"], wait["since"]), question)
        if account.is_delayed:
            account.missed.set()
            return
        # A person knows only the reference that the question shows.
        if receipt := self.company.bank.find(claim, wait["outcome"]["reference"]):
            answer = {"outcome": "assume", "output": receipt}
        else:
            answer = {"outcome": "repeat" if claim.is_repeated or wait["outcome"].get("rewound") else "fail"}
        if self._reply(wait, "answer", {**answer, "attempt": wait["outcome"]["attempt"]}):
            self.counts[answer["outcome"]] += 1

    def _retry_all(self) -> None:
        request = {"action": "retry", "filter": {"status": "failed", "plan": "settle"}}
        preview = self._ask("POST", "/runs/bulk?preview=true", request)
        failed = preview.json["count"] if preview else 0
        if failed and self._ask("POST", "/runs/bulk", {**request, "expect": failed}):
            self.counts["bulk retries"] += 1

    def _hurry(self) -> None:
        for run, claim in self.claims.items():
            account = self.company.bank.account(claim)
            is_futile = claim.mishap is Mishap.BROKEN_SEARCH or not (account.is_delayed or account.payouts)
            if is_futile and account.searches:
                path = f"/runs/{run}/steps/settle.{'transfer' if claim.way == 'tool' else 'pay'}.1"
                if (
                    (step := self._ask("GET", path))
                    and (doubt := step.json.get("in_doubt"))
                    and "asked_at" not in doubt
                ):
                    self._ask("POST", f"{path}/try-now")


Open = Callable[..., Office]
"""The fixture `open_office`."""
