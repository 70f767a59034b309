"""Approvals and questions: which of them a page may answer, and how."""

from datetime import datetime

import crane
import pytest
from decisions import approval_of, asking, decided, resumed
from kit import eventually
from model import ONE_REFUND, REFUND, Reply
from pages import CLIENTS
from shop import message, refusal


def test_an_approval_is_answered_after_a_reload_with_a_new_pass(shop, model, client, agent):
    chat, script = shop.chat(agent), model.script(REFUND)
    asking(chat, script)
    page = chat.with_pass().page(client).load()
    asked = page.settle()
    assert page.decide().settle() == [*asked, ("text", script.texts[2])]
    assert (script.effects, page.look()["errors"], chat.statuses()) == (["get_order", "refund"], [], ["completed"])

    news = page.traffic()[-1]["text"]
    assert script.texts[2].split()[0] in news
    assert script.texts[0].split()[0] not in news


def test_a_rejection_reaches_the_model_with_its_reason(shop, model, client, agent):
    script = model.script(ONE_REFUND)
    page = shop.chat(agent).page(client).send(script.ticket)
    page.settle()
    whole = page.decide(False, reason="too dear").settle()
    assert (whole[-1], page.outcomes(), script.effects) == (("text", script.texts[1]), ["denied"], [])
    assert "too dear" in script.requests[-1].json["messages"][-1]["content"]
    assert (len(page.traffic()), page.reload().settle()) == (2, whole)


def test_one_approval_follows_another(shop, model, client, agent):
    script = model.script([Reply(0, ("refund",)), Reply(0, ("refund",)), Reply()])
    page = shop.chat(agent).page(client).send(script.ticket)
    page.settle()
    page.decide(False).settle()
    assert (page.look()["status"], script.effects) == ("asking", [])
    page.decide().settle()
    assert (page.outcomes(), script.effects, len(page.traffic())) == (["denied", "refunded"], ["refund"], 3)


def test_two_approvals_are_open_at_once(shop, model, client):
    script = model.script([Reply(1, ("refund", "get_order", "refund")), Reply()])
    page = shop.chat().page(client).send(script.ticket)
    page.settle()
    yes, no = page.look()["approvals"]
    page.do("decide", decisions=[{"id": yes, "approved": True}, {"id": no, "approved": False}])
    page.settle()
    assert page.outcomes() == ["refunded", {"item": "teapot"}, "denied"]
    assert (script.effects, len(page.traffic())) == (["get_order", "refund"], 2)


def test_the_approval_of_a_workflow_is_a_call_and_records_the_pass_and_its_maker(shop, client):
    chat = shop.chat("gate", confirm=["go"])
    page = chat.page(client).send("hello")
    assert (page.settle()[1:], page.inputs()) == ([("call", "go")], [{"text": "Go on?"}])
    assert (page.decide().settle()[-1], page.outcomes()) == (("text", "Gone."), [{"approved": True}])

    events = shop.api("GET", f"/runs/{chat.runs()[0]['run_id']}/events").text
    assert "pass " in events and " of HIDDEN-shop" in events
    assert chat.token not in events


@pytest.mark.parametrize(
    ("tool", "confirm", "approver"), [("refund", [], "root"), ("wire", ["refund", "wire"], "accountant")]
)
def test_a_page_only_sees_that_others_must_approve(shop, model, client, agent, tool, confirm, approver):
    chat, script = shop.chat(agent, confirm=confirm), model.script([Reply(1, (tool,)), Reply()])
    page = chat.page(client).send(script.ticket)
    assert page.wait(lambda seen: seen["status"] == "waiting" and script.paid and chat.question())["approvals"] == []
    assert page.look()["isBusy"]
    assert script.effects == []

    chat.approve(approver)
    assert page.settle()[-1] == ("text", script.texts[1])
    assert (script.effects, len(page.traffic())) == ([tool], 1)
    assert "approval" not in page.received() and "interrupt" not in page.received()
    assert page.outcomes() == []


