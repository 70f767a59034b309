"""A worker that pays into the ledger in every way, each at most once. shop.mjs is its twin."""

import os
from urllib.request import urlopen

import crane

LEDGER, TIMEOUT = os.environ["LEDGER"], os.environ["TIMEOUT"]


def book(entry: str) -> str:
    with urlopen(f"{LEDGER}/{entry}", b"") as response:
        return response.read().decode()


@crane.tool(idempotent=False, timeout=TIMEOUT)
def python_refund(name: str) -> str:
    return book(f"{name}/refund")


@crane.tool(idempotent=False, timeout=TIMEOUT)
def python_transfer(name: str) -> str:
    return book(name)


@crane.step(idempotent=False, undo=python_refund)
def pay(name: str) -> str:
    return book(name)


@crane.step(idempotent=False)
def python_capped(name: str) -> str:
    return book(name)


@crane.step(retry=10)
def quote() -> None:
    if crane.sync.current().attempt == 1:
        raise crane.Transient("no quote yet")


@crane.workflow
def python_order(name: str, kind: str) -> str:
    match kind:
        case "tool":
            return python_transfer(name)
        case "slow_tool":
            return python_transfer.options(timeout="10m")(name)
        case "capped":
            return python_capped(name)
        case "child":
            return python_order.options(child=True)(name, "retry")
        case "undo":
            pay(name)
            raise crane.Permanent("sold out")
        case "retry":
            receipt = pay(name)
            quote()
            return receipt
        case _:
            return pay(name)


@crane.workflow(thread={"key": "${input.kind}"})
def python_turn(name: str, kind: str) -> str:
    return pay(name)


if __name__ == "__main__":
    crane.configure(grace="5m")
    crane.serve()
