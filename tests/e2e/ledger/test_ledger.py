"""Each approved claim is paid once and booked once, and no other is, whatever the bank does and whatever is killed."""

from collections.abc import Sequence
from contextlib import nullcontext

import pytest
from audit import findings
from claims import Claim
from faults import MOMENTS, VICTIMS, Fault, kill, lose_all_workers
from office import Office, Open
from tiers import IS_FULL

SDKS = ["python", "typescript"]
BACKLOG = 200
"""The next claims and their fault wait while more than so many are not booked, so that kills last to the end."""

if IS_FULL:
    CLAIMS = 2000
    FAULTS = [kill(victims, during) for during in MOMENTS for victims in VICTIMS] * 2
    FAULTS.insert(len(FAULTS) // 2, lose_all_workers)
else:
    CLAIMS = 60
    FAULTS = [kill("a node", "a look-up"), kill("all workers", "a payment"), kill("all workers", "a commit")]


def settle(office: Office, claims: int, faults: Sequence[Fault]) -> list[str]:
    """Submits so many claims, an equal share during each fault, and returns what is wrong in the end."""

    def backlog() -> int:
        return sum(claim.is_due for claim in office.claims.values()) - len(office.company.books.receipts())

    for done, fault in enumerate(faults, 1):
        office.work_until(lambda: backlog() <= BACKLOG)
        with fault(office):
            office.submit(map(Claim, range(len(office.claims), claims * done // len(faults))))
    return findings(office, office.finish())


@pytest.mark.parametrize(("sdk", "store"), [("python", "postgresql"), ("typescript", "replicated")])
def test_each_approved_claim_is_paid_once_and_booked_once(open_office: Open, sdk: str, store: str) -> None:
    office = open_office(sdk, store)
    found = settle(office, CLAIMS, FAULTS)
    accounts = office.company.bank.accounts.values()
    office.counts["payouts"] = sum(len(account.payouts) for account in accounts)
    office.counts["found by a look-up"] = sum(any(account.searches) for account in accounts)
    print(f"{len(office.claims)} claims, {len(office.questions)} questions: {dict(office.counts)}")
    assert not found, "\n".join(found)
    for event in ("found by a look-up", "assume", "repeat", "fail", "bulk retries", "killed workers", "killed nodes"):
        assert office.counts[event], f"the test has not covered: {event}"


@pytest.mark.parametrize("sdk", SDKS)
def test_without_reconcile_a_claim_is_paid_twice(open_office: Open, sdk: str) -> None:
    # Nothing is killed, since that could hide the bank's error behind an unknown outcome, which refuses a retry.
    found = settle(open_office(sdk, without="reconcile"), 2, [lambda _: nullcontext()])
    assert found == ["claim 1 (step, APPROVED, ERROR_AFTER_PAYING) is paid 2 times"]


@pytest.mark.parametrize("sdk", SDKS)
def test_without_the_transaction_a_claim_is_booked_twice(open_office: Open, sdk: str) -> None:
    found = settle(open_office(sdk, without="transaction"), 1, [kill("all workers", "a commit")])
    assert found == ["claim 0 (step, NOT_NEEDED, NONE) is booked 2 times"]
