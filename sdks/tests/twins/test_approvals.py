"""`Approve` in all its places, `Expired`, and the people who may not decide."""

import json
import threading
from typing import Any

import kit
import pytest

from twins.remote import api, app, ctx, function, native, raises
from twins.sdk import EVE, LOST, Sdk, each

pytestmark = pytest.mark.short_with(way=["replayed"])

CALLS = ["step", "call of a tool", "tool by name", "declared", "declared, by name"]
AGENTS = ["agent", "declared, by an agent", "agent in a plan"]
DECLINED = app.fail(app.Declined("no funds"))
TERMS = {"groups": ["finance"], "not_submitter": True}
RULED_TOOL = app.for_agent(app.payers.once_tool, approve=app.rule)


def payment(sdk: Sdk, place: str, cents: int) -> object:
    order = sdk.order(cents)
    prompt = json.dumps(order)
    return {
        "step": sdk.payment("asking", cents),
        "call of a tool": sdk.payment("once_tool", cents, approve=app.large),
        "tool by name": ctx.call("once_tool", order, approve=app.large),
        "declared": sdk.payment("guarded", cents, approve=False),
        "declared, by name": ctx.call("guarded", order, approve=False),
        "declared, by a framework": app.payers.guarded(order, tool_call_id="c"),
        "agent": ctx.agent("a", prompt=prompt, tools=[RULED_TOOL]),
        "declared, by an agent": ctx.agent("a", prompt=prompt, tools=[app.payers.guarded]),
        # The condition is about the call, and not about the input of the plan.
        "agent in a plan": ctx.plan("clerk", {"prompt": prompt, "cents": 1}),
        "wait": ctx.approve("Pay?", **TERMS, timeout="3d").by,
        "workflow": app.flow.options(approve=app.Approve(**TERMS, timeout="3d"))(program=0),
    }[place]


def check_terms(wait: Any) -> None:
    assert wait.approvers == TERMS and wait.expires_at


@each("place", CALLS + AGENTS, typescript=["declared, by a framework"])
def test_asks_its_group_for_large_amounts(sdk: Sdk, place: str):
    if place == "agent in a plan":
        sdk.client.put_plan("clerk", {"steps": [api.agent_step("a", prompt="${input.prompt}", tools=[RULED_TOOL])]})
    sdk.start(payment(sdk, place, 50_000)).result()
    check_terms(wait := sdk.server.question(run := sdk.start(payment(sdk, place, 60_000))))
    assert (wait.text, wait.call.text, wait.call.arguments) == ("Pay 60000?", "Pay 60000?", sdk.order(60_000))
    for person in list[Any]([{}, {"by": "eve"}, {"by": "max", "groups": ["sales"]}]):
        with raises(status=403):
            sdk.server.approve(run, **person)
    sdk.server.approve(run, **EVE)
    run.result()
    assert sdk.bank.approvers == [None, "eve"]


@each("place", [*CALLS, "wait", "workflow"], typescript=["declared, by a framework"])
def test_expires_or_is_rejected_without_a_call(sdk: Sdk, place: str):
    check_terms(sdk.server.question(run := sdk.start(payment(sdk, place, 60_000))))
    sdk.server.skip(run)
    # The second time, the error comes from the record.
    for _ in range(2):
        with raises("Expired") as raised:
            run.result()
        assert raised.value.kind == "timeout" and {"CallFailed", "Rejected"} & {*raised.value.classes} == {"CallFailed"}
    sdk.client.retry(run, refuse_unknown_outcomes=True)
    sdk.server.reject(run, **EVE)
    with raises("Rejected") as raised:
        run.result()
    assert raised.value.kind == "rejected" and {"CallFailed", "Expired"} & {*raised.value.classes} == {"CallFailed"}
    assert sdk.bank.paid == []


@pytest.mark.parametrize(
    "place", ["approval", "signal", "timeout", "wait in a step", "wait in a workflow", "wait in a plan"]
)
def test_only_a_calls_own_wait_expires(sdk: Sdk, place: str):
    wait, rule = ctx.approve("Go on?", timeout=0), app.Approve(when=False, timeout="3d")
    sdk.bank.answers = [sdk.bank.slowly]
    if place == "wait in a plan":
        sdk.client.put_plan("waiting", {"steps": [{"id": "w", "wait": {"approval": "Go on?"}, "timeout": "1ms"}]})
    program = {
        "approval": wait,
        "signal": ctx.signal("paid", timeout=0),
        "timeout": app.payers.keyed.options(timeout="10ms", retry=1, approve=rule)(**sdk.order()),
        "wait in a step": app.in_step("outer", function(wait), approve=rule),
        "wait in a workflow": app.flow.options(approve=rule)(program=sdk.add(wait)),
        "wait in a plan": ctx.plan("waiting", {}, approve=rule),
    }[place]
    with raises("CallFailed") as raised:
        sdk.start(program).result()
    assert ("Expired" in raised.value.classes) == (place in ("approval", "signal"))
    # TypeScript gives an error that has passed through a function the kind "permanent".
    is_passed_on = sdk.language == "typescript" and place in ("wait in a step", "wait in a workflow")
    assert raised.value.kind == ("permanent" if is_passed_on else "timeout")


CONDITIONS = {
    "nothing": app.constant(native("None", "undefined")),
    "zero": app.constant(0),
    "error": function(LOST),
    "promise": native(typescript="() => Promise.resolve(false)"),
}


