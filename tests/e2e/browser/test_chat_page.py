"""The real `useChat`, with the script of examples/chat, meets each case of docs/chat-reference.md.

The versions "7" and "6" are that script, which docs/chat.md quotes. It loads the messages again after an error or an
update. The plain ones have only the stream to go by.
"""

import base64
import io
import json
import signal
from collections.abc import Iterator
from typing import Any

import pytest
from chat_site import Page, Site
from chats import Pausing, say
from fixtures import serving
from kit import ROOT, eventually
from kit.browser import Browser
from tiers import longer

HELLO = "Hello! I can list your orders, refund one of them, or repeat your first message."
BEGUN = "Hello! I can"
REFUND = 'refund(order: "A-17")'
ASKING = f"{REFUND} needs your approval Approve Decline"
PAID = f"{REFUND} done 1. 9 EUR are on their way back to you."
DECLINED = f"{REFUND} declined 1. All right, I have refunded nothing."


class Model(Pausing):
    """Gives a verdict to a request that does not stream, and cites a page if it is told to search."""

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.cites = b"Search" in body
        if json.loads(body).get("stream"):
            with self.rfile:
                self.rfile = io.BytesIO(body)
                return super().do_POST()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        choice = {"index": 0, "message": {"role": "assistant", "content": "Likely fraud."}, "finish_reason": "stop"}
        self.wfile.write(json.dumps({"choices": [choice]}).encode())

    def send_chunk(self, choice: dict[str, Any], usage: dict[str, int] | None = None) -> None:
        if usage and self.cites:
            source = {"url": "https://shop.example/terms", "title": "<b>Terms</b>"}
            choice["delta"]["annotations"] = [{"type": "url_citation", "url_citation": source}]
        super().send_chunk(choice, usage)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with serving(Model) as model:
        site = Site(tmp_path_factory.mktemp("site"), model)
        try:
            with serving(site.shop()) as site.url:
                yield site
        finally:
            site.worker.close()
            site.node.close()


@pytest.fixture
def page(browser: Browser, site: Site) -> Iterator[Page]:
    site.new_chat()
    Pausing.reset()
    yield Page(browser, site)
    Pausing.go_on.set()


def begin_text(page: Page, version: str = "7") -> None:
    """Leaves the page in the middle of its first answer."""
    Pausing.go_on.clear()
    page.open(version)
    say(page.browser, "Hi")
    page.shows("Hi", f"1. {BEGUN}")


def begin_refund(page: Page, version: str = "7") -> None:
    page.open(version)
    say(page.browser, "Refund A-17")
    page.ends_with("Refund A-17", ASKING)


def press(page: Page, label: str) -> None:
    page.browser.click("button:enabled", label)


@pytest.mark.parametrize("version", ["7", "plain-6", *longer("6", "plain-7")])
def test_text_streams_and_survives_reloads(page: Page, version: str) -> None:
    begin_text(page, version)
    page.open(version)
    page.browser.until("chat.status === 'streaming'")
    page.shows("Hi", f"1. {BEGUN}")
    Pausing.go_on.set()
    page.ends_with("Hi", f"1. {HELLO}")

    page.open(version)
    page.ends_with("Hi", f"1. {HELLO}")
    say(page.browser, "What came first?")
    page.ends_with("Hi", f"1. {HELLO}", "What came first?", "2. Your first message was “Hi”.")
    [posted] = page.browser.run("return posted")
    if version.startswith("plain"):
        assert posted["messages"] == page.messages()[:3]
    else:
        assert (posted["message"], "messages" in posted) == (page.messages()[2], False)
    assert page.errors() == []


@pytest.mark.parametrize("version", ["6", *longer("7", "plain-7")])
def test_text_starts_over_after_a_kill_of_the_node(page: Page, site: Site, version: str) -> None:
    begin_text(page, version)
    site.node.kill()
    page.browser.see("[role=alert]", "Reconnecting")
    site.node.start()
    page.shows("Hi", f"2. {BEGUN}")
    Pausing.go_on.set()
    page.ends_with("Hi", f"2. {HELLO}")
    assert Pausing.texts == 2


def test_the_hook_of_version_6_doubles_text_unless_it_gets_a_chat(page: Page, site: Site) -> None:
    """It hides from its own chat that the transport replays, which is why the manual and the example use `new Chat`."""
    begin_text(page, "plain-6")
    site.node.kill()
    site.node.start()
    page.shows("Hi", f"1. {BEGUN} 2. {BEGUN}")


