"""A payment that a later turn of a thread makes again."""

import pytest
from kit import eventually, python_worker
from payments import BROKEN, Bank

WORKFLOW = """
import crane

@crane.workflow(thread={"key": "${input.chat}"})
async def desk(ctx: crane.Flow, chat: str, tool: str) -> str:
    try:
        return await ctx.call(tool, {"cents": 70000})
    except crane.OutcomeUnknown:
        return "in doubt"

crane.serve()
"""


@pytest.fixture(scope="module", autouse=True)
def worker(node, tmp_path_factory):
    with python_worker(tmp_path_factory.mktemp("worker"), WORKFLOW, node.url, node.variables):
        eventually(lambda: node.ask("GET", "/tools/desk").status == 200)
        yield


def send(bank):
    request = {"workflow": "desk", "input": {"chat": bank.name, "tool": bank.name}, "labels": {"bank": bank.name}}
    return bank.node.api("POST", "/runs", request)["run_id"]


def test_no_turn_pays_until_the_payment_of_a_stopped_one_is_settled(node):
    bank = Bank(node, reconcile="ask")
    first, task = send(bank), bank.end(error=BROKEN)
    eventually(bank.waits)
    node.crane("runs", "cancel", first)
    for _ in range(2):
        assert node.until(send(bank), "completed")["result"] == "in doubt"
    assert (task["run_id"], bank.poll(bank.name)) == (first, [])
    node.crane("runs", "answer", first, task["step"], "--fail")
    last = send(bank)
    bank.end(output="paid")
    assert node.until(last, "completed")["result"] == "paid"
