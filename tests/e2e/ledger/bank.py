"""A bank without idempotency keys, which pays whatever it is sent. It also stands for the company's other services."""

import threading
import uuid
from collections import Counter, defaultdict
from collections.abc import Callable, Generator
from contextlib import contextmanager
from dataclasses import dataclass, field

from claims import Claim, Mishap
from kit import PATIENCE, Request, Response, Server, eventually

HELD_REQUESTS = 4


@dataclass
class Payout:
    cents: int
    reference: str
    approver: str | None
    receipt: str = field(default_factory=lambda: str(uuid.uuid4()))


@dataclass
class Account:
    """All that the bank has seen of a claim."""

    payouts: list[Payout] = field(default_factory=list)
    searches: list[bool] = field(default_factory=list)
    """Whether each search has found a payout."""
    requests: Counter[str] = field(default_factory=Counter)
    is_delayed: bool = False
    """Whether it has a request that it will still pay."""
    missed: threading.Event = field(default_factory=threading.Event)
    """Somebody has asked for the payout. A slow request lasts until then."""


class Bank(Server):
    def __init__(self) -> None:
        self.accounts: defaultdict[int, Account] = defaultdict(Account)
        self.finds_repeats = False
        """Whether it searches by the claim where a repeat may have changed the reference, which a rewind can lose."""
        self._lock = threading.Lock()
        self._gates: dict[str, tuple[threading.Event, list[Claim]]] = {}
        super().__init__(self._respond)

    def account(self, claim: Claim) -> Account:
        with self._lock:
            return self.accounts[claim.number]

    def find(self, claim: Claim, reference: str) -> str | None:
        """Returns the receipt of a payout."""
        by_claim = self.finds_repeats and claim.is_repeated
        return next(
            (one.receipt for one in self.account(claim).payouts if by_claim or one.reference == reference), None
        )

    def finish_payments(self) -> None:
        """Carries out the slow requests that it has."""
        with self._lock:
            asked = [account for account in self.accounts.values() if account.requests["/pay"]]
        for account in asked:
            account.missed.set()
        eventually(lambda: not any(account.is_delayed for account in asked))

    @contextmanager
    def holding(self, path: str) -> Generator[Callable[[], bool]]:
        """Carries out the requests to a path, but holds some answers back. Yields whether it holds one."""
        opened, held = self._gates[path] = threading.Event(), []
        try:
            yield lambda: bool(held)
        finally:
            opened.set()

    def _respond(self, request: Request) -> Response:
        claim = Claim(request.json.pop("claim"))
        account = self.account(claim)
        with self._lock:
            account.requests[request.path] += 1
            mishap = claim.mishap if account.requests[request.path] == 1 else Mishap.NONE
        match request.path, mishap:
            case "/pay", _:
                response = _pay(account, Payout(**request.json), mishap)
            case "/search", _:
                response = _search(account, self.find(claim, request.json["reference"]), claim.mishap)
            case ("/period", Mishap.REFUSED_BOOKING) | ("/mail", Mishap.REFUSED_MAIL):
                response = Response(403)
            case _:
                response = Response.json({})
        if response.status == 200 and (gate := self._gates.get(request.path)) and len(gate[1]) < HELD_REQUESTS:
            gate[1].append(claim)
            gate[0].wait(PATIENCE)
        return response


def _pay(account: Account, payout: Payout, mishap: Mishap) -> Response:
    match mishap:
        case Mishap.BUSY:
            return Response(429)
        case Mishap.DECLINED:
            return Response(403)
        case Mishap.LOST_REQUEST:
            raise ConnectionError
        case Mishap.SLOW_PAYMENT:
            account.is_delayed = True
            account.missed.wait(PATIENCE)

    account.payouts.append(payout)
    account.is_delayed = False

    match mishap:
        case Mishap.ERROR_AFTER_PAYING:
            return Response(500)
        case Mishap.LOST_ANSWER | Mishap.BROKEN_SEARCH:
            raise ConnectionError
        case Mishap.GARBLED_ANSWER:
            return Response.json({"transfer": {"receipt": payout.receipt}})
        case Mishap.SLOW_ANSWER:
            account.missed.wait(PATIENCE)
    return Response.json({"payout": {"receipt": payout.receipt}})


def _search(account: Account, receipt: str | None, mishap: Mishap) -> Response:
    if mishap is Mishap.BROKEN_SEARCH:
        account.searches.append(False)
        # The application's client raises NoEffect and Permanent for the first two, which says nothing of the payout.
        return Response((429, 403, 500)[len(account.searches) % 3])
    account.searches.append(receipt is not None)
    if account.requests["/pay"]:
        account.missed.set()
    return Response.json({"receipt": receipt})
