"""What is particular to `Approve` in Python. sdks/tests/twins has the scenarios of both SDKs."""

import asyncio
import functools
from typing import Any

import pytest
from payouts import Office

import crane
from crane import Approve

LARGE = Approve(when=lambda cents: cents > 50_000, text=lambda cents: f"Pay {cents}?", groups=["finance"], timeout="3d")


def test_shows_defaults_files_and_literal_text(office: Office):
    rule = Approve(
        text=lambda cents: f"${{input.claim}} {cents} {crane.current().tenant}",
        files=lambda claim: crane.File.from_bytes(b"taxi", f"{claim}.txt"),
    )
    call = office.server.question(office.start(office.payment("step", approve=rule), labels={"customer": "a"})).call
    assert call and call.text == "${input.claim} 70000 a" and "7.txt" in str(call.files)
    assert office.server.question(office.pay("guarded")).text == "Pay 70000?"


@pytest.mark.parametrize("in_thread", [False, True])
def test_async_code_calls_a_plain_step_that_asks(office: Office, in_thread: bool):
    pay = office.payers["step"].options(approve=True)

    async def program() -> object:
        return await asyncio.to_thread(pay, 7) if in_thread else pay(7)

    run = office.start(program)
    office.server.approve(run, by="eve")
    run.result()
    assert office.bank.approvers == ["eve"]


def test_edit_does_not_release_a_call_that_has_asked(office: Office):
    rules, judged = [LARGE], list[int]()
    small = office.payment("keyed", approve=Approve(when=lambda claim: bool(judged.append(claim))))

    async def program() -> None:
        await asyncio.to_thread(small)
        # It blocks the loop, so the function is suspended at once.
        office.payers["step"].options(approve=rules[-1])(7)

    run = office.start(program)
    next(event for event in office.client.events(run) if event.type == "code_suspended")
    rules.append(Approve(when=lambda: False))
    run.cancel()
    office.client.retry(office.client.wait(run))
    office.server.approve(run, by="eve", groups=["finance"])
    run.result()
    assert (office.bank.approvers, judged) == ([None, "eve"], [7])


def test_declared_approval_has_no_other_door(office: Office):
    with pytest.raises(RuntimeError, match="called as a plain function"):
        office.payers["guarded"](7)
    office.server.question(office.client.submit([office.payers["guarded"].step("pay", claim=7)]))
    assert office.bank.paid == []


def in_euros(euros: int) -> str:
    return f"{euros} EUR"


async def later() -> bool:
    return True


@pytest.mark.parametrize(
    ("place", "fields", "advice"),
    [
        ("step", {"groups": "finance"}, "one or more names"),
        ("step", {"groups": []}, "one or more names"),
        ("step", {"timeout": "3 days"}, "invalid duration"),
        ("step", {"when": 0}, "invalid when"),
        ("step", {"when": "${input.cents > 5}"}, "use a function"),
        ("step", {"when": later}, "is async"),
        ("step", {"text": in_euros}, 'needs "euros".* cents, claim'),
        ("approvers", {}, "both approvers and an Approve"),
        ("tool", {"when": lambda: True}, "use an expression"),
        ("agent", {"text": lambda: ""}, "use an expression"),
    ],
)
def test_refuses_with_advice(office: Office, place: str, fields: dict[str, Any], advice: str):
    step, tool = office.payers["step"], office.payers["tool"]
    uses: dict[str, Any] = {
        "step": step.options,
        "approvers": step.options(approvers={"groups": ["a"]}).options,
        "tool": functools.partial(crane.Worker().tool, later),
        "agent": tool.for_agent,
    }
    with pytest.raises((TypeError, ValueError), match=advice):
        uses[place](approve=Approve(**fields))


def test_approvers_may_stand_beside_a_computed_approve(office: Office):
    finance = {"groups": ["finance"]}
    assert office.pay("once", approve=False, approvers=finance).result() == 7
    run = office.pay("once", approve=True, approvers=finance)
    office.server.approve(run, by="ada", groups=["finance"])
    assert (run.result(), office.bank.approvers) == (7, [None, "ada"])


def test_kit_uses_the_token_of_its_worker():
    config = '[api]\ntokens = ["blake3:a146f925b22f0602b21c74bb6e1baafa3cfc2596832eeb67d8212a581c41cfe9"]'
    worker = crane.Worker(token="abcdefabcdefabcdefabcdefabcdefab12")

    @worker.workflow
    def guarded(ctx: crane.sync.Flow) -> bool:
        return bool(ctx.approve("Go on?"))

    with crane.testing.server(worker, config=config) as server:
        server.approve(run := guarded.start())
        assert run.result()
