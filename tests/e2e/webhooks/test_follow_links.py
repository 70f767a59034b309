"""What a follow link shows and allows, and all that it does not. tests/e2e/browser opens one in a browser."""

import base64
import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from typing import Any

import pytest
from following import Stream
from kit import Call, Model, Node, Received, Reply, Request, Response, eventually

TOKEN = "a-token-that-only-the-tests-have"
GATE = {"id": "gate", "wait": {"signal": "go"}}
ASK = {"id": "hidden_ask", "wait": {"ask": "How many?", "schema": {"type": "integer"}}}

WORKER = """
import crane

worker = crane.Worker()

@crane.step(approve=True)
async def pay(account: str) -> None: ...

@worker.workflow
async def chat(ctx: crane.Flow) -> int:
    count = await ctx.ask("How many?", int)
    await ctx.llm("notes", prompt="some notes")
    await ctx.llm("reply", prompt=f"{count} it is")
    await pay("hidden account")
    return count

worker.run()
"""


def repeat(request: Request) -> Reply | Response:
    """Repeats the last message word by word. As an agent's model, it calls a tool and finds the result too long."""

    def say(text: str) -> Reply:
        return Reply(re.findall(r"\S+\s*", text))

    last = request.json["messages"][-1]
    if not request.json.get("tools"):
        return say("hidden summary" if b"look it up" in request.body else last["content"])
    if last["role"] == "tool":
        return Response.json({"error": {"code": "context_length_exceeded", "message": "too long"}}, 400)
    return say("found it") if b"hidden summary" in request.body else Reply(calls=[Call("echo", {"text": "hidden"})])


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    api = f'api = {{ tokens = ["{TOKEN}"], cors_origins = ["https://console.example"] }}'
    with Model(repeat) as model, Node(tmp_path_factory.mktemp("node"), model.config() + api, token=TOKEN) as node:
        yield node


def submit(node: Node, *steps: dict[str, Any], **plan: object) -> str:
    """Starts these steps one after the other."""
    chain = [{**step, "depends_on": [before["id"]]} for before, step in zip(steps, steps[1:], strict=False)]
    return node.api("POST", "/runs", {"plan": {"steps": [steps[0], *chain], **plan}})["run_id"]


def link(node: Node, run: str, **options: object) -> str:
    return node.api("POST", f"/runs/{run}/follow", options)["url"]


def says(id: str, text: str) -> dict[str, Any]:
    return {"id": id, "tool": "llm", "input": {"prompt": text}}


def watch(node: Node, run: str, **options: object) -> Stream:
    """Follows a run from its gate to its end."""
    with Stream(node, link(node, run, **options)) as stream:
        stream.until(status="waiting")
        node.api("POST", f"/runs/{run}/signals/go")
        return stream.rest()


def answer(node: Node, url: str, data: object) -> Received:
    """Answers as a page of another origin does."""
    headers = {"Content-Type": "application/json", "Origin": "https://shop.example", "Sec-Fetch-Site": "cross-site"}
    return node.send("POST", url.removeprefix(node.url), json.dumps(data), headers)


def test_it_has_the_last_text_and_the_result_and_nothing_else(node: Node) -> None:
    value = {"id": "hidden_value", "tool": "echo", "input": {"text": "hidden output " * 100}}
    steps = [GATE, value, says("hidden_notes", "hidden text"), says("hidden_reply", "Dear Ada,\n\nhello")]
    run = submit(node, *steps, name="hidden name", input={"card": "hidden input"}, output={"sum": 3})
    stream = watch(node, run)
    assert stream.texts() == ["Dear Ada,\n\nhello"]
    assert stream.messages[-1] == {"type": "status", "status": "completed", "questions": [], "result": {"sum": 3}}
    assert "hidden" not in stream.text
    # The control: the events have all of it.
    events = node.ask("GET", f"/runs/{run}/events").text
    assert all(f"hidden {word}" in events for word in ["output", "text", "name", "input"])


