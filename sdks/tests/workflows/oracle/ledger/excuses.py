"""What may excuse a second payment. Each excuse covers one payment of a claim, and only one that it is about."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import Enum

AT_MOST_ONCE = ("search", "ask", "once")


class Reason(Enum):
    """Why a claim may be paid again, with the rule of the manual that says so. Of two that fit, the first counts."""

    CALL_WARNED = "warning: on the call that pays"
    """An equal call "is made, with `repeated_effect`" (effects-reference.md, Equal calls)."""
    RETRY_WARNED = "warning: on a call that was started over"
    """ "A retry repeats a call that raised an error", with the warning (retries.md)."""
    FORK_WARNED = "warning: on a fork, naming the call that it repeats"
    """A fork that may repeat a call unnamed has the warning (runs.md, Calls that a fork repeats)."""
    AROUND_WARNED = "warning: on a workflow around the call"
    """An equal call after a drop or an error "is made, with the warning" (effects-reference.md, A call inside ...)."""
    REPEAT_ANSWERED = "person: answered `repeat` for a call that had paid"
    """ "Crane believes [...] a person's `--repeat` or `--fail`" (payments.md)."""
    FAIL_ANSWERED = "person: answered `fail` for a call that had paid"
    HOLD_ANSWERED = "person: answered `repeat` for a held run"
    KEEP_ANSWERED = "person: answered `keep`, which gave the result of a call that had paid to another"
    """ "The new call gets the result of the recorded call" (changing-code.md)."""
    RETRY_NAMED = "person: named the call in a retry"
    """`--repeat STEP` of a retry or a fork "lets that call be made again" (effects-reference.md)."""
    FORK_NAMED = "person: named the call in a fork"
    RETRIED = "person: retried a run whose call is not at most once"
    """A call has a new reference after a fork, or a retry after an undo (effects-reference.md)."""
    FORKED_REPEATABLE = "person: forked a run whose call is not at most once"
    FORKED_UNPAID = "person: forked a run in which no payment of the claim stood"
    """ "If you fork a run that is still on its way to a payment, both runs will pay" (runs.md)."""
    FORKED_ALLOWED = "person: forked a run on its way to a repeat for which a person had answered `repeat`"
    """What stood in the source counts "unless a person answered `repeat` for it" (effects-reference.md)."""
    FORKED_START = "person: forked a run, which started another run again"
    """The calls of a started run are not those of the source."""
    KEPT = "program: called again, and had neither dropped the first call nor got an error"
    """An equal call that fits no other row "is made" (effects-reference.md, Equal calls)."""
    NOTHING_INSIDE = "program: called a workflow again in which no at-most-once call had paid the claim"
    """The last row of "A call inside another call"."""
    UNPROTECTED = "program: paid with a step that has no safeguard"
    UNSEEN = "program: paid with an idempotency key, and the worker was killed before Crane saw it read"
    """A call that is not at most once counts only if it "has read its `reference`", which its worker has to report."""
    REPLACES = "replaces an excused payment that was refunded"
    """A call that was undone does not stand, and a retry makes it again."""


@dataclass(frozen=True, eq=False)
class Payment:
    """One transfer of money. `call` is `RUN/ADDRESS` of its step, and `safeguard` that of the code that sent it."""

    claim: str
    call: str
    safeguard: str
    reference: str

    @property
    def run(self) -> str:
        return self.call.partition("/")[0]

    @property
    def function(self) -> str:
        """`RUN/ADDRESS` of the workflow that has made the call."""
        return self.call.rsplit(".", 2)[0]


@dataclass(frozen=True, eq=False)
class Excuse:
    """Leave to pay each claim `within` a call once more."""

    reason: Reason
    within: str
    by: str = ""
    """The function that has to make the payment, if it matters."""
    is_for_new_function: bool = False
    """Whether it is for another run of the function, and so cannot excuse a loop inside that."""
    without: frozenset[str] = frozenset()
    """The claims that it leaves out."""
    repeatable: str = ""
    """A call that has to be one of the payers, without being at most once, if it matters."""

    def fits(self, payment: Payment, beside: Sequence[Payment]) -> bool:
        """`beside` are the payments of the claim that stand."""
        is_new = all(other.function != payment.function for other in beside)
        is_by = self.by in ("", payment.function)
        has_claim = is_within(payment.claim, self.within) and payment.claim not in self.without
        payers = {it.call for it in [*beside, payment] if it.safeguard not in AT_MOST_ONCE}
        has_payer = not self.repeatable or self.repeatable in payers
        return has_claim and has_payer and is_by and (is_new or not self.is_for_new_function)


@dataclass(frozen=True)
class Warned:
    """One `repeated_effect`. `call` is `RUN/ADDRESS` of the step that it names, and `claim` is in that step's input."""

    reason: Reason
    """What it would be as an excuse for that very claim."""
    call: str
    claim: str
    runs: frozenset[str]
    """The run that has the warning, with the runs above and below it."""


def is_within(claim: str, call: str) -> bool:
    """Whether a claim is that of a call, or of one inside it. All claims are within the empty text."""
    return not call or f"{claim}/".startswith(f"{call}/")


def assign(candidates: Iterable[Sequence[Excuse]]) -> list[Excuse | None]:
    """Gives as many payments as possible an excuse of their own, each from its candidates."""
    ranks = {reason: rank for rank, reason in enumerate(Reason)}
    choices = [sorted(excuses, key=lambda excuse: ranks[excuse.reason]) for excuses in candidates]
    holders: dict[Excuse, int] = {}

    def place(payment: int, tried: set[Excuse]) -> bool:
        # An earlier payment gives its excuse up only if it can take another.
        for excuse in sorted(choices[payment], key=holders.__contains__):
            if excuse not in tried:
                tried.add(excuse)
                if excuse not in holders or place(holders[excuse], tried):
                    holders[excuse] = payment
                    return True
        return False

    for payment in range(len(choices)):
        place(payment, set())
    held = {payment: excuse for excuse, payment in holders.items()}
    return [held.get(payment) for payment in range(len(choices))]
