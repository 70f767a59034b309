"""What the model of Crane's agent gets of the turns that were stopped or have failed."""

import json

import pytest
from kit import eventually
from model import LOOKUP, ONE_REFUND, Reply
from tiers import longer

REFUSED = Reply(status=400)
FOUND, LEFT_OUT = '[done] {"item":"teapot"}', "[done] The result is left out."


def note(calls=""):
    listed = calls and f" Your tool calls in it: {calls}."
    return f"[That turn was cut off, so the user may have got no answer.{listed}]"


def looked_up(script, result=FOUND):
    return [script.ticket, script.texts[0], result, note("get_order (done)")]


def before(script):
    """The texts before the ticket in its latest request, in which each call has one result and nothing is internal."""
    *messages, last = script.requests[-1].json["messages"]
    assert (last["content"], "HIDDEN" in json.dumps(messages)) == (script.ticket, False)
    unanswered = []
    for message in [*messages, last]:
        if message["role"] == "tool":
            assert message["tool_call_id"] == unanswered.pop(0)
        else:
            assert unanswered == []
            unanswered = [call["id"] for call in message.get("tool_calls", [])]
    return [message["content"] for message in messages]


def remembered(chat):
    """Completes another turn, and returns what its model has got of earlier ones."""
    script = chat.shop.model.script()
    chat.result(chat.submit(script.ticket))
    return before(script)


def stop(chat, run):
    assert chat.shop.api("POST", f"/threads/{chat.workflow}/stop", params=chat.thread, json={}).is_success
    eventually(lambda: chat.shop.api("GET", f"/runs/{run}").json()["status"] == "cancelled")


def stopped(chat, replies=LOOKUP, at="reply 1, word 1", more=""):
    script = chat.shop.model.script(replies, hold=at)
    run = chat.submit(script.ticket + more)
    script.held()
    stop(chat, run)
    return script


def failed(chat, *replies):
    script = chat.shop.model.script(replies)
    assert chat.shop.api("GET", f"/runs/{chat.submit(script.ticket)}?wait=60s").json()["status"] == "failed"
    return script


def test_the_agent_knows_the_refund_of_a_stopped_answer(shop, model, client):
    chat, script, following = shop.chat(), model.script(ONE_REFUND, hold="reply 1, word 1"), model.script()
    page = chat.page(client).send(script.ticket)
    page.settle()
    page.decide()
    script.held()
    page.stop()
    page.settle()
    assert "cut off" not in str(page.send(following.ticket).settle())
    kept = [script.ticket, script.texts[0], "[done] refunded", note("refund (done)")]
    assert before(following) == kept
    assert remembered(chat) == [*kept, following.ticket, following.texts[0]]


def test_several_turns_stay_in_their_order(shop):
    chat = shop.chat()
    first, second = stopped(chat), stopped(chat, at="reply 0, word 0")
    speechless = failed(chat, LOOKUP[0], Reply(0))
    assert remembered(chat) == [*looked_up(first), second.ticket, note(), *looked_up(speechless)]


def test_calls_without_an_answer_are_unknown_or_not_run(shop):
    chat = shop.chat()
    stopped(chat, [Reply(1, ("get_order", "refund"))], at="get_order ends")
    *_, running, unapproved, last = remembered(chat)
    assert running.startswith("[outcome unknown] ") and unapproved.startswith("[not run] ")
    assert last == note("get_order (outcome unknown), refund (not run)")


@pytest.mark.long
def test_a_message_that_has_steered_the_agent_stays(shop, model):
    chat, script = shop.chat("steered"), model.script(LOOKUP, hold="get_order begins")
    run = chat.submit(script.ticket)
    script.held()
    chat.submit("the blue one")
    script.move_stop("reply 1, word 0")
    script.held()
    stop(chat, run)
    assert remembered(chat)[2:] == [FOUND, "the blue one", note("get_order (done)")]


def test_a_refused_prompt_or_result_is_left_out(shop):
    chat = shop.chat()
    failed(chat, REFUSED)
    script = failed(chat, LOOKUP[0], REFUSED)
    assert remembered(chat) == looked_up(script, LEFT_OUT)


def test_a_result_that_the_model_was_answering_outlasts_a_refused_message(shop, model):
    chat, script = shop.chat(), model.script(LOOKUP, hold="reply 1, word 1")
    page = chat.page("ag-ui").send(script.ticket)
    script.held()
    page.wait_for_text(script.words(1, 1))
    page.stop()
    page.settle()
    failed(chat, REFUSED)
    assert remembered(chat) == looked_up(script)


def test_what_is_handed_on_shrinks_while_the_provider_refuses_it(shop):
    chat = shop.chat()
    first, second = stopped(chat), stopped(chat, at="reply 0, word 0")
    assert before(failed(chat, REFUSED)) == [*looked_up(first), second.ticket, note()]
    for _ in range(2):
        assert before(failed(chat, REFUSED)) == looked_up(first, LEFT_OUT)
    assert remembered(chat) == [note("get_order (done)")]


@pytest.mark.long
def test_a_prompt_that_gets_no_answer_goes_after_three_more_turns(shop):
    chat = shop.chat()
    scripts = [failed(chat, Reply(0)) for _ in range(4)]
    assert remembered(chat)[::2] == [script.ticket for script in scripts[1:]]


@pytest.mark.parametrize(("size", "is_whole"), [(100_000, True), *longer((600_000, False))])
def test_a_large_prompt_is_kept_within_a_limit(shop, size, is_whole):
    chat = shop.chat()
    script = stopped(chat, more=" " + "x" * size)
    prompt, *rest = remembered(chat)
    assert (prompt.startswith(script.ticket), len(prompt) > size, rest) == (True, is_whole, looked_up(script)[1:])


def test_regenerating_forgets_only_the_replaced_turn(shop, model):
    chat, script = shop.chat(regenerate=True), model.script(hold="reply 0, word 1 2")
    kept = looked_up(stopped(chat))
    page = chat.page("ag-ui").load()
    page.settle()
    page.send(script.ticket).settle()
    # The completed turn is replaced by one that is stopped, and that one by a third.
    page.regenerate()
    script.held()
    assert before(script) == kept
    page.stop()
    page.settle()
    page.regenerate().settle()
    assert (len(script.requests), before(script)) == (3, kept)
    assert remembered(chat) == [*kept, script.ticket, script.texts[0]]


def test_a_retried_turn_is_not_cut_off(shop):
    chat = shop.chat()
    first, script = stopped(chat), failed(chat, LOOKUP[0], REFUSED)
    script.replies, run = LOOKUP, chat.runs()[-1]["run_id"]
    assert shop.api("POST", f"/runs/{run}/retry", json={}).is_success
    chat.result(run)
    assert remembered(chat) == [*looked_up(first), script.ticket, script.texts[0], '{"item":"teapot"}', script.texts[1]]


def test_an_erased_turn_is_forgotten(shop):
    chat = shop.chat()
    _, second = stopped(chat), stopped(chat)
    chat.result(shop.api("POST", f"/runs/{chat.runs()[0]['run_id']}/erase").json()["run_id"])
    assert remembered(chat) == looked_up(second)
