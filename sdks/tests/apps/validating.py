"""A worker whose tools change their input by validation. validating.mjs is the same in TypeScript."""

import json
import sys
from decimal import Decimal
from typing import Annotated

from pydantic import AfterValidator

import crane

worker = crane.Worker()


@worker.tool(idempotent=False, approve=crane.Approve(when="${input.cents > 500}"))
def pay(cents: Annotated[int, AfterValidator(lambda euros: euros * 100)]) -> int:
    print(json.dumps({"event": "paid", "cents": cents}), flush=True)
    return cents


@worker.tool(idempotent=False, approve=crane.Approve(when="${input.amount == 1000}"))
async def book(amount: Decimal) -> str:
    return str(amount)


@crane.step(approve=True)
def mail(text: str, to: str) -> None:
    pass


@worker.workflow
def reply(text: str, to: str) -> None:
    mail(text, to)


@crane.step(approve=crane.Approve(when=lambda amount: amount > 500))
def refund(amount: float) -> None:
    pass


@worker.workflow
def claim(word: str) -> None:
    refund(float(word))


if sys.argv[1:]:
    reply.run(**json.loads(sys.argv[1]))
else:
    worker.run()
