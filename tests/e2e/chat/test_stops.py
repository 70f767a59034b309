"""An answer that its page stops stays as far as it got. Unfinished text goes if anything else ends it."""

import json
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest
from kit import Node, Postgres, Process, eventually
from model import LOOKUP, Reply
from pages import outline
from shop import AGENTS, TENANTS, Shop
from tiers import longer


def begin(chat, client, words=2):
    """A page that has so many words of its answer, the script that stands still there, and the outline."""
    script = chat.shop.model.script([Reply(words + 2)], hold=f"reply 0, word {words}")
    page = chat.page(client).send(script.ticket)
    script.held()
    page.wait_for_text(script.words(0, words))
    return page, script, [("user", script.ticket), ("text", script.words(0, words))]


def stop(page):
    """The outline after a stop, which needs no new start of the stream."""
    assert page.stop()["body"] == {"stopped": True}
    shown = page.settle()
    assert (page.look()["status"], page.look()["errors"]) == ("stopped", []), page.describe()
    return shown


def operate(chat, action):
    response = chat.shop.api("POST", f"/runs/{chat.runs()[0]['run_id']}/{action}", json={})
    assert response.is_success, response.text
    return response.json()["run_id"]


def recorded(chat, run=None):
    """The stopped texts in the events of a run that has ended."""
    lines = chat.shop.api("GET", f"/runs/{run or chat.runs()[0]['run_id']}/events").text.splitlines()
    events = [json.loads(line[5:]) for line in lines if line.startswith("data:")]
    assert events
    return [event["data"]["text"] for event in events if event.get("type") == "text_stopped"]


@pytest.mark.parametrize("words", [40, *longer(1, 8000)])
def test_the_answer_stays_in_each_tab_and_after_a_reload(shop, model, client, agent, words):
    chat, following = shop.chat(agent), model.script()
    page, script, begun = begin(chat, client, words)
    other = chat.page(client).load()
    other.wait_for_text(begun[1][1])
    assert stop(page) == other.settle() == begun
    script.release()
    assert (other.look()["errors"], other.reload().settle(), recorded(chat)) == ([], begun, [begun[1][1]])
    assert page.send(following.ticket).settle() == [*begun, ("user", following.ticket), ("text", following.texts[0])]


def test_a_page_gets_no_word_beyond_the_record_while_the_model_goes_on(shop, model, client, agent):
    script = model.script([Reply(3000)], hold="reply 0, word 1")
    page = shop.chat(agent).page(client).send(script.ticket)
    script.held()
    page.wait_for_text(script.words(0, 1))
    script.move_stop("reply 0, end")
    _, (_, text) = stop(page)
    assert script.texts[0].startswith(text)


def test_the_reading_pass_decides_what_is_shown(shop, model, client):
    chat, script = shop.chat("nested"), model.script(hold="reply 0, word 2")
    page = chat.page(client).send(f"{script.ticket} unused")
    script.held()
    wider = chat.with_pass(steps=["research"]).page(client).load()
    wider.wait_for_text(script.words(0, 2))
    assert stop(wider)[1:] == [("text", script.words(0, 2))]
    assert page.settle()[1:] == outline(chat.with_pass(steps=[]).messages())[1:] == []
    assert script.texts[0][:8] not in page.received() + chat.ask("GET", "/ai-sdk/chat/stream").text


def test_the_text_of_a_step_stays(shop, model, client):
    script = model.script(hold="compose begins")
    chat = shop.chat("letter", steps=["compose"])
    page = chat.page(client).send(script.ticket)
    page.wait_for_text("Dear ")
    page.stop()
    script.release()
    # A step in a worker runs to its end, and its result may still be recorded.
    assert page.settle()[1:] in ([("text", "Dear ")], [("text", "Dear Ada")])
    assert recorded(chat) == ["Dear "]


@pytest.mark.parametrize("what", ["run", *longer("thread")])
def test_an_answer_that_an_operator_cancels_vanishes(shop, client, agent, what):
    chat = shop.chat(agent)
    page, _, begun = begin(chat, client)
    if what == "run":
        shop.api("DELETE", f"/runs/{chat.runs()[0]['run_id']}")
    else:
        shop.api("POST", f"/threads/{agent}/stop", params=chat.thread, json={})
    assert page.stop()["status"] == 200
    assert (page.settle(), recorded(chat)) == (begun[:1], [])


