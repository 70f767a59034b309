"""Every acknowledged message reaches exactly one completed turn: as its input, by the inbox, or as interrupted."""

from contextlib import ExitStack
from typing import Any

import pytest

from workflows.provider import Provider
from workflows.sites import Case, Site, until
from workflows.test_replay_workers import Replays
from workflows.threads.chats import MARKS, Chat, job_result, refusal

pytestmark = MARKS
ONE = {"within": "1h", "limit": 1}


def joined(chat: Chat, *do: str) -> tuple[Case, Case]:
    """The turn "a", which has taken "b" and waits for `go`."""
    turn, taken = chat.send("a", ONE, "go", *do), chat.send("b")
    turn.expect("signal.1", "waiting")
    return turn, taken


def test_takes_waiting_messages_and_makes_next_turn_of_later_one(chat: Chat):
    turn = chat.hold("a", "inbox", "inbox", "approve")
    taken = [chat.send("b"), chat.send("c")]
    turn.signal("go")
    turn.expect("approval.1", "waiting")
    late = chat.send("d")
    assert [case.get().get("joined") for case in (*taken, late)] == [turn.id, turn.id, None]
    turn.reply("approval.1", "approve")
    assert turn.result()["added"] == ["a", "b", "c"]
    assert [case.result() for case in taken] == [turn.result()] * 2
    assert late.result() == {"before": ["a", "b", "c"], "added": ["d"], "interrupted": []}
    assert [one["joined"] for one in chat.turns()] == [None, turn.id, turn.id, None]


def test_gathers_until_limit_quiet_or_within(chat: Chat):
    turn = chat.send("a", {"quiet": "1h", "within": "2h", "limit": 2})
    *_, beyond = (chat.send(text) for text in "bcd")
    assert (turn.result()["added"], beyond.result()["added"]) == (["a", "b", "c"], ["d"])
    for options in ({"quiet": "100ms", "within": "1h"}, {"quiet": "1h", "within": "100ms"}, {"within": "100ms"}):
        turn = chat.hold("e", options)
        chat.send("f")
        chat.send("g")
        turn.signal("go")
        assert turn.result()["added"] == ["e", "f", "g"]
    assert "within" in str(chat.send("h", {"quiet": "1s"}).end("failed")["error"])


@pytest.mark.parametrize("other", [{"workflow": "chat_handler"}, {"labels": {"a": "b"}}, {"delay": "3d"}], ids=str)
def test_stops_taking_at_run_of_other_kind(chat: Chat, other: dict[str, Any]):
    turn, _, odd = chat.hold("a", "inbox"), chat.send("b"), chat.send("odd", **other)
    if "delay" in other:
        odd.post("skip-timer")
        until(lambda: "odd" in chat.line()[1])
    last = chat.send("c")
    turn.signal("go")
    assert [case.result()["added"] for case in (turn, odd, last)] == [["a", "b"], ["odd"], ["c"]]


def test_keeps_order_around_message_that_was_cancelled_while_it_waited(chat: Chat):
    turn, _, cancelled, last = chat.hold("a", "inbox"), chat.send("b"), chat.send("c"), chat.send("d")
    cancelled.cancel()
    turn.signal("go")
    last.result()
    assert chat.state() == list("abcd")
    assert [(one["run_id"], one["status"]) for one in last.result()["interrupted"]] == [(cancelled.id, "cancelled")]