def test_steps_choose_the_text(node: Node) -> None:
    loop = {"id": "page", "for_each": [1, 2], "steps": [says("draft", "draft ${item}"), says("check", "hidden")]}
    steps = [GATE, says("first", "one"), says("first_notes", "hidden"), loop, says("last", "hidden")]
    stream = watch(node, submit(node, *steps, output=1), steps=["first", "page.*.draft"])
    assert sorted(stream.texts()) == ["draft 1", "draft 2", "one"]
    assert {message.get("step") for message in stream.messages} == {None, "first", "page.*.draft"}
    assert watch(node, submit(node, *steps), steps=[]).texts() == []


def test_the_summary_of_an_agent_stays_hidden(node: Node) -> None:
    run = submit(node, GATE, {"id": "agent", "tool": "agent", "input": {"prompt": "look it up", "tools": ["echo"]}})
    stream = watch(node, run)
    assert stream.texts() == ["found it"] and "hidden" not in stream.text
    assert "hidden summary" in node.ask("GET", f"/runs/{run}/events").text


def test_a_workflow_shows_all_its_text_unless_steps_are_named(node: Node) -> None:
    worker = subprocess.Popen(
        [sys.executable, "-c", WORKER], env={**os.environ, **node.variables, "CRANE_SERVER": node.url}
    )
    try:
        eventually(lambda: node.ask("GET", "/tools/chat").status == 200)
        run = node.api("POST", "/runs", {"workflow": "chat"})["run_id"]
        with (
            Stream(node, link(node, run, answer=True)) as whole,
            Stream(node, link(node, run, steps=["reply"])) as part,
        ):
            assert answer(node, whole.asked("ask")["url"], 3).status == 200
            assert set(whole.asked("approval")) == {"id", "kind"}
            [wait] = [wait for wait in node.api("GET", "/waits?limit=100") if wait["run_id"] == run]
            node.api("POST", f"/runs/{run}/steps/{wait['step']}/approve")
            assert (whole.rest().texts(), part.rest().texts()) == (["some notes", "3 it is"], ["3 it is"])
        assert whole.messages[-1]["result"] == 3
        assert "hidden" in wait["text"] and "hidden" not in whole.text
    finally:
        worker.kill()
        worker.wait()


def test_errors_and_the_text_of_approvals_stay_hidden(node: Node) -> None:
    run = submit(node, {"id": "hidden_pay", "wait": {"approval": "Pay the hidden sum?"}})
    with Stream(node, link(node, run, answer=True)) as stream:
        [approval] = stream.until(status="waiting")["questions"]
        assert approval == {"id": approval["id"], "kind": "approval"}
        node.api("POST", f"/runs/{run}/steps/hidden_pay/reject", {"comment": "hidden reason"})
        assert stream.rest().messages[-1] == {"type": "status", "status": "failed", "questions": []}
        assert "hidden" not in stream.text
    assert "hidden reason" in node.api("GET", f"/runs/{run}")["error"]


def test_a_link_answers_one_question_and_no_approval_of_its_name(node: Node) -> None:
    approval = {"id": "then", "steps": [{"id": "hidden_ask", "wait": {"approval": "Pay?"}}]}
    run = submit(node, ASK, approval)
    with Stream(node, link(node, run)) as shows, Stream(node, link(node, run, answer=True)) as answers:
        [shown], [question] = (stream.until(status="waiting")["questions"] for stream in (shows, answers))
    assert shown == {"id": question["id"], "kind": "ask", "text": "How many?", "schema": {"type": "integer"}}
    url = question["url"]
    page = node.send("GET", url.removeprefix(node.url))
    assert "How many?" in page.text and "hidden_ask" not in page.text
    assert [answer(node, url, data).status for data in ["many", 3, 3]] == [422, 200, 200]
    eventually(lambda: [wait for wait in node.api("GET", "/waits?kind=approval") if wait["run_id"] == run])
    for data in [4, {"approved": True}]:
        refused = answer(node, url, data)
        assert refused.status in (409, 422) and "hidden" not in refused.text
        assert refused.headers["access-control-allow-origin"] == "https://shop.example"
    assert node.api("GET", f"/runs/{run}")["status"] == "waiting"
    assert "This was answered" in node.send("GET", url.removeprefix(node.url)).text


