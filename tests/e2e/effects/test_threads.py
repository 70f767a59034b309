"""A payment that a later turn of a thread makes again."""

import pytest
from kit import eventually, python_worker
from payments import BROKEN, Bank

WORKFLOW = """
import crane

@crane.workflow
async def pay(ctx: crane.Flow, tool: str, levels: int) -> str:
    if levels:
        return await ctx.call(pay.options(child=True), tool, levels - 1)
    return await ctx.call(tool, {"cents": 70000})

@crane.workflow
async def attempt(ctx: crane.Flow, tool: str) -> str:
    try:
        return await ctx.call(pay.options(child=True), tool, 0)
    except crane.CallFailed:
        return "not known"

@crane.workflow(thread={"key": "${input.chat}"})
async def desk(ctx: crane.Flow, chat: str, tool: str, levels: int, is_caught: bool = False) -> str:
    if is_caught:
        return await ctx.call(attempt.options(child=True), tool)
    try:
        return await ctx.call(pay, tool, levels)
    except crane.OutcomeUnknown:
        return "in doubt"

crane.serve()
"""


@pytest.fixture(scope="module", autouse=True)
def worker(node, tmp_path_factory):
    with python_worker(tmp_path_factory.mktemp("worker"), WORKFLOW, node.url, node.variables):
        eventually(lambda: node.ask("GET", "/tools/desk").status == 200)
        yield


def send(bank, levels, **more):
    """Begins a turn that pays so many child runs deep."""
    message = {"chat": bank.name, "tool": bank.name, "levels": levels, **more}
    request = {"workflow": "desk", "input": message, "labels": {"bank": bank.name}}
    return bank.node.api("POST", "/runs", request)["run_id"]


@pytest.mark.parametrize("where", ["turn", "child", "completed child"])
def test_no_turn_pays_until_the_payment_of_an_earlier_one_is_settled(node, where):
    bank = Bank(node, reconcile="ask")
    first, task = send(bank, int(where != "turn"), is_caught=where == "completed child"), bank.end(error=BROKEN)
    eventually(bank.waits)
    node.crane("runs", "cancel", task["run_id"] if where == "completed child" else first)
    node.until(first, "completed" if where == "completed child" else "cancelled")
    for levels in [0, 2]:
        assert node.until(send(bank, levels), "completed")["result"] == "in doubt"
    assert bank.poll(bank.name) == []
    node.crane("runs", "answer", task["run_id"], task["step"], "--fail")
    last = send(bank, 1)
    bank.end(output="paid")
    assert node.until(last, "completed")["result"] == "paid"
