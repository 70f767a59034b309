"""Turns, their line, and the state that it hands on."""

import hmac
import json
import re
from statistics import median
from urllib.request import ProxyHandler, Request, build_opener

import pytest

from workflows.sites import Case, Site, until
from workflows.threads.chats import HOOK_SECRET, MARKS, Chat, refusal

pytestmark = MARKS
MIB = 1024 * 1024
fetch = build_opener(ProxyHandler({})).open


def test_exists_once_written_to_and_hands_state_to_all_handlers(site: Site, chat: Chat):
    assert (chat.state(), chat.get()["turns"], chat.turns(), chat.exists()) == (None, 0, [], False)
    first = chat.send("a")
    assert chat.send("b", workflow="chat_handler").result()["before"] == ["a"]
    assert first.get()["thread"] == {"name": "chat", "key": chat.key}
    assert (chat.state(), chat.get()["turns"], chat.exists()) == (["a", "b"], 2, True)
    turns = [(turn["workflow"], turn["status"], turn["result"]["added"]) for turn in chat.turns()]
    assert turns == [("chat", "completed", ["a"]), ("chat_handler", "completed", ["b"])]
    last = site.api("GET", chat.path("/turns", limit=1))
    before = site.api("GET", chat.path("/turns", limit=1, before=last["before"]))
    assert before["turns"] + last["turns"] == chat.turns()


def test_keeps_apart_other_names_and_keys(site: Site, chat: Chat):
    chat.hold("a")
    keys = [f"{chat.key}{end}" for end in ("/", "/turn/1", "0", " ü&?#%")]
    for other in [Chat(site, "chat_refusing", chat.key), *(Chat(site, key=key) for key in keys)]:
        assert other.send(other.key).result()["before"] == []
        assert (other.state(), len(other.turns())) == ([other.key], 1)
    assert (chat.state(), len(chat.turns())) == (None, 1)


def test_shows_state_of_each_turn_that_reader_saw_end(site: Site, chat: Chat):
    for count in range(1, 9):
        assert site.api("POST", "/runs?wait=60s", chat.request("a"))["status"] == "completed"
        assert chat.state() == ["a"] * count


def test_queues_in_order_and_answers_queries_meanwhile(chat: Chat):
    chat.say("a")
    running, *waiting = chat.hold("b"), chat.send("c"), chat.send("d")
    assert (chat.state(), chat.line()) == (["a"], ("b", ["c", "d"], []))
    running.signal("go")
    assert [case.result()["before"] for case in waiting] == [["a", "b"], ["a", "b", "c"]]
    assert chat.line() == (None, [], [])


def test_refuses_second_message_or_cancels_for_it(site: Site):
    chat = Chat(site, "chat_refusing")
    running = chat.hold("a")
    assert refusal(site, "POST", "/runs", chat.request("refused"))[0] == 409
    running.signal("go")
    running.result()
    assert chat.say("b") == ["b"]

    chat = Chat(site, "chat_cancelling")
    running = chat.hold("a")
    assert chat.say("b") == ["a", "b"]
    running.end("cancelled")


def test_makes_one_turn_of_repeated_request(site: Site, chat: Chat):
    with site.server.client() as client:
        for _ in range(3):
            client.submit(workflow="chat", input={"chat": chat.key, "text": "a"}, key=chat.key, wait="60s")
    assert (chat.say("b"), chat.state(), len(chat.turns())) == (["b"], ["a", "b"], 2)


def test_replaces_state_as_turn_of_its_own(site: Site, chat: Chat):
    running = chat.hold("a")
    put = site.api("PUT", chat.path("/state"), {"state": ["new"]})
    behind = chat.send("b")
    assert (put["status"], chat.state()) == ("pending", None)
    running.signal("go")
    assert behind.result()["before"] == ["new"]
    assert [turn["run_id"] for turn in chat.turns()] == [running.id, put["run_id"], behind.id]
    assert site.api("PUT", chat.path("/state", wait="60s"), {"state": None})["status"] == "completed"
    assert chat.state() is None


def test_leaves_interrupted_messages_to_turn_after_new_state(site: Site, chat: Chat):
    chat.send("a", "fail").end("failed")
    site.api("PUT", chat.path("/state"), {"state": []})
    assert chat.say("b") == ["a", "b"]


def test_stops_running_turn_or_all(chat: Chat):
    first, second, third = chat.hold("a"), chat.send("b", "go"), chat.send("c")
    delayed = chat.send("never", delay="3d")
    assert chat.stop(turn=second.id) == []
    assert chat.stop() == [first.id]
    second.expect("signal.1", "waiting")
    assert sorted(chat.stop(all=True)) == sorted([second.id, third.id, delayed.id])
    assert (chat.say("d"), chat.stop()) == (list("abcd"), [])


