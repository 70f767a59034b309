"""A workflow that survives a crash. Run it, kill it while it charges or ships, and run it again: nobody pays twice.

It keeps a stand-in for a bank, and the shop's database, in ./checkout-data.
"""

import sqlite3
import time
from pathlib import Path

import crane

DATA = Path("checkout-data")
DATA.mkdir(exist_ok=True)


@crane.step
def reserve(item: str) -> int:
    print(f"reserved the {item}")
    return 4200


def find_receipt() -> str | None:
    receipt = f"receipt-{crane.current().reference}"
    return receipt if (DATA / receipt).exists() else None


@crane.step(
    approve=crane.Approve(when=lambda cents: cents > 50_000, text="Charge this large order?"),
    reconcile=find_receipt,  # after a crash, Crane looks for the receipt instead of charging again
)
def charge(customer: str, cents: int) -> str:
    receipt = f"receipt-{crane.current().reference}"
    (DATA / receipt).touch()
    print(f"charged {customer} {cents} cents; kill -9 me before the bank answers")
    time.sleep(5)
    return receipt


@crane.transaction(lambda: sqlite3.connect(DATA / "shop.db"))
def book(db: sqlite3.Connection, item: str, receipt: str) -> None:
    db.execute("CREATE TABLE IF NOT EXISTS sales (item text, receipt text)")
    db.execute("INSERT INTO sales VALUES (?, ?)", [item, receipt])


@crane.step
def ship(item: str) -> None:
    print(f"shipping the {item}; press Ctrl-C now, or kill -9 me")
    time.sleep(5)


@crane.workflow
def checkout(customer: str, item: str) -> str:
    cents = reserve(item)
    receipt = charge(customer, cents)
    book(item, receipt)
    ship(item)
    return f"{customer} has the {item} and {receipt}"


print(checkout.run("ada", "lamp"))
