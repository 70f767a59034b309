"""A payment inside of another call is not made again when that call times out, or gets other arguments."""

import pytest
from kit import eventually, python_worker
from payments import BROKEN, Bank, on_terminal

WORKFLOWS = """
import asyncio
import contextlib
import pathlib
import crane

@crane.workflow
async def settle(ctx: crane.Flow, tool: str, account: str = "travel") -> None:
    await ctx.call(tool, {"cents": 70000})
    if account == "typo":
        raise crane.Permanent("there is no such account")

@crane.workflow
async def delegate(tool: str) -> None:
    await settle.options(child=True)(tool)

@crane.workflow
async def insist(tool: str, how: str) -> None:
    called = delegate if how == "grandchild" else settle
    for _ in range(2):
        try:
            return await called.options(child=how != "inner", timeout="10s")(tool)
        except crane.CallFailed:
            pass

@crane.workflow
async def linger(ctx: crane.Flow, tool: str) -> None:
    await ctx.call(tool, {"cents": 70000})
    await ctx.sleep("1h")

@crane.workflow
async def hurry(ctx: crane.Flow, tool: str, tip: str = "") -> None:
    if tip:
        with contextlib.suppress(crane.CallFailed):
            await ctx.call(tip, {})
    first = asyncio.ensure_future(linger(tool))
    await ctx.signal("paid")
    first.cancel()
    await ctx.sleep(0.01)
    # The SDK gives a branch a second to lift an objection of the guard, and this timeout is shorter.
    await asyncio.wait_for(linger(tool), 0.9)

@crane.workflow
async def edited(tool: str, file: str, child: bool) -> None:
    await settle.options(child=child)(tool, pathlib.Path(file).read_text())

crane.serve()
"""


@pytest.fixture(scope="module", autouse=True)
def worker(node, tmp_path_factory):
    with python_worker(tmp_path_factory.mktemp("worker"), WORKFLOWS, node.url, node.variables):
        eventually(
            lambda: all(node.ask("GET", f"/tools/{name}").status == 200 for name in ("insist", "hurry", "edited"))
        )
        yield


def start(bank, workflow, **given):
    request = {"workflow": workflow, "input": {"tool": bank.name, **given}, "labels": {"bank": bank.name}}
    return bank.node.api("POST", "/runs", request)["run_id"]


def is_held(bank):
    """Waits until the run is held, or pays again."""
    poll = {"session": bank.name, "tools": [bank.name], "slots": 1, "wait": "50ms"}
    eventually(lambda: bank.waits("kind=diverged") or bank.node.api("POST", "/work", poll)["tasks"])
    return bool(bank.waits("kind=diverged"))


def test_a_timeout_around_it_is_an_unknown_outcome(node):
    banks = {how: Bank(node, reconcile="ask") for how in ("inner", "child", "grandchild")}
    for how, bank in banks.items():
        start(bank, "insist", how=how)
        bank.end()
    assert [how for how, bank in banks.items() if not is_held(bank)] == []


def test_neither_a_short_timeout_nor_a_retry_gets_past_the_hold(node):
    bank = Bank(node, reconcile="ask")
    run = start(bank, "hurry")
    bank.end(output=1)
    node.api("POST", f"/runs/{run}/signals/paid", {})
    eventually(lambda: bank.waits("kind=diverged") or node.api("GET", f"/runs/{run}")["status"] == "failed")
    assert bank.waits("kind=diverged")
    node.api("POST", f"/runs/{run}/steps/hurry:code/answer", "fail")
    node.until(run, "failed")
    node.api("POST", f"/runs/{run}/retry", {})
    assert is_held(bank)


def held(bank, run):
    bank.node.api("POST", f"/runs/{run}/signals/paid", {})
    assert is_held(bank)
    return run


def test_an_answer_that_may_be_meant_for_the_hold_does_not_settle_the_payment_silently(node):
    bank = Bank(node, reconcile="look_up")
    run, pay = start(bank, "hurry"), bank.end(error=BROKEN)["step"]
    held(bank, run)
    assert f"crane runs answer {run} {pay}" in node.crane("runs", "show", run).stderr
    assert "--data fail" in node.crane("runs", "answer", run, "hurry", "--fail", code=1).stderr
    for flag in ["--fail", "--repeat"]:
        shown = on_terminal(node, "n", "runs", "answer", run, flag)
        assert "--data fail" in shown and "nothing was settled" in shown
    said = node.crane("runs", "answer", run, "--fail")
    assert "was settled as failed" in said.stdout and "does not answer the hold" in said.stderr
    assert "--data fail" in node.crane("runs", "answer", run, "--fail", code=1).stderr


def test_a_script_has_to_name_the_ended_call_of_a_held_run(node):
    bank, tips = Bank(node, reconcile="ask"), Bank(node)
    run, tip = start(bank, "hurry", tip=tips.name), tips.end(error=BROKEN)["step"]
    bank.end(output=1)
    refusal = node.crane("runs", "answer", held(bank, run), "--fail", code=1).stderr
    assert f"crane runs answer {run} {tip}" in refusal and "--data fail" in refusal
    node.crane("runs", "answer", run, tip, "--fail")


@pytest.mark.parametrize("has_paid", [True, False])
def test_a_retry_with_other_arguments_for_a_child_is_held_if_that_has_paid(node, tmp_path, has_paid):
    bank, account = Bank(node), tmp_path / "account"
    account.write_text("typo")
    run = start(bank, "edited", file=str(account), child=True)
    bank.failed(run, **({"output": 1} if has_paid else {"error": {"kind": "permanent", "message": "declined"}}))
    account.write_text("travel")
    node.api("POST", f"/runs/{run}/retry", {})
    assert is_held(bank) == has_paid