def test_a_pass_confirms_nothing_that_it_does_not_name(shop, model, agent):
    chat, script = shop.chat(agent), model.script(ONE_REFUND)
    answer = asking(chat, script)
    for weaker in (chat.with_pass(confirm=[], tools=["refund"]), chat.with_pass(confirm=["wire", "go"])):
        for approved in (True, False):
            assert refusal(weaker.post(decided(answer, approved))) in (403, 404)
            assert refusal(weaker.post(resumed(approval_of(answer), approved), "/ag-ui")) in (403, 404)
        assert weaker.messages()[-1]["metadata"]["status"] == "waiting"
    assert (chat.messages()[-1], script.effects) == (answer, [])

    chat.ask("POST", "/ai-sdk", json=decided(answer))
    assert script.effects == ["refund"]


@pytest.mark.parametrize("tool", ["wire", "close_account", "refund"])
def test_a_page_cannot_make_up_the_id_of_an_approval(shop, model, agent, tool):
    """The refund is the control: it shows that the id is made up correctly."""
    chat = shop.chat(agent, tools=[tool], confirm=["refund", "wire"])
    script = model.script([Reply(1, (tool,)), Reply()])
    chat.post({"messages": [message(script.ticket)]})
    since = chat.question()["since"]
    call = eventually(lambda: [part for part in chat.messages()[-1]["parts"] if "toolCallId" in part])[0]
    approval = f"{call['toolCallId']}-{round(datetime.fromisoformat(since).timestamp() * 1e6)}"
    response = chat.ask("POST", "/ag-ui", json=resumed(approval))
    if tool == "refund":
        assert (response.status_code, script.effects) == (200, ["refund"])
    else:
        assert refusal(response) in (403, 404)
        assert (chat.question()["since"], script.effects) == (since, [])


def test_a_pass_cannot_name_what_the_workflow_does_not_list(shop, agent):
    request = shop.chat(agent).request
    response = shop.api("POST", "/passes", json={**request, "confirm": ["close_account"]})
    assert (refusal(response), "close_account" in response.text) == (422, True)


def test_a_repeated_answer_changes_nothing_and_a_different_one_is_refused(shop, model, agent):
    chat, script = shop.chat(agent), model.script([Reply(1, ("refund",)), Reply(1, ("refund",)), Reply()])
    first = asking(chat, script)
    for sender in (chat, chat, chat.with_pass()):
        assert sender.ask("POST", "/ai-sdk", json=decided(first)).status_code == 200
    assert chat.ask("POST", "/ag-ui", json=resumed(approval_of(first))).status_code == 200
    assert refusal(chat.post(decided(first, False))) == 409
    second = chat.messages()[-1]
    assert (second["metadata"]["status"], script.effects) == ("asking", ["refund"])

    chat.ask("POST", "/ai-sdk", json=decided(second))
    assert script.effects == ["refund", "refund"]


def test_a_tab_that_decides_too_late_catches_up(shop, model, client, agent):
    chat, script = shop.chat(agent), model.script(ONE_REFUND)
    late = chat.page(client).send(script.ticket)
    late.settle()
    chat.ask("POST", "/ai-sdk", json=decided(chat.messages()[-1], False))
    late.decide().settle()
    assert (late.refusals(), late.outcomes(), script.effects) == ([409], ["denied"], [])


def test_a_page_cannot_edit_the_arguments(shop, model, agent):
    chat, script, other = shop.chat(agent), model.script(ONE_REFUND), model.script()
    chat.ask("POST", "/ai-sdk", json=decided(asking(chat, script), input={"order": other.ticket}))
    assert (script.effects, other.effects) == (["refund"], [])


@pytest.mark.parametrize(("client", "last_only"), [("ai6", True), ("ai7", True), *((one, False) for one in CLIENTS)])
def test_typing_rejects_the_open_approval_and_then_queues(shop, model, client, last_only, agent):
    chat, first, second = shop.chat(agent), model.script(ONE_REFUND), model.script()
    page = chat.page(client, last_only=last_only).send(first.ticket)
    page.settle()
    whole = [text for _, text in page.send(second.ticket).settle()]
    assert whole == [first.ticket, first.texts[0], "refund", first.texts[1], second.ticket, second.texts[0]]
    assert (page.outcomes(), first.effects, chat.statuses()) == (["denied"], [], ["completed", "completed"])
    assert len(page.traffic()) <= 4