def test_a_reader_resumes_behind_its_last_status(node: Node) -> None:
    run = submit(node, ASK, GATE, output="done")
    url = link(node, run, answer=True)
    with Stream(node, url) as first:
        [question] = first.until(status="waiting")["questions"]
    with Stream(node, url, first.last_id) as second:
        assert answer(node, question["url"], 1).status == 200
        assert second.next()["questions"] == []
    node.api("POST", f"/runs/{run}/signals/go")
    node.until(run, "completed")
    with Stream(node, url, second.last_id) as third:
        assert [message["result"] for message in third.rest().messages] == ["done"]
    with Stream(node, url, third.last_id) as fourth:
        assert fourth.response.status == 204


def test_values_that_are_too_large_for_events_break_nothing(node: Node) -> None:
    loop = {"id": "each", "for_each": ["${input.text}", "${input.text}"], "tool": "echo", "input": {"n": "${index}"}}
    run = submit(node, GATE, loop, input={"text": "x" * 600_000}, output="${input.text}${input.text}")
    assert len(watch(node, run).messages[-1]["result"]) == 1_200_000


def test_a_link_and_its_stream_expire(node: Node) -> None:
    run = submit(node, ASK)
    node.until(run, "waiting")
    for ttl in ["1s", "5s", "25s"]:
        url = link(node, run, ttl=ttl, answer=True)
        with Stream(node, url) as stream:
            # On a busy machine the link may expire before it is opened.
            if stream.rest().messages:
                break
    expired = node.send("GET", url.removeprefix(node.url))
    assert (expired.status, expired.headers["access-control-allow-origin"]) == (410, "*")
    assert answer(node, stream.messages[0]["questions"][0]["url"], 1).status == 410
    assert node.api("GET", f"/runs/{run}")["status"] == "waiting"


def test_a_token_opens_nothing_else(node: Node) -> None:
    run, other = submit(node, ASK), submit(node, ASK)
    token = link(node, run).rpartition("/")[2]
    text, proof = token.split(".")
    grant = json.loads(base64.urlsafe_b64decode(text + "=="))

    def changed(**members: object) -> str:
        text = json.dumps({**grant, **members}, separators=(",", ":"))
        return f"{base64.urlsafe_b64encode(text.encode()).decode().rstrip('=')}.{proof}"

    assert changed() == token
    for forged in [changed(run=other), changed(answer=True), changed(until="2100-01-01T00:00:00Z"), text, "%ff"]:
        assert node.send("GET", f"/follow/{forged}").status == 404
    for path in [f"/answer/{token}", f"/answer/q.{token}"]:
        assert node.send("GET", path).status == 404
    assert node.send("GET", f"/api/v1/runs/{run}", headers={"Authorization": f"Bearer {token}"}).status == 401
    assert token not in node.log


def test_any_origin_may_ask_for_links_alone(node: Node) -> None:
    def allowed(path: str) -> str | None:
        headers = {"Origin": "https://shop.example", "Access-Control-Request-Method": "POST"}
        return node.send("OPTIONS", path, headers=headers).headers["access-control-allow-origin"]

    assert [allowed(path) for path in ["/follow/x", "/answer/q.x"]] == ["https://shop.example"] * 2
    assert [allowed(path) for path in ["/api/v1/runs", "/answer/x"]] == [None, None]


def test_wrong_options_are_explained(node: Node) -> None:
    run = submit(node, GATE)
    for options, words in [
        ({"ttl": "25h"}, "at most 24h"),
        ({"ttl": "0s"}, "ttl"),
        ({"ttl": "soon"}, "ttl"),
        ({"steps": ["gates"]}, 'did you mean "gate"'),
        ({"steps": [""]}, "address of a step"),
        ({"steps": ["gate"] * 17}, "more than 16"),
        ({"answers": True}, "answers"),
    ]:
        refused = node.ask("POST", f"/runs/{run}/follow", options)
        assert refused.status == 422 and words in refused.json["detail"], refused
    assert node.ask("POST", "/runs/01890a5d-ac96-774b-bcce-b302099a8057/follow").status == 404
    assert node.crane("runs", "follow-link", run, "--step", "gate").stdout.startswith(f"{node.url}/follow/")
