"""Chats that stand at the points of a turn while a fault happens, and what must hold for each of them afterwards."""

import json
import re
import traceback
import zlib
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from http.client import IncompleteRead

from kit import PATIENCE, Relay, eventually
from model import ANSWER, REFUND
from pages import CLIENTS, comparable
from shop import AGENTS
from tiers import IS_FULL
from watching import Updates

QUESTION = "Which order?"


def each(visits, action):
    """Does something for all visits, several at a time, and fails with the report of each that has failed."""

    def attempt(visit):
        try:
            action(visit)
        except Exception as error:
            return f"{visit}: {''.join(traceback.format_exception(error, limit=-3))[:10_000]}"
        return None

    with ThreadPoolExecutor(8) as pool:
        failures = [failure for failure in pool.map(attempt, visits) if failure]
    if failures:
        raise AssertionError(f"{len(failures)} of {len(visits)} chats have failed\n\n" + "\n\n".join(failures))


class Visit:
    """A customer's chat, through a relay of its own. Its story is a generator, which yields once, at its point."""

    def __init__(self, stack, shop, point, client, agent, urls=(), **options):
        self.shop, self.point, self.client = shop, point, client
        story, *arguments = POINTS[point]
        self.is_grounded = "reasoning" in point or zlib.crc32(f"{point}{client}{agent}".encode()) % 3 > 0
        """Two chats in three have reasoning and sources."""
        self.chat = shop.chat("interview" if story is interview else agent, reasoning=self.is_grounded)
        self.relay = stack.enter_context(Relay(*urls or [shop.server.url]))
        # Only a message that was lost, or sent by another tab, needs /chat/messages. The stream must bring all else.
        needs_list = story is behind or ("request" in arguments and story is not after_approval)
        self.page = self.chat.page(client, **{"recipe": needs_list or "resume", **options})
        self.page.set(url=self.relay.url)
        self.story = story(self, *arguments)
        self.scripts, self.held = [], None
        """`held` is the script that stands still, and the model call or the tool in which it does."""
        self.has_lost_node = self.has_lost_worker = False
        """Whether the fault has ended the node that has the run, or the worker."""

    def __str__(self):
        return f"{self.point} ({self.client}, {self.chat.workflow})"

    def arrive(self):
        next(self.story)

    def release(self):
        """The network and the model go on."""
        if self.relay.loses:
            self.relay.cut()
        for script in self.scripts:
            script.release()

    def finish(self):
        assert list(self.story) == []

    def script(self, replies, hold=""):
        self.scripts.append(self.shop.model.script(replies, hold, self.is_grounded))
        return self.scripts[-1]

    def hold(self, script, is_shown=True):
        """Waits until the script stands still, and the page has the words before that point."""
        script.held()
        reply, _, place = script.stop_at.partition(", ")
        self.held = script, reply if place else reply.split()[0]
        if not place or not is_shown:
            return
        number = int(reply.split()[1])
        if place == "thought":
            self.page.wait_for_text(script.thoughts[number].split()[0], "reasoning")
        elif place != "word 0":
            self.page.wait_for_text(script.texts[number] if place == "end" else script.words(number, int(place[5:])))

    def lose(self, direction, action):
        self.relay.loses = direction
        action()
        assert self.relay.has_lost.wait(PATIENCE), f"no {direction} has come"

    def recorded(self, status):
        """Waits until the latest answer has this status, whatever the page knows."""
        eventually(lambda: self.chat.messages()[-1].get("metadata") == {"status": status}, self.chat.messages)

    def first_run(self):
        return self.shop.api("GET", f"/runs/{self.chat.runs()[0]['run_id']}").json()

    def events(self):
        """The record of the first run once it has ended, which explains a repeated call."""
        path = f"/runs/{self.chat.runs()[0]['run_id']}/events"
        lines = self.shop.api("GET", path).text.splitlines()
        events = [json.loads(line[5:]) for line in lines if line.startswith("data:")]
        return "\n".join(f"{one['type']} {one.get('step') or ''} {json.dumps(one.get('data'))[:60]}" for one in events)

    def is_asked(self):
        """Whether the page shows an open approval, once it has the recorded messages."""
        self.page.settle()
        return bool(self.page.look()["approvals"])

    def check(self, expected, turns):
        """The page has the messages of /chat/messages, and they have the latest wording of each reply once."""
        assert self.page.settle() == expected(), self.page.describe()
        seen = self.page.look()
        assert (seen["status"], seen["approvals"], seen["refusals"]) == ("completed", [], []), self.page.describe()
        assert self.chat.statuses() == ["completed"] * turns
        for script in self.scripts:
            paid = [f"reply {number}" for number in range(len(script.replies))]
            if self.has_lost_node and self.held and self.held[0] is script and self.held[1] in paid:
                paid.append(self.held[1])
            assert Counter(script.paid) == Counter(paid), self.events()

    def check_refund(self, script):
        """A lookup runs again only if the fault has interrupted it. A refund never does."""
        has_crashed = self.has_lost_node or self.has_lost_worker
        interrupted = self.held[1] if self.held and has_crashed else None
        assert script.effects.count("refund") == 1, self.events()
        # A takeover takes time, so it can also interrupt a lookup that has begun after the kill.
        is_lost = self.has_lost_node and re.search(r"step_attempt_lost \S*get_order", self.events()) is not None
        assert 1 <= script.effects.count("get_order") <= 1 + (interrupted == "get_order" or is_lost), self.events()
        is_unknown = bool(self.first_run().get("unknown_outcomes"))
        # A worker that outlives its node may still deliver the result.
        if interrupted != "refund" or self.has_lost_worker:
            assert is_unknown == (interrupted == "refund")
        parts = [part for message in self.chat.messages() for part in message["parts"] if "toolCallId" in part]
        assert [part["state"] for part in parts] == [
            "output-available",
            "output-error" if is_unknown else "output-available",
        ]
        assert self.page.outcomes()[-1] == ("unanswered" if is_unknown else "refunded"), self.page.describe()

    def go_on(self):
        """The chat is still usable: the same page sends a further message."""
        before, script = self.page.settle(), self.shop.model.script(ANSWER)
        assert self.page.send(script.ticket).settle() == [*before, *told(script)], self.page.describe()


