"""Chat passes from workflows and clients. The tests use each pass as a page would, to see what it has fixed."""

import asyncio
import json
import subprocess
import sys
import uuid
from collections.abc import Iterator
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any
from unittest.mock import Mock
from urllib.error import HTTPError
from urllib.request import ProxyHandler, Request, build_opener

import pytest
from test_administration import serving

import crane
from crane._client import passes
from crane.testing import Server

worker = crane.Worker()


@worker.tool
def look() -> str:
    return "found"


@crane.step(name="pay_back", approve=True)
def refund(cents: int) -> str:
    return f"refunded {cents}"


@crane.step
def draft() -> str:
    return "a draft"


@worker.workflow(thread={"key": "${input.chat}", "confirm": [refund]})
def desk(chat: str, text: str, plan: str = "free") -> str:
    if text == "work":
        look()
        draft.options(name="first")()
        refund(5)
    return f"{plan}: {text}"


@crane.step
def invite(chat: str) -> crane.ChatPass:
    return desk.chat_pass_sync(input={"chat": chat})


@worker.workflow
def host(chat: str, in_step: bool) -> crane.ChatPass:
    return invite(chat) if in_step else desk.chat_pass_sync(input={"chat": chat})


@pytest.fixture(scope="module")
def server() -> Iterator[Server]:
    with crane.testing.server(worker, config='tenants = { label = "customer" }') as server:
        yield server


def say(made: crane.ChatPass, text: str, **more: object) -> list[dict[str, Any]]:
    """Sends a message, and returns the parts of its answer when that is at rest."""

    def send(path: str, body: object = None) -> bytes:
        headers = {"Authorization": f"Bearer {made.token}", "Content-Type": "application/json"}
        request = Request(f"{made.url}/chat/{path}", json.dumps(body).encode() if body else None, headers)
        with build_opener(ProxyHandler({})).open(request) as response:
            return response.read()

    send("ai-sdk", {"messages": [{"id": text, "role": "user", "parts": [{"type": "text", "text": text}]}], **more})
    return [part for part in json.loads(send("messages"))[-1]["parts"] if part["type"] != "step-start"]


def make(way: str, server: Server, **options: Any) -> crane.ChatPass:
    async def by_client() -> crane.ChatPass:
        async with crane.Client(server.url, proxy="") as client:
            return await client.chat_pass("desk", **options)

    if way.startswith("async"):
        return asyncio.run(by_client() if way.endswith("client") else desk.chat_pass(**options))
    return server.client().chat_pass("desk", **options) if way.endswith("client") else desk.chat_pass_sync(**options)


@pytest.mark.parametrize("way", ["async", "sync", "async client", "sync client"])
def test_fixes_input_labels_and_what_page_may_do(server: Server, way: str):
    chat, labels = uuid.uuid4().hex, {"customer": "acme"}
    fixed = {"input": {"chat": chat, "plan": "gold"}, "labels": labels}
    plain = make(way, server, **fixed)
    assert plain.model_dump(mode="json").keys() == {"token", "url", "expires_at"}
    assert [part["text"] for part in say(plain, "hi")] == ["gold: hi"]
    with pytest.raises(HTTPError, match="403"):
        say(plain, "hi", trigger="regenerate-message")

    steps = [draft.options(name="first")]
    wide = make(way, server, **fixed, ttl=7200, steps=steps, tools=[look], confirm=[refund], regenerate=True)
    assert wide.expires_at > datetime.now(timezone.utc) + timedelta(hours=1) > plain.expires_at
    assert [part["text"] for part in say(wide, "hi", trigger="regenerate-message")] == ["gold: hi"]
    shown = [(part["type"], part.get("text", part["state"])) for part in say(wide, "work")]
    assert shown == [("tool-look", "output-available"), ("text", "a draft"), ("tool-pay_back", "approval-requested")]
    assert desk.thread(chat, tenant="acme").turns() and not desk.thread(chat).turns()


def test_takes_labels_of_options_and_no_other(server: Server):
    flow = desk.options(labels={"customer": "acme", "source": "options"})
    say(flow.chat_pass_sync(input={"chat": "labeled"}, labels={"source": "page"}), "hi")
    [turn] = desk.thread("labeled", tenant="acme").turns()
    assert server.client().get(turn).labels == {"customer": "acme", "source": "page"}
    with pytest.raises(TypeError, match='"budget" is not an option of a chat pass'):
        desk.options(budget={"usd": 1}).chat_pass_sync(input={"chat": "labeled"})


