# prints: Pay 700.00 EUR for claim 7?
# prints: booked [(7, 'receipt-1')]
import sqlite3
from contextlib import closing

import crane


class Bank:
    """Has no idempotency keys, but can search its payouts."""

    def __init__(self) -> None:
        self.payouts: list[str] = []

    def pay(self, cents: int, reference: str) -> str:
        self.payouts.append(reference)
        return f"receipt-{len(self.payouts)}"

    def find(self, reference: str) -> str | None:
        return f"receipt-{self.payouts.index(reference) + 1}" if reference in self.payouts else None


bank = Bank()


def find_payout(claim: int) -> str | None:
    return bank.find(reference=f"claim-{claim}")


@crane.step(
    approve=crane.Approve(
        when=lambda cents: cents > 50_000,
        text=lambda claim, cents: f"Pay {cents / 100:.2f} EUR for claim {claim}?",
        groups=["finance"],
        not_submitter=True,
        timeout="3d",
    ),
    reconcile=find_payout,
    timeout="30s",
)
def pay(claim: int, cents: int) -> str:
    return bank.pay(cents, reference=f"claim-{claim}")


@crane.transaction(lambda: sqlite3.connect("books.db"))
def book(db: sqlite3.Connection, claim: int, receipt: str) -> None:
    db.execute("INSERT INTO bookings VALUES (?, ?)", [claim, receipt])


@crane.workflow
def settle(claim: int, cents: int) -> str:
    try:
        receipt = pay(claim, cents)
    except (crane.Rejected, crane.Expired):
        return "not approved"
    book(claim, receipt)
    return "paid"


with closing(sqlite3.connect("books.db")) as books:
    books.execute("CREATE TABLE IF NOT EXISTS bookings (claim integer, receipt text)")

    with crane.testing.server() as server:
        server.lose_answer(pay)
        run = settle.options(key="claim-7", on_behalf_of="ada@example.com").start(7, 70_000)
        print(server.question(run).text)
        server.approve(run, by="fay@example.com", groups=["finance"])
        assert run.result() == "paid"
        assert len(bank.payouts) == 1

    print("booked", books.execute("SELECT * FROM bookings").fetchall())
