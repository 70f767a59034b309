"""Payments that go wrong in several ways. The bank is a file for each claim, with a line for each payment."""

from pathlib import Path

import crane

worker = crane.Worker()


def transfer(claim: str) -> int:
    with Path(claim).open("a") as account:
        print(crane.current().reference, file=account)
    return len(Path(claim).read_text().split())


def find_payout(claim: str) -> str | None:
    return "found" if Path(f"{claim} is listed").exists() else None


@crane.step(reconcile=find_payout)
def pay(claim: str, cents: int) -> str:
    if transfer(claim) == 1:
        raise ConnectionError("the bank has closed the connection")
    return "paid again"


@worker.tool
def release(claim: str) -> None:
    Path(f"{claim} is released").touch()


@crane.step(undo=release)
def reserve(claim: str) -> None:
    pass


@worker.workflow
def settle(claim: str) -> str:
    reserve(claim)
    return pay(claim, 70_000)


@worker.tool(idempotent=False)
def wire(claim: str, cents: int) -> str:
    transfer(claim)
    raise KeyError("receipt")


@crane.step(idempotent=False)
def pay_once(claim: str, cents: int) -> str:
    transfer(claim)
    raise KeyError("receipt")


@worker.workflow
def careless(claim: str) -> str:
    return pay_once(claim, 70_000)


@crane.step(
    approve=crane.Approve(
        text=lambda cents: f"Pay {cents / 100:.2f} EUR for this claim?",
        groups=["finance"],
        not_submitter=True,
        timeout="3d",
    )
)
def refund(cents: int, purpose: str, receipt: crane.File) -> None:
    pass


@worker.workflow
def expense(purpose: str, receipt: crane.File) -> None:
    refund(70_000, purpose, receipt)


worker.run()
