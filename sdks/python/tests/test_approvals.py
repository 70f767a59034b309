"""`Approve` in all its places, `Expired`, and the people who may not decide."""

import asyncio
import functools
import threading
from collections.abc import Callable
from typing import Any

import kit
import pytest
from payouts import LOST, Declined, Office, raising

import crane
from crane import Approve

LARGE = Approve(when=lambda cents: cents > 50_000, text=lambda cents: f"Pay {cents}?", groups=["finance"], timeout="3d")
RULE = Approve(when="${input.cents > 50000}", text="Pay ${input.cents}?", groups=["finance"], timeout="3d")
CALLS = ["step", "call of a tool", "tool by name", "declared", "declared, by name"]


def payment(office: Office, way: str, cents: int) -> Callable[[], Any]:
    ctx, tool, input = crane.sync.current, office.payers["once_tool"], {"claim": 7, "cents": cents}
    return {
        "step": office.payment("step", cents, approve=LARGE),
        "call of a tool": office.payment("once_tool", cents, approve=LARGE),
        "tool by name": lambda: ctx().call("once_tool", input, approve=LARGE),
        "declared": office.payment("guarded", cents, approve=False),
        "declared, by name": lambda: ctx().call("guarded", input),
        "agent": lambda: ctx().agent("a", prompt=str(cents), tools=[tool.for_agent(approve=RULE)]),
        "declared, by an agent": lambda: ctx().agent("a", prompt=str(cents), tools=[office.payers["guarded"]]),
        "agent in a plan": lambda: ctx().plan("clerk", {"prompt": str(cents)}),
        "wait": lambda: ctx().approve("Pay?", groups=["finance"], timeout="3d"),
        "workflow": lambda: office.blocking.options(approve=Approve(timeout="3d"))(0),
    }[way]


@pytest.mark.parametrize("way", [*CALLS, "agent", "declared, by an agent", "agent in a plan"])
def test_asks_its_group_for_large_amounts(office: Office, way: str):
    tools = [office.payers["once_tool"].for_agent(approve=RULE)]
    office.client.put_plan("clerk", [crane.agent_step("a", prompt="${input.prompt}", tools=tools)])
    office.start(payment(office, way, 5)).result()
    wait = office.server.question(run := office.start(payment(office, way, 60_000)))
    assert wait.call and (wait.call.text, wait.call.arguments) == ("Pay 60000?", {"claim": 7, "cents": 60_000})
    for person in list[Any]([{}, {"by": "max", "groups": ["sales"]}]):
        with pytest.raises(crane.ApiError, match="403"):
            office.server.approve(run, **person)
    office.server.approve(run, by="eve", groups=["finance"])
    run.result()
    assert office.bank.approvers == [None, "eve"]


@pytest.mark.parametrize("way", [*CALLS, "wait", "workflow"])
def test_expires_or_is_rejected_without_a_call(office: Office, way: str):
    office.server.question(run := office.start(payment(office, way, 60_000)))
    office.server.skip(run)
    # The second time, the error comes from the record.
    for _ in range(2):
        with pytest.raises(crane.Expired) as raised:
            run.result()
        assert raised.value.kind == "timeout"
    office.client.retry(run, refuse_unknown_outcomes=True)
    office.server.reject(run, by="eve", groups=["finance"])
    with pytest.raises(crane.Rejected):
        run.result()
    assert office.bank.paid == []


@pytest.mark.parametrize("way", ["timeout", "wait in a step", "wait in a workflow", "wait in a plan"])
def test_call_that_has_begun_does_not_expire(office: Office, way: str):
    def wait() -> None:
        crane.sync.current().approve("Go on?", timeout=0)

    rule, inner = Approve(when=False, timeout="3d"), office.add(wait)
    office.client.put_plan("waiting", [{"id": "w", "wait": {"approval": "Go on?"}, "timeout": "1ms"}])
    programs: dict[str, Callable[[], Any]] = {
        "timeout": crane.step(lambda: office.bank.slowly(), name="slow", timeout=0.01, retry=1, approve=rule),
        "wait in a step": crane.step(wait, approve=rule),
        "wait in a workflow": lambda: office.blocking.options(approve=rule)(inner),
        "wait in a plan": lambda: crane.sync.current().plan("waiting", approve=rule),
    }
    with pytest.raises(crane.CallFailed) as raised:
        office.start(programs[way]).result()
    assert (type(raised.value), raised.value.kind) == (crane.CallFailed, "timeout")


