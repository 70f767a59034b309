"""The application, which pays a claim with a step or a tool, and books it. expenses.mjs is its twin."""

import json
import os
from contextlib import closing
from functools import partial
from http.client import HTTPConnection
from typing import Any

import crane
import psycopg

BANK, BOOKS, WITHOUT = (os.environ[name] for name in ("BANK", "BOOKS", "WITHOUT"))
connect = partial(psycopg.connect, BOOKS)


def post(path: str, **body: object) -> Any:
    with closing(HTTPConnection(BANK.removeprefix("http://"))) as connection:
        connection.request("POST", path, json.dumps(body))
        response = connection.getresponse()
        if response.status != 200:
            error = {429: crane.NoEffect, 403: crane.Permanent}.get(response.status, RuntimeError)
            raise error(f"{path} has answered with {response.status}")
        return json.load(response)


def send_payout(claim: int, cents: int) -> str:
    call = crane.current()
    approver = call.approval.by if call.approval else None
    return post("/pay", claim=claim, cents=cents, reference=call.reference, approver=approver)["payout"]["receipt"]


def find_payout(claim: int) -> str | None:
    return post("/search", claim=claim, reference=crane.current().reference)["receipt"]


ONCE = {"idempotent": False, "timeout": "1m"} if WITHOUT == "reconcile" else {"reconcile": find_payout, "timeout": "4s"}
Finance = partial(crane.Approve, groups=["finance"], not_submitter=True, timeout="3d")


@crane.step(
    **ONCE,
    approve=Finance(
        when=lambda cents: cents > 50_000, text=lambda claim, cents: f"Pay {cents} cents for claim {claim}?"
    ),
)
def pay(claim: int, cents: int) -> str:
    return send_payout(claim, cents)


@crane.tool(
    **ONCE,
    approve=Finance(when="${input.cents > 50000}", text="Pay ${input.cents} cents for claim ${input.claim}?"),
    lease="5s",
    # Most first requests fail, which would keep the breaker open for minutes.
    breaker={"open_max": "5s"},
)
def transfer(claim: int, cents: int) -> str:
    return send_payout(claim, cents)


def insert(db: psycopg.Connection, claim: int, receipt: str) -> None:
    db.execute("INSERT INTO bookings VALUES (%s, %s)", [claim, receipt])
    post("/period", claim=claim)


def insert_and_commit(claim: int, receipt: str) -> None:
    with connect() as db:
        insert(db, claim, receipt)


book = crane.step(insert_and_commit) if WITHOUT == "transaction" else crane.transaction(connect)(insert)


@crane.step
def mail(claim: int) -> None:
    post("/mail", claim=claim)


@crane.workflow(lease="5s")
def settle(claim: int, cents: int, way: str) -> str:
    try:
        receipt = (transfer if way == "tool" else pay)(claim, cents)
    except crane.Rejected:
        return "rejected"
    except crane.Expired:
        return "expired"
    book(claim, receipt)
    mail(claim)
    return receipt


if __name__ == "__main__":
    crane.serve()