def told(script):
    """The outline of a turn."""
    parts = [("user", script.ticket)]
    for number, reply in enumerate(script.replies):
        said = [("text", script.texts.get(number))]
        if script.is_grounded:
            said = [("reasoning", script.thoughts.get(number)), *said, ("source", script.links.get(number))]
        parts += [*said, *(("call", tool) for tool in reply.calls)]
    return parts


def approve_and_check(visit, script):
    """The customer presses the button if the page shows it."""
    if visit.page.look()["approvals"]:
        visit.page.decide()
    visit.check(lambda: told(script), turns=1)
    visit.check_refund(script)
    visit.go_on()


def act(visit, action, script, loses):
    """Begins a request, and waits until its script stands still, or until the request has vanished."""
    if loses:
        visit.lose(loses, action)
    else:
        action()
    if script.stop_at:
        visit.hold(script, is_shown=not loses)


def before_approval(visit, hold, loses=None):
    script = visit.script(REFUND, hold)
    act(visit, lambda: visit.page.send(script.ticket), script, loses)
    yield
    assert visit.is_asked(), visit.page.describe()
    assert "refund" not in script.effects
    approve_and_check(visit, script)


def after_approval(visit, hold, loses=None):
    script = visit.script(REFUND, hold)
    visit.page.send(script.ticket).settle()
    act(visit, visit.page.decide, script, loses)
    yield
    assert not visit.is_asked() or loses == "request", visit.page.describe()
    approve_and_check(visit, script)


def at_rest(visit, status, is_lost=False):
    """The turn asks, or has completed. If that is lost, the page has got no further than the middle of the text."""
    script = visit.script(REFUND, f"reply {1 if status == 'asking' else 2}, word 1" if is_lost else "")
    visit.page.send(script.ticket)
    if status == "completed":
        visit.page.settle()
        visit.page.decide()
    if is_lost:
        visit.hold(script)
        visit.lose("response", script.release)
        visit.recorded(status)
        visit.held = None
    else:
        visit.page.settle()
    yield
    assert visit.is_asked() == (status == "asking"), visit.page.describe()
    approve_and_check(visit, script)


def behind(visit):
    """Another tab has begun a turn."""
    first, second = visit.script(ANSWER, "reply 0, word 1"), visit.script(ANSWER)
    other = visit.chat.page(visit.client)
    other.set(url=visit.relay.url)
    other.send(first.ticket)
    visit.hold(first, is_shown=False)
    visit.page.send(second.ticket)
    eventually(lambda: len(visit.chat.runs()) == 2 and visit.page.traffic()[0]["status"] == 200)
    yield
    # A tab learns of the other's turn only when it reconnects.
    length = 3 if visit.is_grounded and visit.client == "ag-ui" else 2
    for page, own in ((other, slice(length)), (visit.page, slice(length, None))):
        messages = page.rest()["messages"]
        eventually(lambda: visit.chat.statuses() == ["completed"] * 2, visit.chat.runs)
        recorded = comparable(visit.chat.messages(page.format))
        assert comparable(messages) in (recorded, recorded[own]), page.describe()
    visit.page.load()
    visit.check(lambda: told(first) + told(second), turns=2)


