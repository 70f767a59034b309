"""What a pass opens, what it shows, and what it refuses. conftest.py searches the responses of all tests for HIDDEN."""

import base64
import json

import pytest
from decisions import approval_of, asking, decided, resumed
from kit import bearer
from model import ONE_REFUND, REFUND, Reply
from pages import outline
from shop import message, refusal

AG_UI = {"threadId": "t", "runId": "r", "tools": [], "context": [], "state": {}, "forwardedProps": {}}


def ag_ui(text, id="ag-ui"):
    return {**AG_UI, "messages": [{"id": id, "role": "user", "content": text}]}


def statuses_of_all_routes(chat, headers=None):
    """With a pass that works, this sends two messages."""
    requests = [
        ("POST", "/ai-sdk", {"messages": [message("hello", "hello")]}),
        ("POST", "/ag-ui", ag_ui("hello")),
        ("GET", "/ai-sdk/any/stream", None),
        ("GET", "/messages", None),
        ("POST", "/stop", {"turn": "hello"}),
        ("GET", f"/files/{'0' * 32}", None),
    ]
    responses = [chat.ask(method, path, headers, json=body) for method, path, body in requests]
    assert all(response.headers["access-control-allow-origin"] == "*" for response in responses)
    return {refusal(response) if response.is_error else response.status_code for response in responses}


OPEN = {200, 404}


def test_a_page_sees_only_what_its_pass_lists(shop, model, client, agent):
    script = model.script([Reply(1, ("audit", "get_order", "broken")), Reply()])
    chat = shop.chat(agent, tools=["get_order", "broken"])
    page = chat.page(client).send(script.ticket)
    assert [text for kind, text in page.settle() if kind == "call"] == ["get_order", "broken"]
    assert (page.inputs(), page.outcomes()) == ([{"order": script.ticket}] * 2, [{"item": "teapot"}, "failed"])
    assert "audit" not in page.received() and "audit" in script.effects
    record = shop.api("GET", f"/runs/{chat.runs()[0]['run_id']}/events").text
    assert all(f"HIDDEN-{word}" in record for word in ("customer", "error-of-a-tool", "output-of-audit", "tenant"))

    default = chat.with_pass(tools=[], confirm=[]).page(client).load()
    assert [kind for kind, _ in default.settle()] == ["user", "text", "text"]
    assert "get_order" not in default.received()

    control = chat.with_pass(tools=["audit"])
    with pytest.raises(AssertionError, match="HIDDEN-output-of-audit"):
        control.messages()
    control.may_leak = True
    control.page(client).load().settle()
    control.may_leak = False
    leaks = shop.clients.close_pages()
    assert leaks and all("HIDDEN-output-of-audit" in leak for leak in leaks)


def test_the_text_of_a_model_call_inside_a_step_needs_steps(shop, model, client):
    chat, inner, outer = shop.chat("nested"), model.script(), model.script()
    page = chat.page(client).send(f"{inner.ticket} {outer.ticket}")
    assert page.settle()[1:] == [("text", outer.texts[0])]
    assert inner.texts[0].split()[0] not in page.received() + page.reload().received()

    inner.move_stop("reply 0, word 1 2")
    control = shop.chat("nested", steps=["research"]).page(client).send(f"{inner.ticket} {outer.ticket}")
    inner.held()
    control.wait_for_text(inner.words(0, 1))
    inner.release()
    # The second text is the result, which has not been streamed to this page.
    assert control.settle()[1:] == [("text", inner.texts[0]), ("text", outer.texts[0])]


def test_a_page_sees_only_its_workflow_the_texts_of_passes_and_results_that_are_strings(shop, client):
    chat = shop.chat("parrot")
    page = chat.page(client).send("object")
    page.settle()
    page.send("raise").settle()
    assert (page.look()["status"], len(page.traffic())) == ("failed", 2)
    chat.result(chat.submit("HIDDEN-reminder"))
    chat.result(chat.submit("HIDDEN-text", "sibling"))

    assert page.reload().settle() == [("user", "object"), ("user", "raise"), ("text", "Echo: reminder")]
    turns = shop.api("GET", "/threads/parrot/turns", params=chat.thread).text
    assert all(f"HIDDEN-{word}" in turns for word in ("result", "error-of-the-workflow", "reminder", "text"))