def test_a_page_that_ignores_errors_keeps_the_lost_text(page: Page, site: Site) -> None:
    begin_text(page, "careless")
    site.node.kill()
    Pausing.go_on.set()
    site.node.start()
    eventually(lambda: site.node.is_ready() and site.stored()[-1]["metadata"]["status"] == "completed")
    assert page.shown() == ["Hi", f"1. {BEGUN}"]
    assert site.stored()[-1]["parts"][-1]["text"] == f"2. {HELLO}"


def test_an_approval_survives_a_kill_and_pays_once(page: Page, site: Site) -> None:
    begin_refund(page)
    site.node.kill()
    # This yes reaches nobody, so the page asks again.
    press(page, "Approve")
    page.browser.see("[role=alert]", "Reconnecting")
    site.node.start()
    page.browser.see("button:enabled", "Approve")
    page.ends_with("Refund A-17", ASKING)
    assert site.refunds() == 0
    press(page, "Approve")
    page.ends_with("Refund A-17", PAID)

    # So does this message, which the page sends again by itself.
    site.node.kill()
    say(page.browser, "Hi")
    page.browser.see("[role=alert]", "Reconnecting")
    site.node.start()
    page.ends_with("Refund A-17", PAID, "Hi", f"2. {HELLO}")
    assert site.refunds() == 1


@pytest.mark.parametrize(
    "version, button",
    [("plain-7", "Approve"), ("7", "Decline"), *longer(*((version, "Approve") for version in ("7", "6", "plain-6")))],
)
def test_a_decision_continues_the_answer(page: Page, version: str, button: str) -> None:
    answer, refunds = {"Approve": (PAID, 1), "Decline": (DECLINED, 0)}[button]
    begin_refund(page, version)
    press(page, button)
    page.ends_with("Refund A-17", answer)
    assert page.errors() == []
    page.open(version)
    page.ends_with("Refund A-17", answer)
    assert page.site.refunds() == refunds


def test_a_decision_that_another_tab_has_overtaken_is_refused(page: Page) -> None:
    begin_refund(page, "deaf")
    with page.browser.another_tab():
        page.open()
        page.ends_with("Refund A-17", ASKING)
        press(page, "Decline")
        page.ends_with("Refund A-17", DECLINED)
    press(page, "Approve")
    page.browser.see("[role=alert]", "That was refused")
    page.ends_with("Refund A-17", DECLINED)
    assert page.site.refunds() == 0


def test_typing_declines_an_open_approval(page: Page) -> None:
    begin_refund(page)
    say(page.browser, "Hi")
    page.ends_with("Refund A-17", DECLINED, "Hi", f"2. {HELLO}")
    assert page.site.refunds() == 0


def test_a_new_approval_is_answered_while_a_message_waits(page: Page) -> None:
    page.open()
    say(page.browser, "Insist")
    page.browser.see("button:enabled", "Approve")
    say(page.browser, "Hi")
    first, second = 'approval(text: "Shall I?") declined', 'approval(text: "Really not?")'
    page.ends_with("Insist", f"{first} {second} needs your approval Approve Decline", "Hi")
    press(page, "Approve")
    page.ends_with("Insist", f"{first} {second} done Agreed.", "Hi", f"1. {HELLO}")


def test_an_approval_of_somebody_else_only_waits_also_while_the_node_restarts(page: Page, site: Site) -> None:
    page.open()
    say(page.browser, "Manager")
    page.shows("Manager", "Waiting…")
    site.node.kill(signal.SIGTERM)
    page.browser.see("[role=alert]", "Reconnecting")
    site.node.start()
    page.browser.see("button", "Stop")
    assert "hidden" not in json.dumps(page.messages())
    [wait] = [wait for wait in page.site.node.api("GET", "/waits") if wait["run_id"] == page.messages()[-1]["id"]]
    assert wait["text"] == "a hidden sum?"
    page.site.node.api("POST", f"/runs/{wait['run_id']}/steps/{wait['step']}/approve", {})
    page.ends_with("Manager", "The manager agrees.")


def test_the_next_message_answers_a_question(page: Page) -> None:
    page.open()
    say(page.browser, "Ask")
    page.ends_with("Ask", "Which day?")
    say(page.browser, "Monday")
    page.ends_with("Ask", "Which day?", "Monday", "See you on Monday.")
    assert page.errors() == []
    page.open()
    page.ends_with("Ask", "Which day?", "Monday", "See you on Monday.")


def test_a_joined_message_gets_no_answer_of_its_own(page: Page) -> None:
    page.open()
    say(page.browser, "Gather")
    page.browser.see(".assistant")
    page.browser.run("chat.sendMessage({ text: 'milk' })")
    page.ends_with("Gather", "You have added milk.", "milk")