@pytest.mark.parametrize("when", [lambda: None, lambda: 0, LOST])
def test_only_false_skips_the_question(office: Office, when: Any):
    office.server.approve(run := office.pay("step", approve=Approve(when=when)), by="eve")
    assert (office.warnings(run), office.bank.approvers) == (["misuse"] * (when is LOST), ["eve"])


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


@pytest.mark.parametrize("before", [5, 60_000])
def test_judges_new_arguments_anew(office: Office, before: int):
    office.bank.answers, amounts = [raising(Declined())], [before]
    run = office.start(lambda: office.payment("keyed", amounts[-1], approve=LARGE, if_changed="repeat")())
    if before > 50_000:
        office.server.approve(run, by="eve", groups=["finance"])
    failed = office.client.wait(run)
    amounts.append(90_000)
    office.client.retry(failed)
    assert (office.server.question(run).text, len(office.bank.paid)) == ("Pay 90000?", 1)


@pytest.mark.parametrize("payer", ["once", "once_tool"])
@pytest.mark.parametrize("is_undone", [False, True])
def test_repeat_under_a_new_key_asks_again(office: Office, payer: str, is_undone: bool):
    office.bank.answers = [] if is_undone else [LOST]
    pay = office.payment(payer, approve=Approve(), undo=office.undo)
    run = office.start(lambda: [pay(), crane.step(raising(Declined()))()])
    office.server.approve(run, by="eve")
    office.client.retry(office.client.wait(run))
    office.server.approve(run, by="max")
    office.client.wait(run)
    assert office.bank.approvers == ["eve", "max"]


@pytest.mark.parametrize("way", ["options", "submit", "plan", "fork", "start", "keyed", "in a tool", "pass"])
def test_excludes_the_person_for_whom_it_acts(office: Office, way: str):
    client, flow, ada = office.client, office.blocking, "Ada@example.com"
    pay = office.add(lambda: crane.sync.current().approve("Pay?", not_submitter=True).by)
    input, started = {"program": pay}, list[Any]()
    if way == "options":
        run = flow.options(on_behalf_of=ada).start(pay)
    elif way == "submit":
        run = client.submit(workflow="blocking", input=input, on_behalf_of=ada)
    elif way == "plan":
        client.put_plan("claim", [{"id": "pay", "workflow": "blocking", "input": input}])
        run = client.run_plan("claim", on_behalf_of=ada)
    elif way == "fork":
        run = client.fork(client.wait(client.cancel(flow.start(pay))), on_behalf_of=ada)
    elif way == "pass":
        made = office.chat.chat_pass_sync(input=input, on_behalf_of=ada)
        message = {"id": "m", "role": "user", "parts": [{"type": "text", "text": "hi"}]}
        request = f"{made.url}/chat/ai-sdk", {"messages": [message]}, {"Authorization": f"Bearer {made.token}"}
        threading.Thread(target=kit.fetch, args=request, daemon=True).start()
        run = kit.eventually(lambda: client.list(plan="chat"))[0]
    else:
        other = flow.options(on_behalf_of="bob") if way == "start" else flow.options(key=way)
        office.bank.answers = [lambda: started.append(other.start(pay))]
        program = office.payment("once_tool") if way == "in a tool" else office.bank.answers[0]
        client.wait(office.start(program, on_behalf_of=ada))
        run = started[0]
    with pytest.raises(crane.ApiError, match="403"):
        office.server.approve(run, by=ada.lower())
    office.server.approve(run, by="eve")
    assert client.wait(run).result == "eve"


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