def test_a_token_shows_nothing(shop):
    token = shop.chat().token.removeprefix("pass.")
    for shift in range(4):
        decoded = base64.urlsafe_b64decode(token[shift:][: (len(token) - shift) // 4 * 4])
        assert not any(word in token.encode() + decoded for word in (b"HIDDEN", b"customer", b"get_order"))


def test_a_body_sets_no_input_no_label_and_no_thread(shop):
    chat, other = shop.chat("parrot"), shop.chat("parrot")
    other.say("private")
    claims = {**other.request, **other.request["input"], **other.thread, "customer": "mallory", "priority": "high"}
    claims |= {"id": other.thread["key"], "threadId": other.thread["key"], "regenerate": True}
    nested = {name: {**claims, "regenerate": False} for name in ("state", "forwardedProps", "metadata", "body")}
    bodies = {"/ai-sdk": {"messages": [{**message("hello"), "metadata": claims}]}, "/ag-ui": ag_ui("hello")}
    chat.may_leak = True  # AG-UI repeats the client's `threadId`.
    for path, body in bodies.items():
        response = chat.ask("POST", path, json={**body, **claims, **nested})
        assert "Echo: hello" in response.text and "private" not in response.text
        assert refusal(chat.ask("POST", path, json=body, params=other.thread)) == 400

    for listed in chat.runs():
        run = shop.api("GET", f"/runs/{listed['run_id']}").json()
        assert (run["input"], run["labels"]) == ({**chat.request["input"], "text": "hello"}, chat.request["labels"])
    assert (len(chat.runs()), len(other.runs())) == (2, 1)
    assert "private" not in chat.ask("GET", f"/ai-sdk/{other.thread['key']}/stream").text
    assert "private" in other.ask("GET", f"/ai-sdk/{other.thread['key']}/stream").text


@pytest.mark.parametrize("shared", ["labels", "input"], ids=["another key", "another tenant"])
def test_a_pass_reaches_no_other_thread(shop, model, agent, shared):
    owner, script, own = shop.chat(agent), model.script(ONE_REFUND), model.script()
    answer = asking(owner, script)
    before = owner.messages()
    stranger = shop.chat(agent, regenerate=True, **{shared: owner.request[shared]})
    assert (stranger.messages(), stranger.ask("GET", f"/ai-sdk/{answer['id']}/stream").status_code) == ([], 204)
    for id in {one["id"] for one in before + owner.messages("ag-ui")}:
        assert refusal(stranger.ask("POST", "/stop", json={"turn": id})) == 404
    assert refusal(stranger.post(decided(answer))) == 404
    assert refusal(stranger.post(resumed(approval_of(answer)), "/ag-ui")) == 404
    cancelled = {**AG_UI, "messages": [], "resume": [{"interruptId": approval_of(answer), "status": "cancelled"}]}
    body = {"messages": [message(own.ticket, before[0]["id"])], "trigger": "regenerate-message"}
    responses = [
        stranger.ask("POST", "/ag-ui", json=cancelled),
        stranger.ask("POST", "/ag-ui", json={**AG_UI, "messages": owner.messages("ag-ui")[1:]}),
        stranger.ask("POST", "/ai-sdk", json={**body, "messageId": answer["id"]}),
    ]
    assert not any(script.texts[0].strip() in response.text for response in responses)
    assert outline(stranger.messages()) == [("user", own.ticket), ("text", own.texts[0])]
    assert (owner.messages(), script.effects) == (before, [])

    owner.ask("POST", "/ai-sdk", json=decided(answer))
    assert script.effects == ["refund"]


def test_an_idempotency_key_cannot_reach_a_message(shop):
    chat = shop.chat("parrot")
    early = chat.submit("same", headers={"idempotency-key": "first"})
    chat.say("same", "first")
    chat.say("same", "second")
    run = chat.messages()[-1]["id"]
    keys = ["second", run, f"{chat.thread['key']}/second", f"parrot/{chat.thread['key']}/second"]
    later = {chat.submit("same", headers={"idempotency-key": key}) for key in keys}
    assert len(later | {early, run}) == 6
    assert len(chat.runs()) == 7
    assert chat.submit("same", headers={"idempotency-key": "first"}) == early

    for id in ("third", "fourth"):
        chat.ask("POST", "/ai-sdk", {"idempotency-key": "first"}, json={"messages": [message("same", id)]})
    assert len(chat.runs()) == 9


def test_only_a_genuine_pass_opens_a_chat(shop):
    chat = shop.chat("parrot")
    token, middle = chat.token, len(chat.token) // 2
    changed = token[:middle] + ("A" if token[middle] != "A" else "B") + token[middle + 1 :]
    for forged in (
        changed,
        token[:-4],
        token + "AAAA",
        token[:middle] + shop.chat("parrot").token[middle:],
        "root",
        "x",
    ):
        assert statuses_of_all_routes(chat, bearer(forged)) == {401}
    assert statuses_of_all_routes(chat, {"authorization": f"Basic {token}"}) == {401}
    assert refusal(shop.http.get(f"{chat.url}/chat/messages")) == 401
    assert refusal(shop.http.get(f"{chat.url}/chat/files/{'0' * 32}", params={"proof": token})) == 401
    assert chat.runs() == []
    assert statuses_of_all_routes(chat) == OPEN


def test_a_pass_is_no_token_of_the_api(shop):
    chat = shop.chat("parrot")
    for method, path, body in [("GET", "/runs", None), ("GET", "/threads", None), ("POST", "/passes", chat.request)]:
        assert refusal(shop.api(method, path, chat.token, json=body)) == 401
        assert shop.api(method, path, "HIDDEN-shop", json=body).status_code == 200
    assert refusal(shop.api("POST", "/passes", "reader", json=chat.request)) == 403


def test_a_pass_is_refused_if_a_page_could_choose_its_thread(shop):
    request = shop.chat("parrot").request
    changes = [
        {"workflow": "keyed_by_text", "input": {}, "confirm": []},
        {"input": {"customer": "ada"}},
        {"input": {**request["input"], "text": "fixed"}},
        {"ttl": "25h"},
    ]
    assert [refusal(shop.api("POST", "/passes", json={**request, **change})) for change in changes] == [422] * 4


def test_an_expired_pass_opens_nothing_and_a_new_one_continues(shop, model, client):
    chat, script = shop.chat(), model.script(REFUND, hold="reply 0, word 1")
    page = chat.page(client).send(script.ticket)
    script.held()
    page.wait_for_text(script.words(0, 1))
    brief = chat.with_pass(ttl="1s")
    page.set(token=brief.token)
    page.cut()
    page.rest()
    assert statuses_of_all_routes(brief) == {401}
    assert (page.traffic()[-1]["status"], len(chat.runs())) == (401, 1)

    script.release()
    page.set(token=chat.token)
    assert page.resume().settle()[-2:] == [("text", script.texts[1]), ("call", "refund")]


@pytest.mark.parametrize("what", ["thread", "tenant"])
def test_an_erase_revokes_the_earlier_passes(shop, what):
    chat, neighbor = shop.chat("parrot"), shop.chat("parrot")
    unused = shop.chat("parrot", labels=chat.request["labels"])
    file = {"type": "file", "mediaType": "text/plain", "url": "data:text/plain,private"}
    chat.ask("POST", "/ai-sdk", json={"messages": [message("private", "hello", [file])]})
    url = chat.messages()[0]["parts"][0]["url"]
    assert shop.http.get(url).text == "private"
    chat.erase(what)

    assert (statuses_of_all_routes(chat), refusal(shop.http.get(url)), chat.runs()) == ({410}, 410, [])
    assert statuses_of_all_routes(unused) == ({410} if what == "tenant" else OPEN)
    assert statuses_of_all_routes(neighbor) == OPEN
    renewed = chat.with_pass()
    assert renewed.messages() == []
    assert "Echo: again" in renewed.say("again").text


@pytest.mark.parametrize(("workflow", "texts"), [("parrot", ["private"]), ("booking", ["book", "Monday"])])
def test_a_page_that_connects_again_brings_no_erased_message_back(shop, workflow, texts):
    chat = shop.chat(workflow)
    page = chat.page("ag-ui")
    for text in texts:
        page.send(text).settle()
    chat.erase("thread")
    page.chat = chat.with_pass()
    page.set(token=page.chat.token)
    assert (page.resume().settle(), page.refusals(), chat.runs()) == ([], [], [])


def test_an_erase_ends_an_open_response(shop, model, client):
    chat, script = shop.chat(), model.script(hold="reply 0, word 1")
    page = chat.page(client).send(script.ticket)
    script.held()
    page.wait_for_text(script.words(0, 1))
    chat.erase("thread")
    page.rest()
    page.send(script.ticket).rest()
    assert (page.refusals()[-1], chat.runs(), script.paid) == (410, [], ["reply 0"])


def test_any_origin_may_ask(shop):
    chat = shop.chat("parrot")
    for method, path in [("POST", "/ai-sdk"), ("GET", "/ai-sdk/a/stream"), ("POST", "/ag-ui"), ("GET", "/messages")]:
        asked = {
            "access-control-request-method": method,
            "access-control-request-headers": "authorization,content-type",
        }
        headers = {"origin": "https://shop.example", **asked}
        response = shop.http.options(f"{chat.url}/chat{path}", headers=headers)
        assert (response.is_success, response.headers["access-control-allow-origin"]) == (True, "*")
        assert {"authorization", "content-type"} <= set(
            response.headers["access-control-allow-headers"].replace(" ", "").split(",")
        )
    assert "access-control-allow-origin" not in shop.http.options(f"{chat.url}/api/v1/passes", headers=headers).headers
    assert statuses_of_all_routes(chat, {"origin": "https://shop.example"}) == OPEN


NOT_JSON = [b"", b"{", b"\xff\xfe", b"[]", b"null", b'{"messages": 1}', b'{"messages": [1]}', b"[" * 100_000]
USER = {"id": "a", "role": "user"}
MALFORMED = {
    "/ai-sdk": [
        [],
        [{"role": "user", "parts": [{"type": "text", "text": "no id"}]}],
        [message("long id", "i" * 257)],
        [{**message("empty id"), "id": ""}],
        [message("")],
        [message({"$file": {"id": "0" * 32}})],
        [{**message("system"), "role": "system"}],
        [{**message("nothing decided"), "role": "assistant"}],
        [USER],
        [{**USER, "parts": [{"type": "file", "mediaType": "image/png", "url": "data:image/png;base64,@@"}]}],
    ],
    "/ag-ui": [
        [{"role": "user", "content": "no id"}],
        [{**USER, "id": "i" * 257, "content": "long id"}],
        [{**USER, "content": ""}],
        [{**USER, "content": 7}],
        [{**USER, "content": [{"type": "image", "source": {"type": "data", "value": "@@", "mimeType": "image/png"}}]}],
    ],
}


@pytest.mark.parametrize("path", MALFORMED)
def test_a_malformed_body_gets_a_clear_error_and_creates_nothing(shop, path):
    chat = shop.chat("parrot")
    bodies = NOT_JSON + [json.dumps({**AG_UI, "messages": messages}).encode() for messages in MALFORMED[path]]
    for body in bodies:
        response = chat.ask("POST", path, {"content-type": "application/json"}, content=body)
        assert response.is_error and refusal(response) in (400, 422), (body[:200], response.text)
        assert len(response.text) < 1000
    assert chat.runs() == []
    assert (chat.messages(), shop.api("GET", "/threads/parrot/turns", params=chat.thread).json()["turns"]) == ([], [])


def test_an_oversized_body_gets_a_clear_error_and_creates_nothing(shop, client):
    chat = shop.chat("parrot")
    page = chat.page(client).send("x" * 2**20)
    assert (page.settle(), page.refusals(), chat.runs()) == ([], [413], [])
    assert "limits.payload_bytes" in page.look()["refusals"][0]["message"]
    assert page.send("x" * 2**18).settle() == [("user", "x" * 2**18), ("text", "Echo: " + "x" * 2**18)]