def test_stop_cancels_the_turn_and_regenerate_replaces_it(page: Page) -> None:
    begin_text(page)
    run = page.messages()[-1]["id"]
    press(page, "Stop")
    page.ends_with("Hi", f"1. {BEGUN} Stopped.")
    page.open()
    page.listens()
    page.ends_with("Hi", f"1. {BEGUN} Stopped.")
    assert page.site.node.api("GET", f"/runs/{run}")["status"] == "cancelled"
    Pausing.go_on.set()
    for number in (2, 3):
        press(page, "Regenerate")
        page.ends_with("Hi", f"{number}. {HELLO}")


def test_stop_cancels_the_running_turn_and_not_the_message_behind_it(page: Page, site: Site) -> None:
    begin_text(page)
    with page.browser.another_tab():
        page.open()
        page.browser.run("chat.sendMessage({ text: 'Hello' })")
        eventually(lambda: len(site.stored()) > 2, site.stored)
    page.open()
    eventually(lambda: page.shown()[:3] == ["Hi", f"1. {BEGUN}", "Hello"], page.shown)
    press(page, "Stop")
    eventually(lambda: site.stored()[1]["metadata"]["status"] == "stopped", site.stored)
    Pausing.go_on.set()
    page.ends_with("Hi", f"1. {BEGUN} Stopped.", "Hello", f"2. {HELLO}")


def test_an_edit_replaces_the_message_also_for_the_model(page: Page) -> None:
    page.open()
    say(page.browser, "Hi")
    page.ends_with("Hi", f"1. {HELLO}")
    page.browser.run("chat.sendMessage({ text: 'Am I first?', messageId: chat.messages[0].id })")
    page.shows("Am I first?", "2. Your first message was “Am I first?”.")
    page.open()
    page.ends_with("Am I first?", "2. Your first message was “Am I first?”.")


def test_a_refund_cannot_be_regenerated(page: Page) -> None:
    begin_refund(page)
    press(page, "Approve")
    page.ends_with("Refund A-17", PAID)
    press(page, "Regenerate")
    page.browser.see("[role=alert]", "That was refused: ")
    page.ends_with("Refund A-17", PAID)
    assert page.browser.run("return [...errors].map(({ cause }) => cause)") == [409]
    assert page.browser.run("return document.querySelector('[role=alert]').innerText")
    assert page.browser.barriers() == []
    assert page.site.refunds() == 1


def test_a_closed_tab_cancels_nothing(page: Page, site: Site) -> None:
    with page.browser.another_tab():
        begin_text(page)
    Pausing.go_on.set()
    eventually(lambda: site.stored()[-1]["metadata"]["status"] == "completed", site.stored)
    page.open()
    page.ends_with("Hi", f"1. {HELLO}")


def test_a_pass_that_expires_in_mid_text_is_renewed(page: Page, site: Site) -> None:
    site.ttl = "2s"
    begin_text(page)
    site.ttl = "15m"
    page.browser.until("errors.size && chat.status === 'streaming'")
    page.shows("Hi", f"1. {BEGUN}")
    Pausing.go_on.set()
    page.ends_with("Hi", f"1. {HELLO}")


def test_a_failed_turn_shows_no_reason_and_is_not_repeated(page: Page) -> None:
    page.open()
    say(page.browser, "Fail")
    page.ends_with("Fail", "Sorry, that went wrong.")
    assert page.errors() == []
    assert "hidden" not in json.dumps(page.messages())
    assert "a hidden reason" in json.dumps(page.site.node.api("GET", f"/runs/{page.messages()[-1]['id']}"))


def test_a_file_shows_as_an_image_after_a_reload(page: Page) -> None:
    image = (ROOT / "docs/images/link-approval.png").read_bytes()
    url = f"data:image/png;base64,{base64.b64encode(image).decode()}"
    file = {"type": "file", "mediaType": "image/png", "filename": "scan.png", "url": url}
    page.open()
    page.browser.run(f"chat.sendMessage({json.dumps({'text': 'Look', 'files': [file]})})")
    page.ends_with("Look", f"scan.png has {len(image)} bytes.")
    page.open()
    page.ends_with("Look", f"scan.png has {len(image)} bytes.")
    assert page.browser.until("document.images[0].naturalWidth") == int.from_bytes(image[16:20], "big")
    assert page.browser.run("return document.images[0].src").startswith(f"{page.site.node.url}/chat/files/")


