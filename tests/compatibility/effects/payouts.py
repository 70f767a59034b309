"""The workflow of tests/stores/effects.tar.gz. Do not edit it: the waiting runs replay this."""

import os

import crane


def find_payout() -> str | None:
    return None if "BANK_IS_DOWN" in os.environ else f"found {crane.current().reference}"


@crane.step(reconcile=find_payout, approve=crane.Approve(when=lambda cents: cents > 100, text="Pay?"))
def pay(cents: int) -> str:
    if "BANK_IS_DOWN" in os.environ:
        raise ConnectionError(crane.current().reference)
    return f"paid {cents}"


@crane.workflow
def payout(cents: int) -> str:
    return pay(cents)


if __name__ == "__main__":
    crane.serve()
