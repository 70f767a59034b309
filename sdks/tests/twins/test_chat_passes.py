"""Chat passes from workflows and clients. The tests use each pass as a page would, to see what it has fixed."""

import json
from datetime import datetime, timedelta, timezone
from typing import Any

import kit
import pytest

from proxy import Proxy
from twins.remote import api, app, function, native, raises
from twins.sdk import Sdk, each

pytestmark = pytest.mark.short_with(way=["undisturbed"])
makers = each("maker", ["workflow", "client"], python=["workflow without async", "async client"])
SHOWN = ["unstreamed", "sources", "reasoning"]


def make(sdk: Sdk, maker: str, url: str = "", /, **options: object) -> Any:
    """Makes a pass of `desk`. With a `url`, it goes through that."""
    if maker.endswith("client"):
        client = api.Client(url or sdk.url, proxy="") if maker == "async client" else app.client_of(url or sdk.url)
        return sdk.evaluate(client.chat_pass("desk", **options))
    flow = sdk.chat_of_other_worker(url, "desk", []) if url else sdk.desk
    return flow.chat_pass(**options) if maker == "workflow" else flow.chat_pass_sync(**options)


def say(made: Any, text: str, **more: object) -> list[str]:
    """Sends a message. When its answer is at rest, returns the type of each part, with its text or state."""
    messages = [{"id": text, "role": "user", "parts": [{"type": "text", "text": text}]}]
    sent = kit.fetch(f"{made.url}/chat/ai-sdk", {"messages": messages, **more}, kit.bearer(made.token))
    if sent.status >= 400:
        return [f"refused {sent.status}"]
    parts = kit.fetch(f"{made.url}/chat/messages", headers=kit.bearer(made.token)).json[-1]["parts"]
    return [f"{part['type']} {part.get('text', part.get('state'))}" for part in parts if part["type"] != "step-start"]


def end_of(made: Any) -> datetime:
    return datetime.fromisoformat(made.expires_at[:19]).replace(tzinfo=timezone.utc)


@makers
def test_fixes_input_labels_and_what_page_may_do(sdk: Sdk, maker: str):
    chat = str(sdk.claim)
    fixed = {"input": {"chat": chat, "plan": "gold"}, "labels": {"customer": "acme"}}
    plain = make(sdk, maker, **fixed)
    assert plain.keys() == {"token", "url", "expires_at"}
    assert say(plain, "hi") == ["text gold: hi"]
    assert say(plain, "hi", trigger="regenerate-message") == ["refused 403"]

    shown = {"steps": [app.draft], "tools": [app.look], "confirm": [app.refund]}
    wide = make(sdk, maker, **fixed, **shown, ttl=native("7200", "7_200_000"), regenerate=True)
    assert end_of(wide) > datetime.now(timezone.utc) + timedelta(hours=1) > end_of(plain)
    assert say(wide, "hi", trigger="regenerate-message") == ["text gold: hi"]
    assert say(wide, "work") == ["tool-look output-available", "text a draft", "tool-pay_back approval-requested"]
    assert sdk.desk.thread(chat, tenant="acme").turns() and not sdk.desk.thread(chat).turns()


def test_takes_labels_of_options_and_no_other(sdk: Sdk):
    flow = sdk.desk.options(labels={"customer": "acme", "source": "options"})
    say(flow.chat_pass(input={"chat": "labeled"}, labels={"source": "page"}), "hi")
    [turn] = sdk.desk.thread("labeled", tenant="acme").turns()
    assert sdk.client.get(turn).labels == {"customer": "acme", "source": "page"}
    with raises("TypeError", '"budget" is not an option of a chat pass'):
        sdk.desk.options(budget={"usd": 1}).chat_pass(input={"chat": "labeled"})


def test_is_made_in_step_for_its_tenant_and_not_in_own_code(sdk: Sdk):
    labels = {"customer": "acme"}
    say(sdk.start(app.in_step("invite", function(app.make_pass("invited"))), labels=labels).result(), "hi")
    assert [turn.result for turn in sdk.desk.thread("invited", tenant="acme").turns()] == ["free: hi"]
    with raises(match="own code cannot make a chat pass.*make it in a step"):
        sdk.start(app.make_pass("invited"), labels=labels).result()


def test_refuses_mistakes(sdk: Sdk):
    input, plain = {"chat": "c"}, native("len", "async function len() {}")
    with raises("TypeError", "invalid entry .*len.* in tools of a chat pass; use a step"):
        sdk.desk.chat_pass(input=input, tools=[plain])
    with raises("TypeError", 'invalid entry .*len.* in confirm of (a thread|workflow "other")'):
        sdk.chat_of_other_worker(sdk.url, "other", [plain])
    with raises(match="look", status=422):
        sdk.desk.chat_pass(input=input, confirm=native("'look'", "['look']"))
    with raises(match="text", status=422):
        sdk.desk.chat_pass(input={**input, "text": "hi"})
    if sdk.language == "python":
        with raises("TypeError", "plan.*no JSON form"):
            sdk.desk.chat_pass(input={**input, "plan": native("object()")})
    else:
        with raises(match='unknown option "tool" of a chat pass'):
            sdk.desk.chat_pass(tool=[])
        with raises(match="use a workflow's name and options"):
            sdk.client.chat_pass(workflow="desk")


def test_declares_unknown_workflow_and_replaces_none(sdk: Sdk):
    assert sdk.chat_of_other_worker(sdk.url, "fresh", ["a"]).chat_pass(input={"chat": "c"}, confirm=["a"]).token
    with raises(status=422):
        sdk.chat_of_other_worker(sdk.url, "fresh", ["b"]).chat_pass(input={"chat": "c"}, confirm=["b"])


def test_names_older_node(sdk: Sdk):
    refusal = {"error_type": "not_found", "detail": "there is no /api/v1/passes", "details": {"path": "/api/v1/passes"}}
    with kit.Server(lambda _: kit.Response.json(refusal, 404)) as older:
        with raises("ApiError", "too old for chat passes; upgrade it"):
            sdk.client_of(older.url).chat_pass("desk")


@makers
def test_sends_new_option_only_if_set_and_names_node_that_lacks_it(sdk: Sdk, maker: str):
    def refuse_new_options(route: str, body: bytes) -> kit.Response | None:
        given: Any = json.loads(body) if route == "POST /passes" else {}
        if not (new := {name: given[name] for name in SHOWN if name in given}):
            return None
        sent.add(json.dumps(new))
        detail = f"unknown field `{min(new)}`, expected one of `workflow`"
        return kit.Response.json({"error_type": "invalid", "detail": detail}, 422)

    unset: dict[str, Any] = {"input": {"chat": "c"}, **dict.fromkeys(SHOWN, False)}
    sent: set[str] = set()
    with Proxy(sdk.url) as older:
        older.answers = refuse_new_options
        assert make(sdk, maker, older.url, **unset).token
        for option in SHOWN:
            with raises("ApiError", f"too old for {option}"):
                make(sdk, maker, older.url, **unset | {option: True})
            assert make(sdk, maker, **unset | {option: True}).token
    assert sent == {json.dumps({option: True}) for option in SHOWN}
