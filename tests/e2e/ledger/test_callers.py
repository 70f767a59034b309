"""Each claim is paid once although its caller gives the payment up and tries again, while it is slow or in doubt."""

import sys
from itertools import count
from pathlib import Path

import pytest
from bank import Bank
from claims import Claim, Mishap
from kit import Node, Process, eventually, npm, tool

HERE = Path(__file__).parent
WAYS = {"python": ["wait_for", "tenacity"], "typescript": ["ctx.race", "p-retry"]}
MISHAPS = [Mishap.SLOW_PAYMENT, Mishap.SLOW_ANSWER, Mishap.LOST_ANSWER, Mishap.ERROR_AFTER_PAYING]
TRIES = 3
"""The bank answers when each caller has begun so many tries since its request arrived."""


def command(sdk: str) -> list[object]:
    if sdk == "python":
        return [sys.executable, HERE / "callers.py"]
    return [tool("node", "nodejs"), npm.scripts(HERE) / "callers.mjs"]


@pytest.mark.parametrize("sdk", WAYS)
def test_a_caller_that_tries_again_pays_once(tmp_path: Path, sdk: str) -> None:
    def submit(claim: Claim, way: str) -> str:
        return node.api("POST", "/runs", {"workflow": "settle", "input": {"claim": claim.number, "way": way}})["run_id"]

    def has_tried(claim: Claim, tries: int) -> bool:
        """A caller that has paid again does not go on trying."""
        requests = bank.account(claim).requests
        return requests["/try"] >= tries or requests["/pay"] > 1

    unused = map(Claim, count())
    ways = {next(one for one in unused if one.mishap is mishap): way for way in WAYS[sdk] for mishap in MISHAPS}
    with (
        Bank() as bank,
        Node() as node,
        Process(tmp_path, *command(sdk), variables={"CRANE_SERVER": node.url, "BANK": bank.url}) as worker,
    ):
        worker.printed("serving")
        # The calls whose answers are lost stay in doubt while their searches are held.
        with bank.holding("/search"):
            runs = {claim: submit(claim, way) for claim, way in ways.items()}
            eventually(lambda: all(bank.account(claim).requests["/pay"] for claim in runs), lambda: worker.log)
            goals = {claim: bank.account(claim).requests["/try"] + TRIES for claim in runs}
            eventually(lambda: all(has_tried(*goal) for goal in goals.items()), lambda: worker.log)
        bank.finish_payments()
        for claim, run_id in runs.items():
            case = f"{ways[claim]}, {claim.mishap.name}"
            assert bank.account(claim).requests["/pay"] == 1, case
            run = node.until(run_id, "completed", "failed")
            assert [payout.receipt for payout in bank.account(claim).payouts] == [run.get("result")], case
            assert "joined_call" in [warning["kind"] for warning in run["warnings"]], case