def typed_instead(visit, hold, loses=None):
    """A message rejects the approval, and waits for the rest of that turn."""
    first, second = visit.script(REFUND, hold), visit.script(ANSWER)
    visit.page.send(first.ticket).settle()
    if loses:
        visit.lose(loses, lambda: visit.page.send(second.ticket))
    else:
        visit.page.send(second.ticket)
    if hold:
        visit.hold(first, is_shown=False)
    yield
    visit.check(lambda: told(first) + told(second), turns=2)
    assert first.effects == ["get_order"]


def interview(visit, hold=None, loses=None):
    """The workflow asks a question. Without `hold`, that is still open."""
    first, second = visit.script(ANSWER), visit.script(ANSWER, hold or "")
    visit.page.send(first.ticket).settle()
    if hold is not None:
        act(visit, lambda: visit.page.send(second.ticket), second, loses)
    yield
    if hold is None:
        visit.page.settle()
        visit.page.send(second.ticket)
    visit.check(lambda: [*told(first), ("text", QUESTION), *told(second)], turns=1)


def stopped(visit, is_lost=False):
    """Another tab has stopped the answer. If its end is lost, the page has not heard of that."""
    script = visit.script(ANSWER, "reply 0, word 2")
    act(visit, lambda: visit.page.send(script.ticket), script, None)

    def stop():
        turn = visit.page.look()["messages"][0]["id"]
        assert visit.chat.ask("POST", "/stop", json={"turn": turn}).json() == {"stopped": True}

    if is_lost:
        visit.lose("response", stop)
    else:
        stop()
    yield
    thoughts = [("reasoning", thought) for thought in script.thoughts.values()]
    assert visit.page.settle()[1:] == [*thoughts, ("text", script.words(0, 2))], visit.page.describe()
    assert (visit.page.look()["status"], script.paid) == ("stopped", ["reply 0"]), visit.page.describe()
    visit.go_on()


def reminded(visit):
    """The server has begun a turn. The page has no stream of it, and reads its messages only after an update."""
    script = visit.script(ANSWER, "reply 0, word 1")

    def is_complete():
        return [message["metadata"] for message in visit.chat.messages()] == [{"status": "completed"}]

    with Updates(visit.chat, visit.relay) as updates:
        visit.chat.submit(script.ticket)
        updates.show("running")
        visit.hold(script, is_shown=False)
        yield
        with suppress(ConnectionError, IncompleteRead):
            while updates.wait() and not is_complete():
                pass
    # Each connection begins with an update.
    with Updates(visit.chat, visit.relay) as updates:
        if not is_complete():
            updates.until(is_complete)
    visit.page.load()
    visit.check(lambda: told(script)[1:], turns=1)


POINTS = {
    "the message is on its way": (before_approval, "", "request"),
    "the response to the message is lost": (before_approval, "reply 0, word 1", "response"),
    "behind another turn": (behind,),
    "before the first word": (before_approval, "reply 0, word 0"),
    "in the first text": (before_approval, "reply 0, word 1"),
    "after the last word of the first text": (before_approval, "reply 0, end"),
    "in a tool call": (before_approval, "get_order ends"),
    "in the second text": (before_approval, "reply 1, word 1"),
    "the request for approval is lost": (at_rest, "asking", True),
    "the approval is open": (at_rest, "asking"),
    "the approval is on its way": (after_approval, "", "request"),
    "the response to the approval is lost": (after_approval, "reply 2, word 1", "response"),
    "in the refund, before its effect": (after_approval, "refund begins"),
    "in the refund, after its effect": (after_approval, "refund ends"),
    "right after the refund": (after_approval, "reply 2, word 0"),
    "in the last text": (after_approval, "reply 2, word 2"),
    "the end is lost": (at_rest, "completed", True),
    "after the end": (at_rest, "completed"),
    "a message in place of the approval is on its way": (typed_instead, "", "request"),
    "a message has rejected the approval": (typed_instead, "reply 2, word 1"),
    "a question is open": (interview,),
    "the answer to a question is on its way": (interview, "", "request"),
    "the response to that answer is lost": (interview, "reply 0, word 1", "response"),
    "in the text after that answer": (interview, "reply 0, word 1"),
    "in the first reasoning": (before_approval, "reply 0, thought"),
    "in the last reasoning": (after_approval, "reply 2, thought"),
    "the answer is stopped": (stopped,),
    "the end of a stopped answer is lost": (stopped, True),
    "the page waits for the update of a reminder": (reminded,),
}


def cases(offset, every=1):
    """Each point with each client and agent. The short form has one point of `every`, each with one pair."""
    pairs = [(client, agent) for agent in AGENTS for client in CLIENTS]
    for number, (point, (story, *_)) in enumerate(POINTS.items(), offset):
        own = pairs[: len(CLIENTS)] if story is interview else pairs
        if IS_FULL:
            yield from ((point, *pair) for pair in own)
        elif number % every == 0:
            yield point, *own[number // every % len(own)]


def survive(visits, fault):
    each(visits, Visit.arrive)
    fault()
    each(visits, Visit.release)
    each(visits, Visit.finish)
