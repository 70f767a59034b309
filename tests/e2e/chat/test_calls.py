"""What a page gets of a shown call: no input of any pass, and the files that it returns. office.py is the worker."""

import os
import re
import secrets
import sys
from contextlib import ExitStack
from pathlib import Path

import crane
import pytest
from kit import Node, Process, eventually, program
from model import Reply
from pages import CLIENTS
from shop import TENANTS, Chat, Shop, message, refusal

ORDERS = b"order,cents"


def serve(stack, shop):
    variables = {"CRANE_SERVER": shop.server.url, "CRANE_TOKEN": "root"}
    command = [sys.executable, Path(__file__).with_name("office.py")]
    stack.enter_context(Process(shop.server.folder, *command, variables=variables, log="office.log")).printed("serving")
    return shop


@pytest.fixture(scope="module")
def office(shop):
    with ExitStack() as stack:
        yield serve(stack, shop)


def chat_of(shop, workflow, *tools, **options):
    return Chat(shop, workflow, "python", {"tools": tools, "confirm": [], **options})


def two_passes(shop):
    """They open the same thread, and have different ratings."""
    key = secrets.token_hex(6)
    inputs = [{"chat": key, "rating": f"HIDDEN-{rating}"} for rating in ("suspected", "fine")]
    return [chat_of(shop, "rated", "look_up", input=one, labels={"customer": key}, regenerate=True) for one in inputs]


def arguments(*texts):
    return [{"text": text, "about": {"all": [{}, {"rating": "public"}]}} for text in texts]


def settled(page):
    page.settle()
    return page


def loaded(chat, client):
    return settled(chat.page(client).load())


def test_a_turn_hides_the_inputs_of_the_pass_that_has_sent_or_regenerated_it(office, client):
    old, new = two_passes(office)
    old.say("x" * 50_000)
    old.say("claims")
    page, shown = loaded(new, client), arguments("x" * 10, "claims")
    assert page.inputs() == shown
    assert settled(page.regenerate()).inputs() == loaded(old, client).inputs() == shown
    assert "HIDDEN-fine" in office.api("GET", f"/runs/{new.runs()[2]['run_id']}/events").text


def test_they_stay_hidden_when_another_pass_answers_a_question(office, client):
    old, new = two_passes(office)
    old.say("ask")
    assert settled(loaded(new, client).send("this one")).inputs() == arguments("ask")


def test_they_stay_hidden_in_messages_that_have_joined_a_turn(office, client):
    old, new = two_passes(office)
    for chat, text in [(old, "gather"), (old, "joined"), (new, "own turn")]:
        chat.post({"messages": [message(text)]})
    old.approve()
    eventually(lambda: old.statuses() == ["completed"] * 3)
    assert [bool(run.get("joined")) for run in old.runs()] == [False, True, False]
    assert loaded(new, client).inputs() == loaded(old, client).inputs() == arguments("gather", "joined", "own turn")


def downloads(chat, file):
    """The content, or else the status, by the link alone and by the pass."""
    responses = [chat.shop.http.get(file["url"]), chat.ask("GET", f"/files/{file['id']}")]
    return {refusal(response) if response.is_error else response.content for response in responses}


def exported(shop, model, client="ai7"):
    chat, script = chat_of(shop, "clerk", "export"), model.script([Reply(1, ("export",)), Reply()])
    return chat, settled(chat.page(client).send(script.ticket)).outcomes()[0]["$file"]


def test_a_file_that_a_shown_tool_returns_can_be_downloaded(office, model, client):
    chat, file = exported(office, model, client)
    chat.say(model.script().ticket)
    assert chat.ask("GET", f"/files/{file['id']}").content == ORDERS
    assert downloads(chat, file) == {ORDERS}
    assert loaded(chat, client).outcomes() == [{"$file": file}]
    assert re.match("attachment.*orders.csv", office.http.get(file["url"]).headers["content-disposition"])


