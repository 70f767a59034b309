"""An AG-UI client posts its messages with every request. Those that the thread has lost must stay gone."""

import pytest
from model import ScriptedModel
from pages import Page
from shop import Shop
from tiers import longer


def erase(page: Page) -> None:
    """Erases the thread of a page that stays open, and renews its pass."""
    page.chat.erase("thread")
    page.rest()
    page.chat = page.chat.with_pass()
    page.set(token=page.chat.token)


def failed(shop: Shop) -> Page:
    """A plain page whose only message has no answer."""
    page = shop.chat("parrot", regenerate=True).page("ag-ui", recipe=False).send("raise")
    assert page.settle() == [("user", "raise")]
    return page


def test_a_message_without_an_answer_stays_erased(shop: Shop) -> None:
    sender = failed(shop)
    loaded, filled = sender.chat.page("ag-ui").load(), sender.chat.page("ag-ui").resume()
    assert loaded.settle() == filled.settle() == [("user", "raise")]
    erase(sender)
    for page in (sender, loaded, filled):
        page.chat = sender.chat
        page.set(token=page.chat.token)
        assert (page.resume().settle(), page.refusals(), page.chat.runs()) == ([], [], [])


def test_a_message_stays_erased_whose_answer_had_not_begun(shop: Shop, model: ScriptedModel) -> None:
    script = model.script(hold="reply 0, word 0")
    page = shop.chat().page("ag-ui", recipe=False).send(script.ticket)
    script.held()
    page.wait(lambda seen: seen["status"])
    page.cut()
    erase(page)
    model.release()
    assert (page.resume().settle(), page.chat.runs(), script.paid) == ([], [], ["reply 0"])


def test_an_erased_message_is_not_answered_anew(shop: Shop) -> None:
    page = failed(shop)
    erase(page)
    page.regenerate().rest()
    assert (page.resume().settle(), page.refusals(), page.chat.runs()) == ([], [409], [])


@pytest.mark.parametrize("events", [None, *longer(1, 2, 3)])
def test_the_next_message_removes_the_erased_ones_from_the_page(shop: Shop, events: int | None) -> None:
    page = failed(shop)
    erase(page)
    if events:
        page.set(recipe=True)
        page.cut_after(events)
    assert page.send("hello").settle() == [("user", "hello"), ("text", "Echo: hello")]


@pytest.mark.parametrize("state", [{"cart": 1}, ["cart"], *longer({"craneReceived": 5}, {"craneReceived": "\0"})])
def test_a_page_keeps_its_own_state_and_needs_no_snapshot(shop: Shop, state: dict[str, object] | list[str]) -> None:
    page = shop.chat("parrot").page("ag-ui", recipe=False)
    page.do("state", value=state)
    page.send("one").settle()
    assert len(page.send("two").settle()) == 4
    receipt = {"craneReceived": page.look()["messages"][2]["id"]}
    assert page.do("state") == (state | receipt if isinstance(state, dict) else state)
    assert "MESSAGES_SNAPSHOT" not in page.received()