@pytest.mark.usefixtures("server")
def test_is_made_in_step_for_its_tenant_and_not_in_own_code():
    flow = host.options(labels={"customer": "acme"})
    say(flow.run("invited", in_step=True), "hi")
    assert [turn.result for turn in desk.thread("invited", tenant="acme").turns()] == ["free: hi"]
    with pytest.raises(RuntimeError, match="own code cannot make a chat pass.*make it in a step"):
        flow.run("invited", in_step=False)


@pytest.mark.usefixtures("server")
def test_refuses_mistakes():
    with pytest.raises(TypeError, match="invalid entry <built-in function len> in tools of a chat pass; use a step"):
        desk.chat_pass_sync(input={"chat": "c"}, tools=[len])
    with pytest.raises(TypeError, match="invalid entry <built-in function len> in confirm of a thread"):
        crane.Worker().workflow(thread={"key": "a", "confirm": [len]})(desk.function)
    with pytest.raises(TypeError, match="plan.*no JSON form"):
        desk.chat_pass_sync(input={"chat": "c", "plan": object()})
    with pytest.raises(crane.ApiError, match="(?s)look.*422|422.*look"):
        desk.chat_pass_sync(input={"chat": "c"}, confirm="look")


def test_declares_unknown_workflow_and_replaces_none(server: Server):
    def chat(name: str, confirm: list[str]) -> crane.Workflow[..., Any]:
        other = crane.Worker(server=server.url, proxy="")
        return other.workflow(name=name, thread={"key": "${input.chat}", "confirm": confirm})(desk.function)

    assert chat("fresh", ["a"]).chat_pass_sync(input={"chat": "c"}, confirm=["a"]).token
    with pytest.raises(crane.ApiError, match="422"):
        chat("fresh", ["b"]).chat_pass_sync(input={"chat": "c"}, confirm=["b"])


def test_names_older_node():
    details = {"path": "/api/v1/passes"}
    refusal = {"error_type": "not_found", "detail": "there is no /api/v1/passes", "details": details}
    with serving((404, refusal)) as (url, _), pytest.raises(crane.ApiError, match="too old for chat passes"):
        crane.sync.Client(url, proxy="").chat_pass("desk")


@pytest.mark.parametrize("way", ["async", "sync", "async client"])
def test_sends_new_options_only_if_set(server: Server, way: str, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(passes, "send", send := Mock(wraps=passes.send))
    options = {"unstreamed", "sources", "reasoning"}
    for option in options:
        assert make(way, server, input={"chat": "c"}, **{option: True}).token
        body = json.loads(send.call_args.args[1])
        assert {name: body[name] for name in options if name in body} == {option: True}


SCRIPT = """
import json, pathlib, crane
from urllib.request import ProxyHandler, Request, build_opener

@crane.workflow(thread={"key": "${input.chat}"})
def repeat(chat: str, text: str) -> str:
    return text

file = pathlib.Path("pass.json")
if not file.exists():
    file.write_text(repeat.chat_pass_sync(input={"chat": "c"}).model_dump_json())
else:
    crane.running()
    repeat.chat_pass_sync(input={"chat": "c"})
    made = json.loads(file.read_text())
    body = json.dumps({"message": {"id": "1", "role": "user", "parts": [{"type": "text", "text": "again"}]}})
    headers = {"Authorization": "Bearer " + made["token"], "Content-Type": "application/json", "Origin": "http://shop"}
    print(build_opener(ProxyHandler({})).open(Request(made["url"] + "/chat/ai-sdk", body.encode(), headers)).read())
"""


def test_outlives_restart_of_embedded_node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.delenv("CRANE_SERVER", raising=False)
    (tmp_path / "app.py").write_text(SCRIPT)
    first, second = (
        subprocess.run([sys.executable, "app.py"], cwd=tmp_path, capture_output=True, text=True, check=True)
        for _ in range(2)
    )
    assert 'no process serves the workflow "repeat"' in first.stderr
    assert '"delta":"again"' in second.stdout
