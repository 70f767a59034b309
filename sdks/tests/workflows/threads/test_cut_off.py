"""An agent continues what it had in an interrupted turn, unless the function deals with that turn itself."""

from contextlib import ExitStack
from pathlib import Path

import pytest

from workflows.provider import Provider
from workflows.sites import Case, Site, until
from workflows.test_replay_workers import Replays
from workflows.threads.chats import STORES, Chat, is_gone, opened

pytestmark = [pytest.mark.server_rule, pytest.mark.alternating]
NOTE = "[That turn was cut off, so the user may have got no answer.%s]"
REPLIED = ["B", "said B"]


@pytest.fixture
def chat(site: Site) -> Chat:
    return Chat(site, "chat_desk")


def failed(chat: Chat, *do: str) -> Case:
    case = chat.send("a", *do, "fail")
    case.open("look")
    until(lambda: chat.line() == (None, [], []))
    return case


def looked(mark: str = "done") -> list[str]:
    return ["A", "", f"[{mark}] seen", NOTE % f" Your tool calls in it: look ({mark})."]


def contents(chat: Chat) -> list[str]:
    until(lambda: chat.line() == (None, [], []))
    return [message["content"] for message in chat.state()]


def test_keeps_only_what_agents_of_thread_had_and_adds_it_once(chat: Chat):
    failed(chat, "refund")
    failed(chat, "refund", "aside", "look", "reply")
    failed(chat, "book")
    chat.send("b", "reply", "read", "reply")
    chat.send("b", "reply")
    assert contents(chat) == [*looked(), "A", NOTE % "", *looked("undone"), *REPLIED * 3]


@pytest.mark.parametrize(("do", "kept"), [((), looked()), (("read",), []), (("reset",), [])])
def test_hands_it_on_through_turn_without_agent(chat: Chat, do: tuple[str, ...], kept: list[str]):
    failed(chat, "look")
    chat.send("reminder", *do).result()
    chat.send("b", "reply")
    assert contents(chat) == [*kept, *REPLIED]


def test_adds_nothing_after_read_that_replay_skips(chat: Chat):
    failed(chat, "look")
    turn = chat.send("b", "read", "fail", "reply")
    turn.end("failed")
    turn.open("mended")
    turn.post("retry")
    turn.result()
    assert contents(chat) == REPLIED


@pytest.mark.only_in("python")
def test_changes_nothing_for_sdk_that_cannot_say_what_it_has_read(site: Site, chat: Chat):
    failed(chat, "look")
    site.api("PUT", "/tools/chat_raw", {"workflow": {"thread": {"name": chat.name, "key": "${input.chat}"}}})
    turn = chat.send("b", workflow="chat_raw")
    poll = {"session": chat.key, "tools": ["chat_raw"], "workflow_slots": 1, "wait": "20s"}
    (task,) = until(lambda: site.api("POST", "/work", poll)["tasks"])
    thread = task["workflow"]["thread"]
    assert (thread["cut_off"], "agents" in thread["interrupted"][0]) == (True, False)

    def send(**entry: object) -> None:
        site.api("POST", "/work/calls", {"session": chat.key, "entries": [{"task": task["task"], **entry}]})

    send(n=1, calls=[{"id": "a", "tool": "agent", "input": {"prompt": "B", "continue": "thread"}}])
    turn.expect("agent.1", "completed")
    send(n=2, end={"output": None})
    assert contents(chat) == REPLIED


@pytest.mark.only_in("python")
def test_leaves_state_that_is_no_conversation(site: Site, chat: Chat):
    failed(chat, "look")
    site.api("PUT", chat.path("/state"), {"state": {"count": 1}})
    chat.send("reminder").result()
    assert chat.state() == {"count": 1}


@pytest.mark.long
def test_gives_fork_and_replay_the_same_conversation(site: Site, chat: Chat):
    failed(chat, "look")
    source = chat.send("b", "reply")
    source.result()
    with ExitStack() as stack:
        replays = Replays(site, stack)
        replays.hire("chat", "threaded")
        for case in (source.fork(**{"from": ["chat_desk.reply.1"]}), replays.of(source)):
            case.result()
            assert case.events("state_set")[0]["data"]["state"] == chat.state()
    assert contents(chat) == [*looked(), *REPLIED]


@pytest.mark.long
@pytest.mark.only_in("python")
@pytest.mark.parametrize("store", STORES)
def test_outlives_retention_of_interrupted_run(language: str, tmp_path: Path, provider: Provider, store: str):
    with opened(language, tmp_path, provider.config() + 'store.retention_age = "2s"', store) as site:
        chat = Chat(site, "chat_desk")
        case = failed(chat, "look")
        # A node applies retention when it starts.
        until(lambda: is_gone(case) or site.restart_node())
        chat.send("b", "reply")
        assert contents(chat) == [*looked(), *REPLIED]