def test_typing_leaves_an_approval_that_the_pass_may_not_confirm(shop, model, agent):
    chat, first, second = shop.chat(agent, confirm=[]), model.script(ONE_REFUND), model.script()
    chat.post({"messages": [message(first.ticket)]})
    question = chat.question()
    assert chat.post({"messages": [message(second.ticket, "typed")]}).status_code == 200
    assert (chat.question(), second.paid) == (question, [])
    chat.approve()
    chat.say(second.ticket, "typed")
    assert (first.effects, second.paid) == (["refund"], ["reply 0"])


def test_a_turn_that_asks_while_a_message_waits_can_still_be_approved(shop, model, client, agent):
    chat, first, second = shop.chat(agent), model.script(ONE_REFUND, hold="reply 0, end"), model.script()
    page = chat.page(client).send(first.ticket)
    first.held()
    page.wait_for_text(first.texts[0])
    page.do("abort")
    page.rest()
    page.send(second.ticket)
    eventually(lambda: len(chat.runs()) == 2)
    first.release()
    page.settle()
    assert (len(page.look()["approvals"]), second.paid) == (1, [])

    assert page.decide().settle()[-2:] == [("user", second.ticket), ("text", second.texts[0])]
    assert first.effects == ["refund"]


def test_a_question_is_a_text_and_the_next_message_answers_it(shop, client):
    chat = shop.chat("booking")
    page = chat.page(client).send("A table, please.")
    asked = page.settle()
    assert (asked[1:], page.reload().settle()) == ([("text", "Which day?")], asked)

    page = chat.page(client).load()
    page.settle()
    whole = page.send("Tuesday").settle()
    assert whole == [*asked, ("user", "Tuesday"), ("text", "Booked for Tuesday.")]
    assert (page.look()["errors"], page.reload().settle()) == ([], whole)

    again = chat.say("Tuesday", chat.messages()[2]["id"])
    assert ("Booked for Tuesday." in again.text, chat.statuses()) == (True, ["completed"])


def test_the_answer_of_an_operator_is_not_shown(shop, client):
    chat = shop.chat("booking")
    page = chat.page(client).send("A table, please.")
    page.settle()
    wait = chat.question()
    assert shop.api("POST", f"/runs/{wait['run_id']}/steps/{wait['step']}/answer", json="Monday").is_success
    chat.result(wait["run_id"])
    assert page.resume().settle()[1:] == [("text", "Which day?"), ("text", "Booked for Monday.")]


def test_two_questions_and_an_approval_follow_each_other_in_one_run(shop, client):
    chat = shop.chat("gate", confirm=["go"])
    page = chat.page(client)
    for text in ("ask", "Rome", "Rome"):
        page.send(text).settle()
    whole = page.decide().settle()
    assert [text for _, text in whole] == ["ask", "Where to?", "Rome", "When?", "Rome", "go", "Gone."]
    assert (page.look()["errors"], page.reload().settle(), chat.statuses()) == ([], whole, ["completed"])


def test_a_page_that_approves_after_the_timeout_catches_up(shop, client):
    chat = shop.chat("gate", confirm=["go"])
    page = chat.page(client).send("hello")
    page.settle()
    run = chat.runs()[0]["run_id"]
    with crane.sync.Client(shop.server.url, "root") as operator:
        operator.skip_timer(run)
    assert chat.result(run) == "No answer."
    assert (page.decide().settle()[-1], page.refusals()) == (("text", "No answer."), [409])
    assert page.outcomes() != [{"approved": True}]


def test_a_page_learns_what_an_operator_has_approved_in_its_place(shop, model, client):
    chat, script, corrected = shop.chat(), model.script(ONE_REFUND), model.script()
    page = chat.page(client).send(script.ticket)
    page.settle()
    wait = chat.question()
    with crane.sync.Client(shop.server.url, "root") as operator:
        operator.approve(wait["run_id"], wait["step"], input={"order": corrected.ticket})
    chat.result(wait["run_id"])
    assert page.decide().settle()[-1] == ("text", script.texts[1])
    assert (page.inputs(), script.effects, corrected.effects) == ([{"order": corrected.ticket}], [], ["refund"])