@pytest.mark.parametrize("status", ["failed", "cancelled"])
def test_ends_joined_run_as_its_turn_and_tells_next_turn_what_was_done(site: Site, chat: Chat, status: str):
    chat.say("before")
    turn, taken = chat.send("a", ONE, "refund", "undoable", "go", "fail"), chat.send("b")
    turn.expect("signal.1", "waiting")
    for method, rest in (("DELETE", ""), ("POST", "/retry")):
        code, said = refusal(site, method, taken.path + rest)
        assert (code, turn.id in said) == (409, True)
    turn.signal("go") if status == "failed" else chat.stop()
    assert (turn.end(status)["status"], taken.end(status)["joined"]) == (status, turn.id)
    assert (chat.state(), turn.notes()) == (["before"], ["refunded", "refunded", "taken back"])
    code, said = refusal(site, "POST", f"{taken.path}/retry")
    assert (code, turn.id in said) == (409, True)

    chat.send("c", "fail").end("failed")
    first, second, third = chat.send("d").result()["interrupted"]
    assert [(one["run_id"], one["status"]) for one in (first, second)] == [(turn.id, status), (taken.id, status)]
    refunds = [(one["input"], one["output"], one["undone"]) for one in first["steps"] if one["name"] == "refund"]
    assert refunds == [({"cents": 5}, "5 cents", False), ({"cents": 7}, "7 cents", True)]
    assert (second["joined"], "on purpose" in third["error"]) == (turn.id, True)
    assert (chat.say("e"), chat.state()) == (["e"], ["before", *"abcde"])


def test_skips_joined_run_in_bulk_action(site: Site, chat: Chat):
    labels = {"chat": chat.key}
    turn, taken = chat.send("a", ONE, "go", labels=labels), chat.send("b", labels=labels)
    turn.expect("signal.1", "waiting")
    for action in ("cancel", "retry"):
        order = {"action": action, "filter": {"labels": labels}, "expect": 2}
        report = job_result(site, site.api("POST", "/runs/bulk", order))
        assert (report["succeeded"], report["failed"], report["skipped"]) == (1, 0, 1)
        taken.end("cancelled")


def test_names_question_of_turn_whose_function_is_still_in_its_worker(chat: Chat):
    turn, behind = chat.send("a", "approve"), chat.send("b")
    turn.expect("approval.1", "waiting")
    assert behind.get()["waiting_for"]["turn_waits_for"]["text"] == "Really?"
    chat.stop(all=True)


def test_tells_next_turn_of_unknown_outcome(chat: Chat):
    turn = chat.send("a", "wire")
    turn.reach("wiring")
    chat.stop()
    (message,) = chat.send("b").result()["interrupted"]
    assert [(one["name"], one["input"]) for one in message["unknown"]] == [("wire", {"cents": 9})]


def test_retries_turn_with_its_state_and_messages_until_later_one_is_admitted(site: Site, chat: Chat):
    chat.say("before")
    chat.send("lost", "fail").end("failed")
    turn, taken = joined(chat, "fail")
    turn.signal("go")
    taken.end("failed")
    turn.open("mended")
    turn.post("retry")
    assert (turn.result()["before"], turn.result()["added"]) == (["before"], ["lost", "a", "b"])
    kept = chat.turns()[-1]
    assert (kept["run_id"], kept["status"], kept["result"], kept["error"]) == (
        taken.id,
        "completed",
        turn.result(),
        None,
    )
    assert (chat.say("c"), chat.state()) == (["c"], ["before", "lost", "a", "b", "c"])

    failed = chat.send("d", "fail")
    failed.end("failed")
    later = chat.hold("e")
    assert refusal(site, "POST", f"{failed.path}/retry")[0] == 409
    later.signal("go")
    assert later.result()["added"] == ["d", "e"]
    assert refusal(site, "POST", f"{failed.path}/retry")[0] == 409


def test_gives_retried_message_to_one_turn_only(chat: Chat):
    turn, cancelled, last = chat.hold("a"), chat.send("b"), chat.send("c")
    cancelled.cancel()
    cancelled.post("retry")
    turn.signal("go")
    assert (cancelled.result()["added"], last.result()["added"]) == (["b"], ["c"])