@pytest.mark.parametrize("reason", ["approval", "diverged", "no_worker"])
def test_names_turn_that_later_messages_wait_for_and_its_reason(site: Site, chat: Chat, reason: str):
    chat.say("a")
    if reason == "no_worker":
        site.kill("chat")
        turn = chat.send("b")
    elif reason == "approval":
        turn = chat.send("b", "approve")
    else:
        turn = hold_for_skipped_inbox(chat)
    later = chat.send("later")

    def shown() -> object:
        waiting_for = later.get()["waiting_for"]
        assert waiting_for["turn"] == turn.id
        return waiting_for.get("turn_waits_for", {}).get("kind") == reason

    until(shown, later.get)
    assert (later.get()["status"], chat.state()) == ("pending", ["a"])
    assert later.summary()["waiting_for"]["turn"] == turn.id


def hold_for_skipped_inbox(chat: Chat) -> Case:
    """New code skips a recorded `inbox` that had messages."""
    first = chat.hold("first", "fail")
    turn, _ = chat.send("b", "inbox", "go", "wire"), chat.send("taken")
    first.signal("go")
    turn.expect("signal.1", "waiting")
    turn.open("deployed")
    chat.site.kill("chat")
    chat.site.revive("chat")
    turn.signal("go")
    turn.held()
    assert "wiring" not in turn.notes()
    return turn


def test_is_reached_by_hooks_and_mcp(site: Site, chat: Chat):
    hooked = Chat(site, "chat_hooked")
    for text in ("a", "a", "b"):
        body = json.dumps({"chat": hooked.key, "text": text}).encode()
        signature = hmac.new(HOOK_SECRET.encode(), body, "sha256").hexdigest()
        headers = {"content-type": "application/json", "x-signature": signature}
        fetch(Request(f"{site.server.url}/hooks/chat_hooked", body, headers)).close()
    assert hooked.send("c").result()["before"] == ["a", "b"]

    chat.say("a")
    params = {"name": "chat", "arguments": {"chat": chat.key, "text": "b"}}
    response = site.api("POST", "/mcp", {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params})
    assert response["result"]["structuredContent"]["result"]["before"] == ["a"]
    assert chat.state() == ["a", "b"]


def test_is_reached_by_schedule(site: Site):
    tool = site.api("GET", "/tools/chat_daily")
    settings = {**tool["workflow"], "thread": tool["thread"], "schedule": {"every": "1s"}}
    site.api("PUT", "/tools/chat_daily", {"input_schema": tool["input_schema"], "workflow": settings})
    chat = Chat(site, "chat_daily", "daily")
    until(lambda: (chat.state() or 0) >= 2)
    site.api("POST", "/plans/chat_daily/pause")
    assert [turn["result"] for turn in chat.turns()[:2]] == [1, 2]


def test_refuses_thread_beside_concurrency_and_message_without_key(site: Site):
    both = {"thread": {"key": "a"}, "concurrency": {"key": "a"}}
    assert "concurrency" in refusal(site, "PUT", "/tools/both", {"workflow": both})[1]
    site.api("PUT", "/tools/untyped", {"workflow": {"thread": {"key": "${input.chat}"}}})
    status, said = refusal(site, "POST", "/runs", {"workflow": "untyped", "input": {}})
    assert (status, "chat" in said) == (422, True)


@pytest.mark.parametrize("value", [0, False, "", {"a": ["${input.chat}", "secret://HOOK"]}, "ü" * 20_000], ids=type)
def test_keeps_any_json_as_state(site: Site, value: object):
    chat = Chat(site, "chat_value")
    chat.put(value=value).result()
    assert json.dumps(chat.state()) == json.dumps(value)


def test_hands_on_state_and_messages_that_are_stored_apart(chat: Chat):
    texts = [letter * 20_000 for letter in "abcd"]
    chat.send(texts[0], "fail").end("failed")
    turn, _ = chat.hold(texts[1], "inbox"), chat.send(texts[2])
    turn.signal("go")
    assert turn.result()["added"] == texts[:3]
    assert chat.send(texts[3]).result()["before"] == texts[:3]
    assert [turn["input"]["text"] for turn in chat.turns()] == chat.state() == texts


@pytest.mark.long
def test_warns_above_8_mib_and_fails_above_16(site: Site):
    chat = Chat(site, "chat_value")
    assert not chat.put(value="a", times=8 * MIB - 2).end("completed").get("warnings")
    assert "large_state" in str(chat.put(value="b", times=16 * MIB - 2).end("completed")["warnings"])
    assert "16 MiB" in str(chat.put(value="c", times=16 * MIB).end("failed")["error"])
    assert chat.state() == "b" * (16 * MIB - 2)


def test_takes_at_most_two_more_syncs_than_run_without_key(site: Site):
    def syncs() -> float:
        with fetch(f"{site.server.url}/metrics") as response:
            return float(re.findall(r"(?m)^crane_journal_batch_records_count\S* (\S+)$", response.read().decode())[0])

    def count(chat: Chat) -> float:
        before = syncs()
        site.api("POST", "/runs?wait=60s", {"workflow": chat.name, "input": {"chat": chat.key}})
        # After this read the line is free, so that write is counted too.
        chat.get()
        return syncs() - before

    chats = [Chat(site, name) for name in ("chat_none", "chat_once")]
    plain, turn = (median(count(chat) for _ in range(5)) for chat in chats)
    assert plain < turn <= plain + 2
