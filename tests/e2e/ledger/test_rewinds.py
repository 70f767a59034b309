"""No claim is paid or booked twice when the store loses time, if the operator follows the manual."""

from collections.abc import Sequence
from dataclasses import dataclass

import pytest
from audit import findings
from claims import MISHAPS, Claim, Decision, Mishap
from faults import start
from kit import eventually
from office import Office, Open
from rewinds import CLEAR, INSPECT, Rewind, dump, failover, follow, point_in_time, restore
from tiers import IS_FULL, longer

WAYS = [
    ("embedded", restore),
    ("replicated", restore),
    ("postgresql", dump),
    ("postgresql", point_in_time),
    ("postgresql", failover),
]
CASES = [(sdk, *way) for way in WAYS for sdk in ("python", "typescript")]
SHORT = [("typescript", "embedded", restore), ("python", "postgresql", failover)]
SHARE = len(MISHAPS) * (3 if IS_FULL else 1)
"""So many claims have each mishap, in the full form with both a step and a tool."""


@dataclass
class Day:
    """The claims, by what the rewind does to their runs."""

    kept: Sequence[Claim]
    """They are under way when the store is saved, and are paid in the time that is lost."""
    lost: Sequence[Claim]
    """They arrive and are paid in that time."""
    waiting: Sequence[Claim] = ()
    """They wait for their approval through all of that time."""
    interrupted: Sequence[Claim] = ()
    """They arrive just before the failure."""
    new: Sequence[Claim] = ()
    """They arrive after it."""


def share(number: int) -> list[Claim]:
    return [Claim(number * SHARE + offset) for offset in range(SHARE)]


BUSY_DAY = Day(
    kept=share(0),
    lost=share(3),
    waiting=[claim for claim in share(2) if claim.decision is Decision.APPROVED],
    interrupted=share(1)[::2],
    new=share(1)[1::2],
)
assert any(claim.is_due and claim.mishap is Mishap.BROKEN_SEARCH for claim in BUSY_DAY.lost)
# Both need an approval, and have no mishap.
QUIET_DAY = Day(kept=[Claim(12)], lost=[Claim(25)])


def go_through(office: Office, rewind: Rewind, day: Day, *, stops: bool = True) -> list[str]:
    """Returns what is wrong at the end of the day. Unless the operator `stops` them, all processes live on."""
    company = office.company
    processes = [*company.nodes, *company.workers] if stops else []
    due = {claim.number for claim in (*day.kept, *day.lost) if claim.is_due}
    company.bank.finds_repeats = office.hurries = True

    office.postponed = set(day.waiting)
    office.submit([*day.waiting, *day.kept])
    with rewind(company):
        office.submit(day.lost)
        office.work_until(lambda: due <= set(company.books.receipts()), lambda: due - set(company.books.receipts()))
        office.submit(day.interrupted)
        for process in processes:
            process.check_alive()
            process.kill()
    company.bank.finish_payments()
    start(office, processes)

    lost = next(run for run, claim in office.claims.items() if claim in day.lost)
    eventually(lambda: company.nodes[0].ask("GET", f"/runs/{lost}").status == 404)
    if day.waiting:
        waiting = [run for run, claim in office.claims.items() if claim in day.waiting]
        listed = follow(company, INSPECT, CRANE_SERVER=company.nodes[-1].url)
        assert waiting[-1] in listed, listed

    office.postponed = set()
    office.submit([*office.claims.values(), *day.new])
    office.work_until(lambda: not office.has_decisions())
    follow(company, CLEAR, CRANE_SERVER=company.nodes[-1].url)
    return findings(office, office.finish())


@pytest.mark.parametrize(("sdk", "store", "rewind"), [*SHORT, *longer(*(one for one in CASES if one not in SHORT))])
def test_a_rewind_pays_and_books_nothing_twice(open_office: Open, sdk: str, store: str, rewind: Rewind) -> None:
    office = open_office(sdk, store)
    found = go_through(office, rewind, BUSY_DAY)
    print(f"{len(office.claims)} claims, {len(office.questions)} questions: {dict(office.counts)}")
    assert not found, "\n".join(found)
    # Crane cannot know that these were not paid.
    assert set(BUSY_DAY.waiting) <= {question.claim for question in office.questions.values()}
    assert office.company.nodes[-1].api("GET", "/rewind")["shown"] is None


@pytest.mark.parametrize("sdk", longer("python", "typescript"))
def test_running_nodes_notice_a_lossy_failover(open_office: Open, sdk: str) -> None:
    found = go_through(open_office(sdk, "postgresql", without="marking"), failover, BUSY_DAY, stops=False)
    assert not found, "\n".join(found)


@pytest.mark.parametrize(("store", "rewind"), [WAYS[0], *longer(*WAYS[1:])])
def test_without_marking_and_detection_claims_are_paid_twice(open_office: Open, store: str, rewind: Rewind) -> None:
    found = go_through(open_office("python", store, without="marking"), rewind, QUIET_DAY)
    for claim in (*QUIET_DAY.kept, *QUIET_DAY.lost):
        assert f"{claim} is paid 2 times" in found