def test_replays_with_same_state_and_messages_and_may_skip_empty_inbox(site: Site, chat: Chat):
    chat.say("before")
    chat.send("lost", "fail").end("failed")
    turn, _ = joined(chat)
    empty = Chat(site).hold("a", "inbox", "go", "refund")
    empty.open("deployed")
    late = chat.send("c")
    site.kill("chat")
    site.revive("chat")
    for case in (turn, empty):
        case.signal("go")
    assert (turn.result()["before"], turn.result()["added"]) == (["before"], ["lost", "a", "b"])
    assert (late.result()["added"], empty.result()["added"]) == (["c"], ["a"])


def test_steers_agent_that_keeps_its_conversation_in_state(site: Site, provider: Provider):
    chat = Chat(site, "chat_agent")
    turn = chat.put(text="book a room", looks=True)
    turn.reach("looking")
    steering = chat.put(text="for two")
    turn.open("look")
    assert steering.result() == turn.result()
    assert (steering.get()["joined"], "for two" in provider.prompts) == (turn.id, True)
    assert chat.put(text="thanks").result() == "said thanks"
    places = [str(chat.state()).index(text) for text in ("book a room", "for two", "said thanks")]
    assert places == sorted(places)


def test_gives_fork_and_replay_the_record_and_neither_line_nor_state(site: Site, chat: Chat):
    chat.say("before")
    chat.send("lost", "fail").end("failed")
    source, _ = joined(chat, "inbox")
    source.signal("go")
    result = source.result()
    chat.hold("busy")
    chat.send("waits")

    def seen() -> str:
        # The busy turn begins to wait whenever its function is suspended.
        return str((chat.get(), chat.turns())).replace("'status': 'running'", "'status': 'waiting'")

    before = seen()
    assert source.fork().result() == result
    with ExitStack() as stack:
        replays = Replays(site, stack)
        replays.hire("chat", "threaded")
        assert replays.of(source).result() == result
        evaluation = site.api("POST", "/evals?wait=60s", {"runs": [source.id], "worker_group": replays.group})
        assert evaluation["status"] == "completed"
    assert seen() == before


@pytest.mark.parametrize("how", ["call", "child", "tool"])
def test_lets_no_workflow_wait_for_turn(site: Site, chat: Chat, how: str):
    error = site.submit("chat_user", {"chat": chat.key, "how": how}).end("failed")["error"]
    assert ("cannot call the workflow" if how == "tool" else "start it instead") in str(error)
    assert not chat.exists()


@pytest.mark.parametrize("more", [{}, {"for_each": [1], "child_runs": True}], ids=["step", "child"])
def test_lets_no_plan_wait_for_turn(site: Site, chat: Chat, more: dict[str, Any]):
    """The plan is older than the thread."""
    name = f"later_{chat.key}"
    site.api("PUT", f"/tools/{name}", {"workflow": {}})
    steps = [{"id": "go", "wait": {"signal": "go"}}, {"id": "a", "workflow": name, "depends_on": ["go"], **more}]
    site.api("PUT", f"/plans/of_{name}", {"steps": steps})
    begun = Case(site, site.api("POST", f"/plans/of_{name}/run", {"input": {}}), "")
    site.api("PUT", f"/tools/{name}", {"workflow": {"thread": {"key": "a"}}})
    for request in ({"plan": {"steps": steps}}, {"plan_name": f"of_{name}"}):
        status, said = refusal(site, "POST", "/runs", request)
        assert (status, "start it instead" in said, "http tool" in said) == (422, True, True)
    begun.signal("go")
    assert "start it instead" in str(begun.end("failed")["error"])


def test_lets_workflow_start_turn_and_records_what_it_reads_and_stops(site: Site, chat: Chat):
    chat.say("a")
    user = site.submit("chat_user", {"chat": chat.key, "how": "start"})
    started = until(lambda: chat.get()["running"])["run_id"]
    user.signal("started")
    user.expect("signal.2", "waiting")
    assert chat.say("b") == ["from a workflow", "b"]
    chat.hold("c")
    site.kill("chat")
    site.revive("chat")
    user.signal("go")
    assert (user.result(), chat.line()) == ([["a"], 2, [started]], ("c", [], []))
