"""A workflow that survives a crash. Run it, kill it while it ships, and run it again: nobody pays twice."""

import time

import crane


@crane.step
def reserve(item: str) -> int:
    print(f"reserved the {item}")
    return 4200


@crane.step(idempotent=False)  # never repeated
def charge(customer: str, cents: int) -> str:
    print(f"charged {customer} {cents} cents")
    return "receipt-1"


@crane.step
def ship(item: str) -> None:
    print(f"shipping the {item}; press Ctrl-C now, or kill -9 me")
    time.sleep(5)


@crane.workflow
def checkout(customer: str, item: str) -> str:
    cents = reserve(item)
    receipt = charge(customer, cents)
    ship(item)
    return f"{customer} has the {item} and {receipt}"


print(checkout.run("ada", "lamp"))
