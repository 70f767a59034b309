"""Stands for the systems that you already have: the books, and the chat in which approvers get their links."""

import re
from pathlib import Path

import crane
from pydantic import BaseModel


class Invoice(BaseModel):
    supplier: str
    number: str
    total: float


def book(invoice: Invoice, scan: crane.File) -> str:
    """Files an invoice under its supplier and number. To book it again changes nothing."""
    # A model has read these from a stranger's document, so they must not choose a folder.
    path = Path("booked", re.sub(r"[^\w-]+", "_", f"{invoice.supplier} {invoice.number}") + ".pdf")
    scan.save(path)
    print(f"booked {invoice.number} of {invoice.supplier}: {invoice.total:.2f} EUR", flush=True)
    return str(path)


def tell_approver(number: str, link: str) -> None:
    """Sends the link at which an invoice is approved."""
    print(f"please check {number}: {link}", flush=True)