@pytest.mark.long
def test_a_guardrail_that_hangs_up_keeps_no_unfinished_text(shop, model, client):
    """The node reads on, so an answer that the provider completes is shown like any other that has streamed."""
    variables = {"CRANE_SERVER": shop.server.url, "CRANE_TOKEN": "root", "MODEL_URL": model.url}
    app = Path(__file__).with_name("aborting.py")
    with Process(shop.server.folder, sys.executable, app, variables=variables, log=f"aborting-{client}.log") as worker:
        worker.printed("serving")
        for completes in (False, True):
            page, script, _ = begin(shop.chat("aborting", confirm=[]), client)
            worker.printed(script.ticket)
            script.breaks_at = None if completes else script.stop_at
            script.release()
            assert page.settle()[1:] == [("text", script.texts[0])] * completes
            assert (page.look()["status"], recorded(page.chat)) == ("failed", [])


def test_a_stop_does_not_bring_back_the_text_of_an_earlier_attempt(shop):
    page, script, begun = begin(shop.chat(), "ag-ui")
    script.breaks_at = script.stop_at
    script.move_stop("reply 0, word 0 2")
    script.held()
    assert (stop(page), recorded(page.chat)) == (begun[:1], [])


def test_a_retry_replaces_the_stopped_text(shop, model, client, agent):
    chat, script = shop.chat(agent), model.script(LOOKUP, hold="reply 1, word 1")
    page = chat.page(client).send(script.ticket)
    script.held()
    page.wait_for_text(script.words(1, 1))
    *earlier, last = stop(page)
    assert last == ("text", script.words(1, 1))

    script.move_stop("reply 1, word 0 2")
    operate(chat, "retry")
    script.held()
    page.stop()
    assert page.resume().settle() == earlier

    script.release()
    chat.result(operate(chat, "retry"))
    assert page.resume().settle() == [*earlier, ("text", script.texts[1])]


def test_a_fork_has_no_stopped_text_and_regenerating_replaces_it(shop, client, agent):
    chat = shop.chat(agent, regenerate=True)
    page, script, begun = begin(chat, client)
    stop(page)
    script.release()
    fork = operate(chat, "fork")
    assert (chat.result(fork), recorded(chat, fork), page.settle()) == (script.texts[0], [], begun)
    assert page.regenerate().settle() == [begun[0], ("text", script.texts[0])]


def test_the_text_is_erased_with_its_run(shop, agent):
    chat = shop.chat(agent)
    page, _, begun = begin(chat, "ai7")
    assert stop(page) == begun
    chat.result(operate(chat, "erase"))
    assert begun[1] not in outline(chat.with_pass().messages())


def test_the_text_has_no_secret_survives_a_kill_and_goes_with_retention(model, clients):
    secret = "HIDDEN-key-of-the-shop"
    with ExitStack() as stack:
        settings = model.config(more='key = "secret://KEY"') + TENANTS + 'secrets.KEY.env = "KEY"\n'
        node = stack.enter_context(Node(settings=settings, variables={"KEY": secret}))
        shop = Shop(stack, model, clients, server=node)
        pages = []
        for agent, client in zip(AGENTS, ["ag-ui", "ai6"], strict=True):
            script = model.script(hold="reply 0, end")
            words = [f"Take {secret[:9]}", f"{secret[9:]} or {secret[:-1]}"]
            script.speak = lambda reply, _, speak=script.speak, words=words: speak(reply, words)
            pages.append(page := shop.chat(agent).page(client).send(script.ticket))
            page.wait_for_text("Take *** or ")
        for page in pages:
            page.stop()
        shop.server.restart()
        for page in pages:
            assert page.settle()[1:] == page.reload().settle()[1:] == [("text", "Take *** or ")]
            assert recorded(page.chat) == ["Take *** or "]

        (node.folder / "crane.toml").write_text(f'{settings}store.retention_age = "1s"')
        shop.server.restart()
        for page in pages:
            eventually(page.chat.runs, holds=lambda runs: not runs)
            left = page.reload()
            assert (left.settle()[1:], left.look()["status"]) == ([], "stopped")


@pytest.mark.long
def test_a_stop_only_cancels_while_an_earlier_node_is_there(model, clients):
    with Postgres() as database, ExitStack() as stack:
        shop = Shop(stack, model, clients, config=database.config)
        for is_upgraded in (False, True):
            # An earlier node leaves this column false.
            database.sql(f"UPDATE crane.nodes SET keeps_additions = {is_upgraded}")
            page, _, begun = begin(shop.chat(), "ai7")
            assert page.stop()["body"] == {"stopped": True}
            assert (page.settle(), len(recorded(page.chat))) == (begun[: 1 + is_upgraded], is_upgraded)
