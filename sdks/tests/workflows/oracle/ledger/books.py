"""What the bank has done in a trial, what the program and people have asked for, and the verdict on that.

A *second payment* is one that the bank makes while an earlier one of the claim stands, that is, was not refunded. Each
is a fault unless it has an excuse of its own, which was given before it or is a warning about it.

It is also a fault to refund a claim that is not paid, if its step has a look-up and no person has ordered that.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from workflows.oracle.ledger.excuses import AT_MOST_ONCE, Excuse, Payment, Reason, Warned, assign, is_within
from workflows.oracle.programs import Node

_OF_RETRIES = (Reason.RETRY_NAMED, Reason.RETRIED)


@dataclass(frozen=True)
class Fault:
    """Faults of one `kind` probably have one cause."""

    kind: str
    claim: str
    call: str


@dataclass(frozen=True)
class Verdict:
    """The faults, and the other second payments by their excuses."""

    faults: list[Fault]
    excused: Counter[Reason]


@dataclass(frozen=True)
class _Second:
    payment: Payment
    beside: tuple[Payment, ...]
    excuses: tuple[Excuse, ...]
    """Those that had been given by then, and fit."""
    last_event: str

    def fault(self) -> Fault:
        earlier = self.beside[-1]
        where = " in a workflow" if earlier.claim.count("/") > 1 else ""
        when = f" after `{self.last_event}`" if self.last_event else ""
        return Fault(f"a payment with `{earlier.safeguard}`{where} is repeated{when}", earlier.claim, self.payment.call)


@dataclass
class Account:
    """What is known of one claim."""

    requests: int = 0
    searches: int = 0
    standing: list[Payment] = field(default_factory=list[Payment])
    seconds: list[_Second] = field(default_factory=list[_Second])
    calls: dict[str, str] = field(default_factory=dict[str, str])
    """The calls that have asked to pay, in the order of their first requests, each with its function."""
    unsettled: set[str] = field(default_factory=set[str])
    """Those of them that are running or may hide an effect."""
    to_repeat: set[str] = field(default_factory=set[str])
    """Those of them for which a person has answered `repeat`, and which have not asked to pay since."""
    reset: set[str] = field(default_factory=set[str])
    """Those of them that a retry has started over while no payment of theirs stood, and that have not asked since."""
    last_event: str = ""
    """The latest event of the program since the latest payment."""


class Books:
    """The ledger of one trial."""

    def __init__(self) -> None:
        self.accounts: dict[str, Account] = {}
        self.ordered_refunds = 0
        """The refunds of claims that were not paid, after a person's `assume` or `anyway`."""
        self._keys: set[str] = set()
        """The references that the bank takes as idempotency keys, also from later code."""
        self._served: set[str] = set()
        """The references of all payments and refunds."""
        self._excuses: list[Excuse] = []
        self._unseen: dict[str, Excuse] = {}
        """For each call whose worker was killed, an excuse that lasts until its next attempt."""
        self._written_off: set[Payment] = set()
        """The payments that Crane was told to disregard."""
        self._allowed: dict[tuple[str, str], set[Payment]] = {}
        """For each top run and workflow that was let repeat its payments, those that stood at that time."""
        self._wanted = Counter[tuple[str, str]]()
        """For each function and claim, the calls that were excused because it had kept an earlier one."""
        self._may_refund = Counter[str]()
        self._refunds: list[Fault] = []

    def account(self, claim: str) -> Account:
        return self.accounts.setdefault(claim, Account())

    def standing(self, within: str = "") -> list[Payment]:
        return [one for claim, account in self.accounts.items() if is_within(claim, within) for one in account.standing]

    def acknowledged(self, within: str = "") -> list[Payment]:
        """The payments that stand, and that Crane has to take into account."""
        return [payment for payment in self.standing(within) if payment not in self._written_off]

    def is_paid(self, claim: str, reference: str | None) -> bool:
        """Whether the payment of the call with this reference stands."""
        return any(payment.reference in (reference, "") for payment in self.account(claim).standing)

    @property
    def second_payments(self) -> int:
        """Also those with an excuse."""
        return sum(len(account.seconds) for account in self.accounts.values())

    # The bank.

    def request(self, step: Node, payment: Payment) -> str:
        """Takes a request to pay. Returns what becomes of its answer: `finish`, `lose` or `decline`."""
        account = self.account(payment.claim)
        account.requests += 1
        if payment.reference:
            self._unseen.pop(payment.call, None)
        account.calls[payment.call] = payment.function
        account.reset.discard(payment.call)
        # The books do not see drops, so any equal call counts as the repeat that a person has ordered.
        replaced = {call for call in account.to_repeat if account.calls.get(call) == payment.function}
        account.to_repeat -= replaced
        account.unsettled -= replaced
        account.unsettled.add(payment.call)
        is_lost = account.requests <= step["unheard"] + step["lost"]
        if payment.safeguard == "reference":
            self._keys.add(payment.reference)
        is_known = payment.reference in self._keys & self._served
        is_declined = step["fails"] and not is_lost and not is_known
        pays = account.requests > step["unheard"] and not is_declined and not is_known
        if not (pays and account.standing):
            self._spend_order(payment.claim)
        if pays:
            self._book(account, payment)
        return "lose" if is_lost else "decline" if is_declined else "finish"

    def search(self, step: Node, claim: str, reference: str) -> str:
        """Answers a look-up: `finish` if it finds the payment, `nothing`, or `lose` while the search is down."""
        account = self.account(claim)
        account.searches += 1
        if account.searches <= step["search_down"]:
            return "lose"
        for payment in account.standing:
            if payment.reference in (reference, ""):
                self.settle(claim, payment.call)
        return "finish" if self.is_paid(claim, reference) else "nothing"

    def refund(self, step: Node, claim: str, call: str, reference: str) -> None:
        """Takes a call's payment back, or else the claim's latest, once for each reference of the undo."""
        if reference in self._served:
            return
        self._served.add(reference)
        if standing := self.account(claim).standing:
            standing.remove(([payment for payment in standing if payment.call == call] or standing)[-1])
            self._excuses += [Excuse(Reason.REPLACES, claim)] * bool(standing)
        elif self._may_refund[claim]:
            self._may_refund[claim] -= 1
            self.ordered_refunds += 1
        elif set(step["safeguards"]) == {"search"}:
            self._refunds.append(Fault("a claim with a look-up is refunded, but is not paid", claim, call))

    # The program.

    def settle(self, claim: str, call: str) -> None:
        """Notes that Crane has learned the outcome of a call."""
        self.account(claim).unsettled.discard(call)

    def step_called_again(self, function: str, claim: str, number: int, kept: int) -> None:
        """A function makes its `number`th equal call, and has `kept` so many, which it has not dropped or seen fail."""
        account = self.account(claim)
        begun = {call for call, caller in account.calls.items() if caller == function} - account.reset
        # A replay makes a call again that has begun long ago.
        if len(begun) < number and not begun & account.unsettled and self._wants_more(function, claim, kept):
            self.excuse(Excuse(Reason.KEPT, claim, by=function))

    def workflow_called_again(
        self, function: str, call: str, kept: int, is_running: bool, other_forks: Collection[str] = ()
    ) -> None:
        """The same for a workflow. If an equal call `is_running`, that may pay what it has not paid so far.

        What the runs in `other_forks` have paid was not paid by that call.
        """
        paid = [it for it in self.acknowledged(call) if not (is_running and it.run in other_forks)]
        if self._wants_more(function, call, kept):
            reason, guarded = Reason.KEPT, frozenset[str]()
        else:
            reason, guarded = Reason.NOTHING_INSIDE, frozenset(it.claim for it in paid if it.safeguard in AT_MOST_ONCE)
        for within in {call} if is_running else {payment.claim for payment in paid}:
            self.excuse(Excuse(reason, within, is_for_new_function=True, without=guarded))
        if not is_running:
            # A step of a dropped workflow may begin a further attempt before the node learns of the drop.
            for claim, account in self.accounts.items():
                unpaid = account.unsettled - {payment.call for payment in account.standing}
                for step in unpaid if is_within(claim, call) else ():
                    self.excuse(Excuse(Reason.NOTHING_INSIDE, claim, is_for_new_function=True, repeatable=step))

    def keeps_more(self, function: str, claim: str, kept: int) -> bool:
        """Whether a function keeps a call that has not been the reason for another one yet."""
        return self._wanted[function, claim] < kept

    def lose_body(self, claim: str, call: str) -> None:
        """A worker was killed in a body, before it has told the node that this has read its reference."""
        if any(it.call == call and it.safeguard == "reference" for it in self.account(claim).standing):
            self._unseen.setdefault(call, Excuse(Reason.UNSEEN, claim))

    # People.

    def excuse(self, excuse: Excuse) -> None:
        """Allows one later payment."""
        self._excuses.append(excuse)

    def order_repeat(self, claim: str, call: str) -> None:
        """A person answers `repeat` for a call in doubt. It stays unsettled while its next attempt is to come."""
        self.account(claim).to_repeat.add(call)

    def allow_repeat(self, top: str, call: str) -> None:
        """A person answers `repeat` for a workflow that is held in the run `top`, or below it."""
        self._allowed[top, call] = set(self.standing(call))

    def pass_on_repeats(self, source: str, paid: Collection[Payment]) -> None:
        """A fork may make the allowed repeats of its source that are not among what this has `paid`."""
        for (top, call), before in self._allowed.items():
            if top == source:
                repeated = frozenset(one.claim for one in paid if one not in before)
                self.excuse(Excuse(Reason.FORKED_ALLOWED, call, is_for_new_function=True, without=repeated))

    def start_over(self, claim: str, call: str) -> None:
        """A retry has reset an unsettled call. It does not stand in the way of equal calls until it asks again."""
        account = self.account(claim)
        account.unsettled.discard(call)
        if all(payment.call != call for payment in account.standing):
            account.reset.add(call)

    def write_off(self, payment: Payment, reason: Reason) -> None:
        """A person has Crane go on as if a payment had not been made."""
        if payment not in self._written_off:
            self._written_off.add(payment)
            self.excuse(Excuse(reason, payment.claim))

    def give_result_away(self, recorded: str, held: str) -> None:
        """A person says that a recorded call was really the one that is held, so that its own claim has no call."""
        if recorded and recorded != held and self.standing(recorded):
            self.excuse(Excuse(Reason.KEEP_ANSWERED, recorded))

    def allow_refund(self, claim: str) -> None:
        """Allows one later refund of a claim that is not paid."""
        self._may_refund[claim] += 1

    def undo_anyway(self, listed: Mapping[str, str]) -> None:
        """A person orders the undos of the calls in doubt. `listed` has the claims of those that the node names."""
        unsettled = {call: claim for claim, account in self.accounts.items() for call in account.unsettled}
        self._may_refund.update({**unsettled, **listed}.values())

    def note_event(self, op: str) -> None:
        """Only tells the kinds of faults apart."""
        for account in self.accounts.values():
            account.last_event = op

    def verdict(self, warnings: Sequence[Warned] = ()) -> Verdict:
        verdict = Verdict([], Counter())
        for claim, account in self.accounts.items():
            warned = {_excuse_of(one, claim): one for one in warnings if one.claim and is_within(claim, one.claim)}
            calls = list(account.calls)
            excuses = assign([*one.excuses, *_warnings_about(one, warned, calls)] for one in account.seconds)
            verdict.excused.update(excuse.reason for excuse in excuses if excuse)
            verdict.faults.extend(one.fault() for one, it in zip(account.seconds, excuses, strict=True) if not it)
        verdict.faults.extend(self._refunds)
        return verdict

    def _wants_more(self, function: str, claim: str, kept: int) -> bool:
        """Each call that a function keeps is a reason for one more."""
        wants_more = self.keeps_more(function, claim, kept)
        self._wanted[function, claim] += wants_more
        return wants_more

    def _spend_order(self, claim: str) -> None:
        """A retry's order is also used up by a repeat that turns out to be harmless."""
        orders = (excuse for excuse in self._excuses if excuse.within == claim and excuse.reason in _OF_RETRIES)
        if order := next(orders, None):
            self._excuses.remove(order)

    def _book(self, account: Account, payment: Payment) -> None:
        beside = tuple(account.standing)
        own = [it.safeguard for it in beside if it.call == payment.call]
        if beside:
            fitting = [it for it in [*self._excuses, *self._unseen.values()] if it.fits(payment, beside)]
            # The call's last attempt had no safeguard, or a deployment has taken the key from this one.
            if own[-1:] == ["none"] or (payment.safeguard == "none" and "reference" in own):
                fitting.append(Excuse(Reason.UNPROTECTED, payment.claim))
            account.seconds.append(_Second(payment, beside, tuple(fitting), account.last_event))
        if payment.safeguard == "none" and "none" not in own:
            # Nothing keeps another call from repeating this one.
            self.excuse(Excuse(Reason.UNPROTECTED, payment.claim))
        account.last_event = ""
        account.standing.append(payment)
        self._served.add(payment.reference)


def _excuse_of(warning: Warned, claim: str) -> Excuse:
    is_around = warning.claim != claim
    return Excuse(Reason.AROUND_WARNED if is_around else warning.reason, warning.claim, is_for_new_function=is_around)


def _warnings_about(second: _Second, warned: dict[Excuse, Warned], calls: list[str]) -> Iterator[Excuse]:
    """`calls` are those of the claim, in the order in which they began."""
    call, others = second.payment.call, [payment.call for payment in second.beside]
    for excuse, warning in warned.items():
        if excuse.reason == Reason.AROUND_WARNED:
            is_about = excuse.fits(second.payment, second.beside)
        elif excuse.reason != Reason.CALL_WARNED:
            is_about = warning.call in others
        elif warning.call == call:
            is_about = call not in others
        else:
            # The call with the warning may be the first to pay, and the one that it repeats the second.
            is_about = warning.call in others and call not in others and calls.index(call) < calls.index(warning.call)
        if is_about and second.payment.run in warning.runs:
            yield excuse
