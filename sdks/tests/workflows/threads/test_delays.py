"""`delay` and `at`: for any run, with a concurrency key, and in a thread."""

import time
import uuid
from datetime import datetime, timedelta, timezone
from typing import Any

import pytest

from workflows.sites import Case, Site, until
from workflows.threads.chats import MARKS, Chat, refusal

pytestmark = MARKS
ECHO = {"steps": [{"id": "a", "tool": "echo", "input": {"n": 1}}]}
WAIT = {"steps": [{"id": "a", "wait": {"signal": "go"}}]}


def start(site: Site, plan: dict[str, Any], **more: Any) -> Case:
    return Case(site, site.api("POST", "/runs", {"plan": plan, "input": {}, **more}), "")


def moment(text: str) -> datetime:
    return datetime.fromisoformat(text.replace("Z", "+00:00"))


def test_starts_run_no_earlier_than_it_is_due(site: Site):
    at = datetime.now(timezone.utc) + timedelta(seconds=0.5)
    delayed, timed = start(site, ECHO, delay="500ms"), start(site, ECHO, at=at.isoformat())
    # A delay counts from the arrival of the request, which is between the two.
    until_due = moment(delayed.get()["delayed_until"])
    assert at <= until_due <= moment(delayed.get()["created_at"]) + timedelta(seconds=0.5)
    for case, due in ((delayed, until_due), (timed, at)):
        assert case.result() == {"n": 1}
        assert moment(case.events("step_started")[0]["at"]) >= due
    assert start(site, ECHO, at="2020-01-01T00:00:00Z").result() == {"n": 1}


def test_shows_and_cancels_delayed_run(site: Site):
    site.api("PUT", "/plans/later", ECHO)
    case = Case(site, site.api("POST", "/plans/later/run", {"input": {}, "delay": "3d"}), "")
    run = case.get()
    assert run["status"] == "waiting"
    assert abs(moment(run["delayed_until"]) - moment(run["created_at"]) - timedelta(days=3)) < timedelta(minutes=1)
    case.cancel()
    case.end("cancelled")
    assert not case.events("step_started")


@pytest.mark.parametrize("overflow", [None, "refuse", "cancel_running"])
def test_lets_retried_run_wait_for_its_time_without_its_key(site: Site, overflow: str | None):
    key = {"concurrency": {"key": uuid.uuid4().hex, "overflow": overflow}} if overflow else {}
    case, holder = start(site, ECHO | key, delay="3d"), start(site, WAIT | key)
    case.cancel()
    case.end("cancelled")
    case.post("retry")
    holder.signal("go")
    holder.end("completed")
    assert start(site, ECHO | key).result() == {"n": 1}
    assert (case.get()["waiting_for"]["kind"], case.events("step_started")) == ("time", [])
    case.post("skip-timer")
    assert case.result() == {"n": 1}


def test_lets_retried_message_wait_for_its_time(chat: Chat):
    case = chat.send("later", delay="3d")
    for text in "ab":
        case.cancel()
        case.end("cancelled")
        case.post("retry")
        assert (chat.say(text), chat.line()) == ([text], (None, [], ["later"]))
    case.post("skip-timer")
    assert case.result()["before"] == ["a", "b"]


def test_gives_same_run_for_repeated_request_with_delay(site: Site):
    with site.server.client() as client:
        key = uuid.uuid4().hex
        first, second = (client.submit(ECHO, key=key, delay="3d") for _ in range(2))
    assert (first.run_id, first.delayed_until) == (second.run_id, second.delayed_until)


@pytest.mark.parametrize("more", [{"delay": "1s", "at": "2099-01-01T00:00:00Z"}, {"delay": "-1s"}, {"at": "soon"}])
def test_refuses_invalid_delay(site: Site, more: dict[str, str]):
    assert refusal(site, "POST", "/runs", {"plan": ECHO, **more})[0] in (400, 422)


def test_says_why_it_refuses_time_key_or_state(site: Site, chat: Chat):
    assert "before 9999" in refusal(site, "POST", "/runs", {"plan": ECHO, "at": "9999-12-31T23:59:59Z"})[1]
    keyed: Any = {"plan": ECHO | {"concurrency": {"key": "${input.key}"}}, "input": {"key": []}}
    assert "a boolean" in refusal(site, "POST", "/runs", keyed)[1]
    assert 'missing field "state"' in refusal(site, "PUT", chat.path("/state"), {})[1]


def test_starts_timeout_when_run_is_due(chat: Chat):
    case = chat.send("a", "go", delay="3d", timeout="50ms")
    time.sleep(0.2)
    assert case.get()["status"] == "waiting"
    case.post("skip-timer")
    case.end("failed")


@pytest.mark.parametrize("overflow", ["queue", "refuse", "cancel_running"])
def test_takes_concurrency_key_only_when_due_and_then_queues(site: Site, overflow: str):
    key = {"concurrency": {"key": uuid.uuid4().hex, "overflow": overflow}}
    early = start(site, ECHO | key, delay="3d")
    holder = start(site, WAIT | key)
    until(lambda: holder.get()["status"] == "waiting")
    delayed = [early, start(site, ECHO | key, delay="3d")]
    for case in delayed:
        case.post("skip-timer")
        until(lambda case=case: (why := case.get().get("waiting_for")) and why["kind"] == "concurrency", case.describe)
    holder.signal("go")
    ended = moment(holder.end("completed")["completed_at"])
    for case in delayed:
        case.result()
        assert moment(case.events("step_started")[0]["at"]) >= ended


@pytest.mark.parametrize("name", ["chat", "chat_refusing", "chat_cancelling"])
def test_joins_line_of_thread_when_due_whatever_overflow_says(site: Site, name: str):
    chat = Chat(site, name)
    early, running, late = chat.send("early", delay="3d"), chat.hold("a"), chat.send("late", delay="2d")
    assert (chat.line()[:2], sorted(chat.line()[2])) == (("a", []), ["early", "late"])
    for count, case in enumerate((late, early), 1):
        case.post("skip-timer")
        until(lambda count=count: len(chat.line()[1]) == count, chat.get)
    assert chat.line() == ("a", ["late", "early"], [])
    running.signal("go")
    assert early.result()["before"] == ["a", "late"]


def test_leaves_nothing_of_message_that_is_cancelled_before_it_is_due(chat: Chat):
    chat.send("never", delay="3d").cancel()
    assert chat.send("a", delay="50ms").result()["added"] == ["a"]
    assert (chat.line(), len(chat.turns())) == ((None, [], []), 1)
