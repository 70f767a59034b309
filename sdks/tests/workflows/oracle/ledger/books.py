"""What the bank has done in a trial and what people have ordered, and the verdict on that.

A claim is paid twice if the bank pays it while an earlier payment stands, that is, was not refunded. That is a fault
unless a run has the warning `repeated_effect`, or the claim has an *excuse* by then:

* A person has ordered the repeat, or has given a wrong answer.
* The program has asked for both payments: it had read the first result, or has made both calls side by side.
* A request for it came from code without a safeguard.

It is also a fault to refund a claim that is not paid, if its step has a look-up and no person has claimed that it is.
"""

from dataclasses import dataclass, field

from workflows.oracle.programs import Node

RECONCILING = ("search", "ask")


@dataclass(frozen=True)
class Payment:
    """One transfer of money. `safeguard` is that of the code which has sent it."""

    claim: str
    run: str
    safeguard: str
    reference: str


@dataclass(frozen=True)
class Fault:
    """Faults of one `kind` probably have one cause."""

    kind: str
    claim: str


@dataclass
class Account:
    """What the bank knows of one claim."""

    requests: int = 0
    searches: int = 0
    standing: list[Payment] = field(default_factory=list[Payment])
    last_event: str = ""
    """The latest event of the program since the latest payment."""


def _kind_of_repeat(account: Account) -> str:
    earlier = account.standing[-1]
    where = " in a workflow" if earlier.claim.count("/") > 1 else ""
    when = f" after `{account.last_event}`" if account.last_event else ""
    return f"a payment with `{earlier.safeguard}`{where} is repeated{when}"


def is_within(claim: str, call: str) -> bool:
    """Whether a claim is that of a call, or of one inside it. All claims are within the empty text."""
    return not call or f"{claim}/".startswith(f"{call}/")


class Books:
    """The ledger of one trial."""

    def __init__(self) -> None:
        self.accounts: dict[str, Account] = {}
        self.second_payments = 0
        """Also those with an excuse or a warning."""
        self._keys: set[str] = set()
        """The references that the bank takes as idempotency keys, also from later code."""
        self._served: set[str] = set()
        """The references of all payments and refunds."""
        self._may_repeat: set[str] = set()
        self._may_refund: set[str] = set()
        self._forks: list[set[str]] = []
        """For each fork, the claims that its guard has had to see."""
        self._repeats: list[Fault] = []
        self._refunds: list[Fault] = []

    def account(self, claim: str) -> Account:
        return self.accounts.setdefault(claim, Account())

    def request(self, step: Node, payment: Payment) -> str:
        """Takes a request to pay. Returns what becomes of its answer: `finish`, `lose` or `decline`."""
        account = self.account(payment.claim)
        account.requests += 1
        is_lost = account.requests <= step["unheard"] + step["lost"]
        if payment.safeguard == "reference":
            self._keys.add(payment.reference)
        is_known = payment.reference in self._keys & self._served
        is_declined = step["fails"] and not is_lost and not is_known
        if account.requests > step["unheard"] and not is_declined and not is_known:
            self._book(account, payment)
        # Crane makes further attempts of such a call, also under later code.
        if payment.safeguard == "none":
            self.allow_repeat(payment.claim)
        return "lose" if is_lost else "decline" if is_declined else "finish"

    def search(self, step: Node, claim: str, reference: str) -> str:
        """Answers a look-up: `finish` if it finds the payment, `nothing`, or `lose` while the search is down."""
        account = self.account(claim)
        account.searches += 1
        if account.searches <= step["search_down"]:
            return "lose"
        return "finish" if self.is_paid(claim, reference) else "nothing"

    def refund(self, step: Node, claim: str, reference: str) -> None:
        """Takes a claim's latest payment back, once for each reference of the undo."""
        if reference in self._served:
            return
        self._served.add(reference)
        if standing := self.account(claim).standing:
            standing.pop()
        elif set(step["safeguards"]) == {"search"} and not any(is_within(claim, one) for one in self._may_refund):
            self._refunds.append(Fault("a claim with a look-up is refunded, but is not paid", claim))

    def is_paid(self, claim: str, reference: str | None) -> bool:
        """Whether the payment of the call with this reference stands."""
        return any(payment.reference in (reference, "") for payment in self.account(claim).standing)

    def allow_repeat(self, call: str) -> None:
        """Excuses later payments of the claims within a call."""
        self._may_repeat.add(call)

    def allow_refund(self, call: str) -> None:
        """Excuses later refunds of the claims within a call."""
        self._may_refund.add(call)

    def note_event(self, op: str) -> None:
        """Only tells the kinds of faults apart."""
        for account in self.accounts.values():
            account.last_event = op

    def note_fork(self, guarded: set[str]) -> None:
        """A fork is an order to make the calls that its source has yet to make, and those that its guard cannot see."""
        self._forks.append(guarded)

    def standing(self) -> list[Payment]:
        return [payment for account in self.accounts.values() for payment in account.standing]

    def verdict(self, is_warned: bool) -> Fault | None:
        """The first fault. `is_warned` says whether a run of the trial has the warning `repeated_effect`."""
        return next(iter([*([] if is_warned else self._repeats), *self._refunds]), None)

    def _book(self, account: Account, payment: Payment) -> None:
        claim = payment.claim
        if account.standing:
            self.second_payments += 1
            is_ordered = any(is_within(claim, call) for call in self._may_repeat)
            if not is_ordered and all(claim in guarded for guarded in self._forks):
                self._repeats.append(Fault(_kind_of_repeat(account), claim))
        account.last_event = ""
        account.standing.append(payment)
        self._served.add(payment.reference)
