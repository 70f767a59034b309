"""Turns that are stopped, that fail, and that are replaced."""

import pytest
from kit import eventually
from model import LOOKUP, REFUND, Reply
from pages import CLIENTS, outline
from shop import message, refusal
from tiers import longer


def conversation(script):
    """What the model has got with its latest request."""
    return [one["content"] for one in script.requests[-1].json["messages"] if one["role"] != "system"]


@pytest.mark.parametrize("how", ["close", *longer("abort")])
def test_a_closed_connection_cancels_nothing(shop, model, client, agent, how):
    chat, script = shop.chat(agent), model.script(LOOKUP, hold="reply 0, word 1")
    page = chat.page(client, recipe=False).send(script.ticket)
    script.held()
    page.wait_for_text(script.words(0, 1))
    page.do(how)
    page.rest()
    script.release()
    assert chat.result(chat.runs()[0]["run_id"]) == script.texts[1]
    assert len(page.traffic()) == 1


@pytest.mark.parametrize("point", ["reply 1, word 1", *longer("reply 0, word 0", "get_order begins")])
def test_stop_ends_the_turn_and_the_page_comes_to_rest(shop, model, client, agent, point):
    chat, script, following = shop.chat(agent), model.script(LOOKUP, hold=point), model.script()
    page = chat.page(client).send(script.ticket)
    script.held()
    if point == "reply 1, word 1":
        page.wait_for_text(script.words(1, 1))
    assert page.stop() == {"status": 200, "body": {"stopped": True}}
    # A step in a worker runs to its end.
    if point == "get_order begins":
        script.release()
    stopped = page.settle()
    assert (page.look()["status"], chat.statuses()) == ("stopped", ["cancelled"])
    assert len(page.traffic()) <= 4
    assert page.stop()["body"] == {"stopped": False}

    page = page.reload()
    assert (page.settle(), len(page.traffic())) == (stopped, 2)
    assert page.send(following.ticket).settle() == [*stopped, ("user", following.ticket), ("text", following.texts[0])]


def test_stop_closes_an_open_approval(shop, model, client, agent):
    chat, script = shop.chat(agent), model.script(REFUND)
    page = chat.page(client).send(script.ticket)
    page.settle()
    assert page.stop()["body"] == {"stopped": True}
    eventually(lambda: chat.statuses() == ["cancelled"])
    page.resume().settle()
    assert (page.look()["status"], page.look()["approvals"], script.effects) == ("stopped", [], ["get_order"])


def test_stop_cancels_only_the_turn_that_it_names(shop, model, agent):
    chat, ended, running = shop.chat(agent), model.script(), model.script(hold="reply 0, word 1")
    chat.say(ended.ticket, "ended")
    chat.post({"messages": [message(running.ticket, "running")]})
    chat.post({"messages": [message(ended.ticket, "waiting")]})
    running.held()

    def stop(turn):
        return chat.ask("POST", "/stop", json={"turn": turn})

    assert (stop("ended").json(), stop("waiting").json()) == ({"stopped": False}, {"stopped": True})
    assert (refusal(stop("unknown")), refusal(chat.ask("POST", "/stop", json={}))) == (404, 422)
    running.release()
    eventually(lambda: chat.statuses() == ["completed", "completed", "cancelled"], chat.statuses)


def test_a_page_cannot_stop_a_turn_that_no_pass_has_sent(shop, model):
    chat, script = shop.chat(), model.script(hold="reply 0, word 1")
    run = chat.submit(script.ticket)
    script.held()
    assert refusal(chat.ask("POST", "/stop", json={"turn": run})) == 403
    script.release()
    assert chat.result(run) == script.texts[0]


def test_a_failed_turn_ends_the_response_and_the_page_comes_to_rest(shop, model, client, agent):
    chat, script = shop.chat(agent), model.script([Reply(2, ("get_order",)), Reply(status=400)])
    page = chat.page(client).send(script.ticket)
    failed = page.settle()
    assert failed == [("user", script.ticket), ("text", script.texts[0]), ("call", "get_order")]
    assert (page.look()["status"], len(page.traffic())) == ("failed", 1)
    assert "HIDDEN-error-of-the-provider" in chat.runs()[0]["error"]

    page = page.reload()
    assert (page.settle(), page.look()["status"], len(page.traffic())) == (failed, "failed", 2)
    following = model.script()
    assert page.send(following.ticket).settle()[-1] == ("text", following.texts[0])