def test_a_refused_message_is_not_sent_again(page: Page) -> None:
    page.open()
    file = {"type": "file", "mediaType": "image/png", "url": f"{page.site.url}/scan.png"}
    page.browser.run(f"chat.sendMessage({json.dumps({'text': 'Look', 'files': [file]})})")
    page.browser.see("[role=alert]", "That was refused: ")
    page.ends_with()
    assert page.browser.run("return [posted.length, ...[...errors].map(({ cause }) => cause)]") == [1, 422]


def test_markup_stays_text(page: Page) -> None:
    text = "<img src=x onerror=alert(1)> <b>first</b> &amp; data: [DONE]"
    page.open()
    say(page.browser, text)
    for _ in range(2):
        page.ends_with(text, f"1. Your first message was “{text}”.")
        assert page.browser.run("return document.querySelectorAll('img, b').length") == 0
        page.open()


@pytest.mark.parametrize("version", ["7", *longer("6")])
def test_an_internal_answer_needs_a_pass_that_asks_for_it(page: Page, site: Site, version: str) -> None:
    page.open(version)
    say(page.browser, "Check")
    page.ends_with("Check", "I cannot help with that.")
    assert "fraud" not in page.browser.run("return [...drawn].join()")
    site.options = {"unstreamed": True}
    page.open(version)
    page.ends_with("Check", "Likely fraud. I cannot help with that.")


def test_the_file_of_a_tool_is_downloaded(page: Page, site: Site) -> None:
    page.open()
    say(page.browser, "Export")
    page.browser.click(".call a", "orders.csv")
    assert page.browser.downloaded("orders.csv") == b"order,cents"


def test_the_input_of_an_earlier_pass_stays_hidden(page: Page, site: Site) -> None:
    site.inputs = {"rating": "suspected"}
    page.open()
    say(page.browser, "Export")
    page.browser.see(".assistant", "Here it is.")
    site.inputs = {"rating": "fine"}
    page.open()
    page.browser.see(".assistant", "Here it is.")
    drawn = page.browser.run("return [...drawn].join()")
    assert '"topic":"orders"' in drawn and "suspected" not in drawn


@pytest.mark.long
def test_a_source_is_a_link(page: Page) -> None:
    page.open()
    say(page.browser, "Search")
    page.ends_with("Search", f"1. {HELLO} <b>Terms</b>")
    page.browser.see("a[href='https://shop.example/terms']")


@pytest.mark.parametrize("version", ["6", *longer("7")])
def test_a_reminder_and_a_late_approval_appear_without_a_reload(page: Page, site: Site, version: str) -> None:
    page.open(version)
    page.listens()
    Pausing.go_on.clear()
    site.start_turn("This reminder is due: tea")
    page.shows("1. Here is your")
    Pausing.go_on.set()
    page.ends_with(reminder := "1. Here is your reminder: tea.")

    site.start_turn("Refund A-17")
    page.ends_with(reminder, ASKING)
    press(page, "Approve")
    page.ends_with(reminder, PAID.replace("1. ", "2. "))
    assert (page.errors(), site.refunds()) == ([], 1)
    assert max(one.count("Here is") for one in page.browser.run("return [...drawn]")) == 1


def test_an_approval_that_is_given_elsewhere_continues_the_answer(page: Page, site: Site) -> None:
    begin_refund(page)
    [wait] = [wait for wait in site.node.api("GET", "/waits") if wait["run_id"] == page.messages()[-1]["id"]]
    site.node.api("POST", f"/runs/{wait['run_id']}/steps/{wait['step']}/approve", {})
    page.ends_with("Refund A-17", PAID)


@pytest.mark.parametrize("version", longer("7", "6"))
def test_a_reminder_waits_for_the_answer_that_the_page_is_reading(page: Page, site: Site, version: str) -> None:
    begin_text(page, version)
    site.start_turn("This reminder is due: tea")
    Pausing.go_on.set()
    page.ends_with("Hi", f"1. {HELLO}", "2. Here is your reminder: tea.")
    assert max(one.count("Hello!") for one in page.browser.run("return [...drawn]")) == 1


@pytest.mark.long
def test_updates_go_on_after_a_kill_and_in_a_tab_that_was_hidden(page: Page, site: Site) -> None:
    page.open()
    page.listens()
    site.node.kill()
    site.node.start()
    site.node.ready()
    site.start_turn("Hi")
    page.ends_with(f"1. {HELLO}")
    with page.browser.another_tab():
        page.open()
        page.ends_with(f"1. {HELLO}")
        say(page.browser, "Hi")
        page.ends_with(f"1. {HELLO}", "Hi", f"2. {HELLO}")
    page.ends_with(f"1. {HELLO}", "Hi", f"2. {HELLO}")