def test_so_can_one_that_it_has_from_another_call(office, client):
    chat = chat_of(office, "counter", "bundle")
    [output] = settled(chat.page(client).send("bundle")).outcomes()
    assert downloads(chat, output["sheets"][0]["$file"]) == {ORDERS}


@pytest.mark.parametrize("tool", ["export", "photograph", "archive"], ids=["in the run", "in the state", "interrupted"])
def test_the_file_of_a_hidden_tool_is_not_served(office, model, tool):
    chat = chat_of(office, "counter" if tool == "archive" else "clerk", "repeat")
    chat.say("fail" if tool == "archive" else model.script([Reply(1, (tool, "repeat")), Reply()]).ticket)
    control = chat_of(office, **{**chat.request, "tools": [tool]})
    [file] = [part["output"]["$file"] for part in control.messages()[-1]["parts"] if "output" in part]
    assert chat.ask("GET", f"/files/{file['id']}").status_code == 404
    assert downloads(control, file) == {office.api("GET", f"/files/{file['id']}").content}


@pytest.mark.parametrize("shared", ["labels", "input"], ids=["another thread", "another tenant"])
def test_a_file_whose_id_was_only_typed_is_not_served(office, model, client, shared):
    owner, file = exported(office, model)
    same = {shared: owner.request[shared]}
    script = model.script([Reply(1, ("repeat",)), Reply()])
    # The model gives its tools the ticket as their argument.
    ticket, script.ticket = script.ticket, {"$file": {**file, "url": None}}
    for workflow, text in [("clerk", ticket), ("counter", file["id"])]:
        chat = chat_of(office, workflow, "export", "repeat", "by_id", **same)
        typed = settled(chat.page(client).send(text)).outcomes()[0]["$file"]
        assert (typed["id"], downloads(chat, typed)) == (file["id"], {404})

    # A tool may hand out a file of its tenant that it has looked up itself.
    control = chat_of(office, "counter", "by_id", **same).page(client).send(f"#{file['id'][::-1]}")
    found = settled(control).outcomes()[0]["$file"]
    assert downloads(control.chat, found) == {ORDERS if shared == "labels" else 404}


def test_a_link_opens_one_file_until_its_turn_or_its_thread_is_erased(office, model):
    chat, file = exported(office, model)
    assert refusal(office.http.get(file["url"].replace(file["id"], "0" * 32))) == 401
    # Another run keeps the file.
    chat_of(office, "counter", labels=chat.request["labels"]).say(file["id"])
    turn = {**chat.thread, "turn": chat.runs()[0]["run_id"]}
    chat.result(office.api("POST", "/threads/clerk/erase", params=turn).json()["run_id"])
    assert (downloads(chat, file), office.api("GET", f"/files/{file['id']}").content) == ({404}, ORDERS)
    chat.erase("thread")
    assert downloads(chat, file) == {410}


@pytest.mark.long
def test_all_this_holds_for_the_turns_and_passes_of_an_earlier_release(model, clients):
    assert (older := os.environ.get("CRANE_168B84C5_BIN")), "set it to the path that `.ci/older 168b84c5` prints"
    with ExitStack() as stack:
        node = stack.enter_context(Node(settings=model.settings + TENANTS, command=[older]))
        shop = serve(stack, Shop(stack, model, clients, server=node))
        (old, new), (chat, file) = two_passes(shop), exported(shop, model)
        old.say("claims")
        with pytest.raises(AssertionError, match="HIDDEN-suspected"):
            new.messages()
        assert refusal(chat.ask("GET", f"/files/{file['id']}")) == 404
        sdk = stack.enter_context(crane.sync.Client(node.url, proxy=""))
        assert sdk.chat_pass(**old.request).token
        for option in ("unstreamed", "sources", "reasoning"):
            with pytest.raises(crane.ApiError, match=f"too old for {option}"):
                sdk.chat_pass(**old.request, **{option: True})

        node.command[0] = str(program())
        node.restart()
        for client in CLIENTS:
            assert loaded(new, client).inputs() == arguments("claims")
            assert downloads(chat, loaded(chat, client).outcomes()[0]["$file"]) == {ORDERS}