def test_a_turn_that_fails_after_an_approval_is_not_sent_again(shop, model, client, agent):
    script = model.script([Reply(0, ("refund",)), Reply(status=400)])
    page = shop.chat(agent).page(client).send(script.ticket)
    page.settle()
    page.decide().settle()
    assert (page.look()["status"], page.outcomes(), len(page.traffic())) == ("failed", ["refunded"], 2)

    following = model.script()
    assert page.send(following.ticket).settle()[-1] == ("text", following.texts[0])
    assert script.effects == ["refund"]


def test_regenerating_starts_from_the_state_before_the_latest_turn(shop, model, client, agent):
    chat, first, second, third = shop.chat(agent, regenerate=True), *(model.script() for _ in range(3))
    page = chat.page(client).send(first.ticket)
    before = page.settle()
    page.send(second.ticket).settle()
    for attempts in (2, 3):
        assert page.regenerate().settle() == [*before, ("user", second.ticket), ("text", second.texts[0])]
        assert (len(second.paid), conversation(second)) == (attempts, [first.ticket, first.texts[0], second.ticket])

    page.send(third.ticket).settle()
    assert conversation(third) == [first.ticket, first.texts[0], second.ticket, second.texts[0], third.ticket]
    assert page.look()["errors"] == []


def test_editing_replaces_the_latest_message(shop, model, client, agent):
    chat, old, new = shop.chat(agent, regenerate=True), model.script(LOOKUP), model.script()
    page = chat.page(client).send(old.ticket)
    page.settle()
    page.send(new.ticket, replaces=page.look()["messages"][0]["id"])
    assert page.settle() == [("user", new.ticket), ("text", new.texts[0])]
    assert (conversation(new), page.look()["errors"]) == ([new.ticket], [])


def test_an_old_copy_of_a_message_does_not_take_its_edit_back(shop, client):
    chat = shop.chat("parrot", regenerate=True)
    editor = chat.page(client).send("old")
    editor.settle()
    other = chat.page(client).load()
    other.settle()
    first = editor.look()["messages"][0]["id"]
    edited = editor.send("new", replaces=first).settle()

    assert refusal(chat.post({"messages": [message("old", first)]})) == 409
    if client == "ag-ui":
        assert other.resume().settle() == edited
    assert (editor.settle(), len(chat.runs())) == (edited, 2)

    chat.ask("POST", "/ai-sdk", json={"messages": [message("old", first)], "messageId": first})
    assert (editor.reload().settle()[0], len(chat.runs())) == (("user", "old"), 3)


@pytest.mark.parametrize("hold", ["reply 1, word 1", *longer("")])
def test_regenerating_stops_an_open_turn_first(shop, model, client, agent, hold):
    chat, script = shop.chat(agent, regenerate=True), model.script(REFUND, hold=hold)
    page = chat.page(client).send(script.ticket)
    if hold:
        script.held()
        page.do("abort")
    page.rest()
    assert page.regenerate().settle()[-2:] == [("text", script.texts[1]), ("call", "refund")]
    assert (chat.statuses()[0], page.look()["errors"]) == ("cancelled", [])
    page.decide().settle()
    assert script.effects == ["get_order", "get_order", "refund"]


def test_a_failed_turn_can_be_regenerated(shop, model, client, agent):
    script = model.script([Reply(status=400)])
    page = shop.chat(agent, regenerate=True).page(client).send(script.ticket)
    page.settle()
    script.replies = [Reply()]
    assert page.regenerate().settle() == [("user", script.ticket), ("text", script.texts[0])]


def test_regenerating_and_editing_need_a_pass_that_allows_them(shop, client):
    chat = shop.chat("parrot")
    page = chat.page(client).send("old")
    old = page.settle()
    assert page.regenerate().settle() == old
    assert page.send("new", replaces=page.look()["messages"][0]["id"]).settle() == old
    assert (page.refusals(), len(chat.runs())) == ([403, 403], 1)

    page.set(token=chat.with_pass(regenerate=True).token)
    assert (page.regenerate().settle(), len(chat.runs())) == (old, 2)


def test_a_turn_that_has_refunded_is_not_regenerated(shop, model, client, agent):
    chat, script = shop.chat(agent, regenerate=True), model.script(REFUND)
    page = chat.page(client).send(script.ticket)
    page.settle()
    whole = page.decide().settle()
    assert page.regenerate().settle() == whole
    assert (page.refusals(), script.effects, len(chat.runs())) == ([409], ["get_order", "refund"], 1)