@each("when", ["nothing", "zero"], python=["error"], typescript=["promise"])
def test_only_false_skips_the_question(sdk: Sdk, when: str):
    sdk.server.approve(run := sdk.pay("step", approve=app.Approve(when=CONDITIONS[when])), by="eve")
    assert (sdk.warnings(run), sdk.bank.approvers) == (["misuse"] * (when == "error"), ["eve"])


@pytest.mark.parametrize("way", ["replayed"])
@pytest.mark.parametrize("before", [5, 60_000])
@pytest.mark.parametrize("was_paid", [False, True])
@pytest.mark.only_in("python", was_paid=False)
@pytest.mark.only_in("typescript", was_paid=True)
def test_judges_new_arguments_anew(sdk: Sdk, before: int, was_paid: bool):
    def program(cents: int) -> list[object]:
        return [sdk.payment("asking" if was_paid else "keyed", cents, **options), ctx.approve("Deployed?")]

    options: dict[str, Any] = {"approve": app.large, "if_changed": "repeat"}
    sdk.bank.answers = [] if was_paid else [DECLINED]
    run = sdk.start(*program(before))
    if before > 50_000:
        sdk.server.approve(run, **EVE)
    stopped = sdk.server.question(run) if was_paid else sdk.client.wait(run)
    sdk.deploy(run, *program(90_000))
    if was_paid:
        sdk.server.approve(run)
    else:
        sdk.client.retry(stopped)
    assert sdk.server.question(run).text.endswith("Pay 90000?") and len(sdk.bank.paid) == 1


@pytest.mark.parametrize("payer", ["once", "once_tool"])
@pytest.mark.parametrize("is_undone", [False, True])
@pytest.mark.only_in("python", is_undone=True)
def test_repeat_under_a_new_key_asks_again(sdk: Sdk, payer: str, is_undone: bool):
    sdk.bank.answers = [] if is_undone else [LOST]
    run = sdk.start(sdk.payment(payer, approve=app.Approve(), undo=app.undo), app.in_step("last", function(DECLINED)))
    sdk.server.approve(run, by="eve")
    sdk.client.retry(sdk.client.wait(run))
    sdk.server.approve(run, by="max")
    sdk.client.wait(run)
    assert sdk.bank.approvers == ["eve", "max"]


@each("payer", ["asking"], python=["once_tool"])
def test_options_keep_the_terms_that_they_do_not_name(sdk: Sdk, payer: str):
    pay = app.payers.asking if payer == "asking" else app.payers.once_tool.options(approve=app.large)
    nothing = native("None", "undefined")
    for approve in (app.Approve(timeout="1d"), app.Approve(groups=nothing), nothing, True):
        cents = 1 if approve is True else 60_000
        wait = sdk.server.question(
            run := sdk.start(pay.options(approve=approve)(**sdk.order(cents)), on_behalf_of="ada")
        )
        assert (wait.text, wait.approvers) == (f"Pay {cents}?", TERMS)
        for name, group in [("max", "sales"), ("ada", "finance")]:
            with raises(status=403):
                sdk.server.approve(run, by=name, groups=[group])
    assert sdk.start(pay.options(approve=False)(**sdk.order()).id).result() == 7


def start_for(sdk: Sdk, person: str, how: str, program: int) -> Any:
    client, input = sdk.client, {"program": program}
    if how == "options":
        return sdk.flow.options(on_behalf_of=person).start(**input)
    if how == "submit":
        return client.submit(workflow="flow", input=input, on_behalf_of=person)
    if how == "plan":
        client.put_plan("claim", {"steps": [{"id": "pay", "workflow": "flow", "input": input}]})
        return client.run_plan("claim", on_behalf_of=person)
    if how == "workflow as a plan":
        return client.run_plan("flow", input=input, on_behalf_of=person)
    if how == "fork":
        # The control: the source excludes nobody.
        sdk.server.reject(source := sdk.flow.start(**input), by=person.lower())
        return client.fork(client.wait(source), on_behalf_of=person)
    if how == "pass":
        made = sdk.chat.options(on_behalf_of=person).chat_pass(input={"chat": str(sdk.claim), **input})
        message = {"id": "m", "role": "user", "parts": [{"type": "text", "text": "hi"}]}
        request = f"{made.url}/chat/ai-sdk", {"messages": [message]}, kit.bearer(made.token)
        threading.Thread(target=kit.fetch, args=request, daemon=True).start()
        return kit.eventually(sdk.chat.thread(str(sdk.claim)).turns)[0].run_id
    key = str(sdk.claim)
    keyed = app.flow.options(key=key).start(**input).run_id
    starter = {
        "start": app.flow.start(**input).run_id,
        "start for another": app.flow.options(on_behalf_of="bob").start(**input).run_id,
        "keyed": keyed,
        "in a step": app.in_step("submit", function(app.client.submit(workflow="flow", input=input, key=key).run_id)),
        "in a tool": app.perform(program=sdk.add(keyed)),
    }[how]
    return sdk.start(starter, on_behalf_of=person).result()


@pytest.mark.parametrize(
    "how",
    [
        *("options", "submit", "plan", "workflow as a plan", "fork", "pass"),
        *("start", "start for another", "keyed", "in a step", "in a tool"),
    ],
)
def test_excludes_the_person_for_whom_it_acts(sdk: Sdk, how: str):
    run = start_for(sdk, "Ada@example.com", how, sdk.add(ctx.approve("Pay?", not_submitter=True).by))
    with raises(status=403):
        sdk.server.approve(run, by="ada@example.com")
    sdk.server.approve(run, by="eve")
    assert sdk.client.wait(run).result == "eve"
