"""The tools of the support desk: plain functions that call the company's systems."""

from datetime import datetime, timedelta

import crane
from fakes.web import COMPANY, post

# When a worker is silent for five seconds, another one gets its calls.
tool = crane.tool(lease=5)


@tool
def find_customer(email: str) -> dict:
    """Returns the customer with this address."""
    return post(f"{COMPANY}/customer", {"email": email})


@tool
def find_orders(email: str) -> list[dict]:
    """Returns the orders of a customer."""
    return post(f"{COMPANY}/orders", {"email": email})


@tool
def find_invoices(email: str) -> list[dict]:
    """Returns the invoices of a customer."""
    return post(f"{COMPANY}/invoices", {"email": email})


@tool
def find_parcels(email: str) -> list[str]:
    """Returns the numbers of a customer's parcels."""
    return post(f"{COMPANY}/parcels", {"email": email})


@tool
def track_parcel(number: str) -> str:
    """Returns where a parcel is."""
    return post(f"{COMPANY}/tracking", {"number": number})


@tool
def send_mail(to: str, subject: str, text: str, ctx: crane.Context) -> None:
    """Sends a mail."""
    # After a crash this call may be repeated. Its reference stays the same, so the mail service sends one mail.
    post(f"{COMPANY}/mail", {"to": to, "subject": subject, "text": text}, key=ctx.reference)


@tool
def count_answers(until: datetime) -> int:
    """Returns the number of answers in the 24 hours before a time."""
    return post(f"{COMPANY}/answers", {"since": (until - timedelta(days=1)).timestamp(), "until": until.timestamp()})


if __name__ == "__main__":
    crane.serve()
