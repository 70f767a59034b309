"""A page gets no answer that did not stream, with two exceptions. Every response is searched for HIDDEN."""

import re
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from kit import Call, Model, Process, Reply, Request, eventually
from pages import CLIENTS, Clients
from shop import Chat, Shop

ENDS = {"text": [("text", "There is no discount.")], "object": [], "raise": []}
DRAFT, SENT = ("text", "Draft"), ("text", "Sent.")


def repeat(request: Request) -> Reply:
    """Says what the instructions say, and calls each tool once."""
    first, *_, last = request.json["messages"]
    tools = request.json.get("tools", []) if last["role"] == "user" else []
    words = "" if tools and "silent" in last["content"] else first["content"]
    return Reply(words, [Call(tool["function"]["name"], {"input": "7"}) for tool in tools])


@pytest.fixture(scope="module")
def shop(clients: Clients) -> Iterator[Shop]:
    with ExitStack() as stack:
        model = stack.enter_context(Model(repeat))
        model.settings = model.config()
        # With so low a limit, requests are payloads, which a node has to load.
        shop = Shop(stack, model, clients, config='limits.inline_bytes = "1KiB"\n')
        variables = {"CRANE_SERVER": shop.server.url, "MODEL_URL": model.url}
        program = Path(__file__).with_name("guarded.py")
        shop.workers["python"] = Process(shop.server.folder, sys.executable, program, variables=variables, log="w.log")
        shop.workers["python"].printed("serving")
        yield shop


def check_reloads(chat: Chat, expected: list[tuple[str, str]]) -> None:
    for client in CLIENTS:
        assert chat.page(client).load().settle() == expected


def warnings_of(chat: Chat) -> list[str]:
    run = chat.shop.api("GET", f"/runs/{chat.runs()[0]['run_id']}").json()
    return [one["message"] for one in run.get("warnings", []) if one["kind"] == "hidden_answer"]


@pytest.mark.parametrize("end", ENDS)
def test_no_route_has_a_blocked_answer_a_verdict_or_notes(shop: Shop, client: str, end: str) -> None:
    chat, expected = shop.chat("blocked"), [("user", end), *ENDS[end]]
    assert chat.page(client).send(end).settle() == expected
    check_reloads(chat, expected)
    check_reloads(chat.with_pass(steps=["*"], sources=True, reasoning=True), expected)
    assert chat.statuses() == ["failed" if end == "raise" else "completed"]
    assert ["unstreamed=True" in message for message in warnings_of(chat)] == [True] * (end == "object")


def test_a_retried_turn_hides_the_answers_of_both_rounds(shop: Shop) -> None:
    chat = shop.chat("blocked")
    chat.say("raise")
    path = f"/runs/{chat.runs()[0]['run_id']}"
    shop.api("POST", f"{path}/retry", json={}).raise_for_status()
    assert shop.api("GET", f"{path}?wait=60s").json()["status"] == "failed"
    check_reloads(chat, [("user", "raise")])


def test_unstreamed_shows_them_all_and_needs_no_warning(shop: Shop, client: str) -> None:
    chat = shop.chat("blocked", unstreamed=True)
    chat.may_leak = True
    seen = chat.page(client).send("object").settle()
    assert set(re.findall(r"HIDDEN-(\w+)", str(seen))) == {"code", "verdict", "notes"}
    assert warnings_of(chat) == []


def test_a_turn_without_a_result_shows_its_last_text(shop: Shop, client: str) -> None:
    chat = shop.chat("drafting")
    assert chat.page(client).send("Hi").settle() == [("user", "Hi"), DRAFT]
    assert warnings_of(chat) == []
    check_reloads(chat.with_pass(steps=[]), [("user", "Hi")])


def test_a_question_shows_the_last_text_before_it(shop: Shop, client: str) -> None:
    page, asked = shop.chat("drafting").page(client), [("user", "ask"), DRAFT, ("text", "Send it?")]
    assert page.send("ask").settle() == asked
    assert page.send("Yes").settle() == [*asked, ("user", "Yes"), SENT]
    assert page.look()["errors"] == []


@pytest.mark.parametrize(
    ("text", "approved", "parts"),
    [
        ("approve", True, [DRAFT, ("call", "go")]),
        ("refund", True, [DRAFT, ("call", "refund")]),
        ("refund", False, [DRAFT, ("call", "refund")]),
        ("silent refund", True, [("call", "refund")]),
    ],
)
def test_so_does_an_approval(shop: Shop, client: str, text: str, approved: bool, parts: list[tuple[str, str]]) -> None:
    chat = shop.chat("drafting", confirm=["go", "refund"])
    page = chat.page(client)
    assert page.send(text).settle() == [("user", text), *parts]
    assert page.decide(approved).settle() == [("user", text), *parts, SENT]
    assert page.look()["errors"] == []
    assert "Draft" not in str(chat.with_pass(confirm=[], tools=["go", "refund"]).messages())


def test_retention_brings_nothing_to_light(shop: Shop) -> None:
    chat = shop.chat("blocked")
    for end in ENDS:
        chat.say(end)
    settings = shop.server.folder / "crane.toml"

    def restart(text: str) -> None:
        shop.server.kill()
        settings.write_text(text)
        shop.server.start().ready()

    with ExitStack() as stack:
        stack.callback(restart, settings.read_text())
        restart(f'{settings.read_text()}store.retention_age = "1s"\n')
        eventually(lambda: not chat.runs())
        check_reloads(chat, [part for end, parts in ENDS.items() for part in [("user", end), *parts]])
