"""`GET /chat/updates` on one node. Pages here read their messages only after an event."""

from contextlib import ExitStack

import pytest
from kit import bearer, eventually
from shop import Shop, refusal, tokens
from tiers import longer
from watching import COMMENT, Updates


def test_a_page_gets_a_late_approval_and_the_decision_of_another_tab(shop, client):
    chat = shop.chat("gate", confirm=["go"])
    page = chat.page(client)

    def status():
        nonlocal page
        # AG-UI's client does not run while it has an interrupt.
        page = page.reload() if client == "ag-ui" else page.load()
        return page.rest()["status"]

    with Updates(chat) as updates, Updates(chat) as others:
        chat.submit("HIDDEN-reminder")
        updates.until(lambda: status() == "asking")
        others.show("asking")
        tab = chat.page(client).load()
        tab.rest()
        tab.decide()
        updates.until(lambda: status() == "completed")
        assert page.settle() == tab.settle() == [("call", "go"), ("text", "Gone.")]


def test_a_delayed_turn_a_message_and_an_erased_turn(shop):
    chat = shop.chat("parrot")
    with Updates(chat) as updates:
        assert updates.response.headers["access-control-allow-origin"] == "*"
        order = {"workflow": "parrot", "input": {**chat.request["input"], "text": "Hello"}, "delay": "500ms"}
        run = shop.api("POST", "/runs", json={**order, "labels": chat.request["labels"]}).json()["run_id"]
        updates.show("completed")
        chat.say("raise")
        updates.show("completed", "failed")
    with Updates(chat) as updates:
        assert shop.api("POST", f"/runs/{run}/erase").is_success
        updates.show("failed")


def test_a_turn_changes_without_a_change_of_its_line(shop):
    chat = shop.chat("gate", confirm=["go"])
    chat.say("ask")
    with Updates(chat) as updates:
        chat.say("Rome")
        updates.show("completed", "completed")


def test_a_stop_and_a_retry(shop):
    chat = shop.chat("gate", confirm=["go"])
    run = chat.submit("Hello")
    chat.question()
    with Updates(chat) as updates:
        assert shop.api("DELETE", f"/runs/{run}").is_success
        updates.show("stopped")
        assert shop.api("POST", f"/runs/{run}/retry").is_success
        updates.show("asking")


@pytest.mark.parametrize("what", ["thread", "tenant"])
def test_erasing_ends_the_stream_also_of_an_empty_thread(shop, what):
    chat = shop.chat("parrot")
    stranger = chat.with_pass(labels={"customer": f"HIDDEN-stranger-{what}"})
    with Updates(chat) as updates, Updates(stranger) as spared:
        chat.erase(what)
        updates.end()
        stranger.submit("Hello")
        spared.show("completed")
    assert refusal(chat.ask("GET", "/updates")) == 410
    renewed = chat.with_pass()
    with Updates(renewed) as updates:
        renewed.submit("Hello")
        updates.show("completed")


def test_the_stream_needs_a_pass_and_ends_with_it(shop):
    chat = shop.chat("parrot")
    for headers in ({}, bearer("root"), bearer(chat.token[:-8])):
        assert refusal(shop.http.get(f"{chat.url}/chat/updates", headers=headers)) == 401

    def read_to_the_end():
        """On a busy machine, a pass may expire before it is used."""
        brief = chat.with_pass(ttl="1s")
        with shop.http.stream("GET", f"{chat.url}/chat/updates", headers=bearer(brief.token)) as response:
            assert not any(line.startswith(":") for line in response.iter_lines())
            return response.is_success

    eventually(read_to_the_end)


@pytest.mark.long
def test_a_page_hears_nothing_of_reads_other_threads_and_other_tenants(shop):
    chat = shop.chat("parrot")
    chat.say("Hello")
    chat.messages()
    stranger = chat.with_pass(labels={"customer": "HIDDEN-stranger"})
    with Updates(chat) as updates:
        chat.messages()
        chat.ask("GET", "/ai-sdk/chat/stream")
        shop.chat("parrot", labels=chat.request["labels"]).say("Hello")
        stranger.say("Hello")
        stranger.erase("tenant")
        assert updates.read() == COMMENT


@pytest.mark.long
def test_a_node_that_stops_ends_the_stream(model, clients):
    with ExitStack() as stack:
        shop = Shop(stack, model, clients, config=tokens())
        with Updates(shop.chat("parrot")) as updates:
            shop.stop_node()
            updates.end()
        assert "connections were cut" not in shop.server.log


@pytest.mark.parametrize("fault", ["cut", *longer("kill")])
def test_a_page_that_reconnects_has_missed_nothing(shop, model, clients, client, fault):
    with ExitStack() as stack:
        shop = Shop(stack, model, clients, config=tokens()) if fault == "kill" else shop
        chat = shop.chat("parrot")
        page = chat.page(client)
        with Updates(chat):
            assert page.load().settle() == []
            if fault == "kill":
                shop.server.restart()
        chat.result(chat.submit("missed"))
        with Updates(chat) as updates:
            assert page.load().settle() == [("text", "Echo: missed")]
            chat.submit("later")
            updates.until(lambda: "Echo: later" in str(page.load().rest()["messages"]))
            assert page.settle() == [("text", "Echo: missed"), ("text", "Echo: later")]