def test_only_the_latest_turn_is_regenerated_and_only_if_none_waits(shop, model, agent):
    chat, first, second = shop.chat(agent, regenerate=True), model.script(hold="reply 0, word 1"), model.script()

    def regenerate(script, id):
        return chat.post({"messages": [message(script.ticket, id)], "trigger": "regenerate-message"})

    chat.post({"messages": [message(first.ticket, "first")]})
    chat.post({"messages": [message(second.ticket, "second")]})
    first.held()
    assert refusal(regenerate(first, "first")) == 409
    first.release()
    chat.say(second.ticket, "second")
    assert refusal(regenerate(first, "first")) == 409
    assert chat.statuses() == ["completed", "completed"]
    assert regenerate(second, "second").status_code == 200

    chat.say(second.ticket, "second")
    chat.result(chat.submit(model.script().ticket))
    assert refusal(regenerate(second, "second")) == 409
    assert len(chat.runs()) == 4


def test_the_21st_waiting_message_is_refused(shop, model):
    chat, first, others = shop.chat(), model.script(hold="reply 0, word 1"), model.script([Reply(status=400)])
    chat.post({"messages": [message(first.ticket)]})
    first.held()
    for number in range(20):
        assert chat.post({"messages": [message(others.ticket, str(number))]}).status_code == 200
    for client in CLIENTS:
        page = chat.page(client, recipe=False).send(others.ticket)
        page.rest()
        assert (page.refusals(), len(chat.runs())) == ([429], 21)
    assert refusal(chat.with_pass().post({"messages": [message(others.ticket)]})) == 429
    assert chat.post({"messages": [message(others.ticket, "19")]}).status_code == 200

    chat.ask("POST", "/stop", json={"turn": "0"})
    eventually(lambda: chat.post({"messages": [message(others.ticket, "21")]}).status_code == 200)
    assert shop.api("POST", "/threads/native/stop", params=chat.thread, json={"all": True}).is_success


def test_a_thread_that_refuses_a_second_message_does_not_name_its_key(shop, model):
    chat, script = shop.chat("one_at_a_time", confirm=[]), model.script(hold="reply 0, word 1")
    chat.post({"messages": [message(script.ticket)]})
    script.held()
    assert refusal(chat.post({"messages": [message(script.ticket)]})) == 409


def test_the_budget_of_the_workflow_applies(shop, model, client):
    chat, script = shop.chat("frugal"), model.script(LOOKUP)
    page = chat.page(client).send(script.ticket)
    page.settle()
    assert (page.look()["status"], script.paid, len(page.traffic())) == ("failed", ["reply 0"], 1)
    assert "budget" in chat.runs()[0]["error"]


def test_the_daily_budget_of_the_labels_applies(shop, model, agent):
    script, tenant = model.script(), shop.chat(agent).request["labels"]
    chat = shop.chat(agent, labels={**tenant, "payer": f"HIDDEN-{script.ticket}"})
    for _ in range(4):
        chat.say(script.ticket)
    assert (chat.statuses()[0], chat.statuses()[-1]) == ("completed", "failed")
    assert len(script.paid) == chat.statuses().count("completed")
    assert outline(chat.messages())[-1] == ("user", script.ticket)


def test_a_page_follows_a_failed_turn_that_an_operator_retries(shop, model, client):
    chat, script = shop.chat(), model.script([Reply(2, ("get_order",)), Reply(status=400)])
    page = chat.page(client).send(script.ticket)
    failed = page.settle()
    script.replies = LOOKUP
    assert shop.api("POST", f"/runs/{chat.runs()[0]['run_id']}/retry", json={}).is_success
    assert page.resume().settle() == [*failed, ("text", script.texts[1])]
    assert (page.look()["status"], script.effects) == ("completed", ["get_order"])


def test_a_message_may_cancel_the_running_turn(shop, model, client):
    chat, first, second = shop.chat("impatient", confirm=[]), model.script(hold="reply 0, word 1"), model.script()
    page = chat.page(client).send(first.ticket)
    first.held()
    page.wait_for_text(first.words(0, 1))
    page.do("abort")
    page.rest()
    assert outline(page.send(second.ticket).rest()["messages"])[-1] == ("text", second.texts[0])
    assert page.resume().settle() == [("user", first.ticket), ("user", second.ticket), ("text", second.texts[0])]
    assert chat.statuses() == ["cancelled", "completed"]


def test_stopping_a_joined_message_stops_the_turn_that_has_taken_it(shop, model):
    chat, first = shop.chat("steered"), model.script(LOOKUP, hold="get_order begins")
    second = model.script(hold="reply 0, word 1")
    chat.post({"messages": [message(first.ticket)]})
    first.held()
    chat.post({"messages": [message(second.ticket, "joined")]})
    eventually(lambda: chat.runs()[1].get("waiting_for"))
    first.release()
    second.held()
    assert chat.ask("POST", "/stop", json={"turn": "joined"}).json() == {"stopped": True}
    eventually(lambda: chat.statuses() == ["cancelled", "cancelled"], chat.statuses)
