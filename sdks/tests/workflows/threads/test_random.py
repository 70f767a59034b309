"""Random messages to threads whose state is an append-only list, under cancellations, retries and kills.

CRANE_SEED=N chooses others. tests/cluster does the same to clusters, and without the conditional write.
"""

import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from http.client import HTTPException
from pathlib import Path
from random import Random
from typing import Any

import pytest

import crane
from harness import IS_FULL
from workflows.sites import ask, until
from workflows.test_random import SEED
from workflows.threads.chats import STORES, Chat, opened

THREADS, SENDERS, MESSAGES = 2, 2, 60 if IS_FULL else 10
ACTS: list[Any] = [*"refund undoable sleep inbox inbox nested race fail".split(), {"within": "50ms", "limit": 2}]


@dataclass
class Sender:
    """What one client has sent and seen."""

    texts: list[str] = field(default_factory=list[str])
    """In their order. A delayed message has no place in it."""
    delayed: list[str] = field(default_factory=list[str])
    states: list[list[str]] = field(default_factory=list[list[str]])
    """The states that the client has read, or has seen a turn end with, in that order."""

    def work(self, chat: Chat, name: str, random: Random) -> None:
        with crane.sync.Client(chat.site.server.url, proxy="", retry_for=100) as client:
            for text in (f"{name}.{number}" for number in range(MESSAGES)):
                act = random.choice(["send"] * 4 + ["wait", "wait", "delay", "cancel", "stop", "retry"])
                do = random.choices(ACTS, k=random.randrange(4)) + ["fail"] * (act == "retry")
                more: dict[str, Any] = {"delay": "100ms"} if act == "delay" else {}
                more |= {"wait": "1s"} if act in ("wait", "retry") else {}
                run = client.submit(workflow="chat", input={"chat": chat.key, "text": text, "do": do}, key=text, **more)
                (self.delayed if act == "delay" else self.texts).append(text)
                if result := run.result:
                    self.states.append(result["before"] + result["added"])
                if act == "retry":
                    (chat.site.folder / f"{run.run_id}.mended").touch()
                if act in ("cancel", "stop", "retry"):
                    paths = {"stop": chat.path("/stop"), "retry": f"/runs/{run.run_id}/retry"}
                    insist(chat, "POST" if act in paths else "DELETE", paths.get(act, f"/runs/{run.run_id}"))
                self.states.append(insist(chat, "GET", chat.path())["state"] or [])
                time.sleep(random.random() * 0.05)


def insist(chat: Chat, method: str, path: str) -> Any:
    """Repeats a request while the node is away. It may come too late for its run."""

    def send() -> tuple[int, Any] | None:
        with suppress(OSError, HTTPException):
            response = ask(chat.site.server.url, method, path)
            return response if response[0] != 503 else None

    status, response = until(send)
    assert status < 300 or status == 409, response
    return response


def faults(senders: list[Sender], results: list[Any], state: list[str]) -> list[str]:
    """`results` are those of the completed turns, in their order."""
    reached: list[str] = []
    wrong: list[str] = []
    for result in results:
        wrong += [f"a turn got {result['before']} after {reached}"] * (result["before"] != reached)
        reached = reached + result["added"]
    wrong += [f"the turns have added {reached}, and the state is {state}"] * (reached != state)
    for sender in senders:
        counts = {text: reached.count(text) for text in sender.texts + sender.delayed}
        wrong += [f"{text} has reached {count} turns" for text, count in counts.items() if count != 1]
        own = [text for text in reached if text in sender.texts]
        wrong += [f"the order has changed: {own}"] * (own != sorted(own, key=sender.texts.index))
        for old, new in zip(sender.states, [*sender.states[1:], state], strict=True):
            wrong += [f"a read went back from {old} to {new}"] * (new[: len(old)] != old)
    return wrong


def completed_turns(chat: Chat) -> list[Any]:
    pages = [chat.site.api("GET", chat.path("/turns"))]
    while pages[0]["before"] is not None:
        pages.insert(0, chat.site.api("GET", chat.path("/turns", before=pages[0]["before"])))
    turns = [turn for page in pages for turn in page["turns"]]
    print(Counter((turn["status"], "joined" if turn["joined"] else "turn") for turn in turns))
    return [turn["result"] for turn in turns if turn["status"] == "completed" and not turn["joined"]]


@pytest.mark.server_rule
@pytest.mark.only_in("python")
@pytest.mark.timeout(600)
@pytest.mark.parametrize("store", STORES)
def test_each_message_reaches_one_completed_turn_in_order(language: str, tmp_path: Path, store: str):
    random = Random(SEED)
    with opened(language, tmp_path, store=store) as site, ThreadPoolExecutor(THREADS * SENDERS) as pool:
        chats = {Chat(site): [Sender() for _ in range(SENDERS)] for _ in range(THREADS)}
        senders = [(sender, chat) for chat, own in chats.items() for sender in own]
        work = [pool.submit(one.work, chat, f"s{n}", Random(random.random())) for n, (one, chat) in enumerate(senders)]
        for count in sorted(random.sample(range(len(senders) * MESSAGES * 3 // 4), 6 if IS_FULL else 2)):
            until(lambda count=count: sum(len(one.texts) for one, _ in senders) >= count or work[0].done())
            if count % 2:
                site.kill("chat")
                site.revive("chat")
            else:
                site.restart_node()
        for one in work:
            one.result()
        for chat, own in chats.items():
            until(lambda chat=chat: chat.line() == (None, [], []), chat.get)
            # Its turn gets all messages that are still interrupted.
            chat.say("last")
            assert faults(own, completed_turns(chat), chat.state()) == []


def test_checker_finds_each_kind_of_fault():
    def found(turns: list[tuple[str, str]], state: str, *reads: str) -> str:
        sender = Sender(["a", "b"], [], [list(read) for read in reads or [""]])
        results = [{"before": list(before), "added": list(added)} for before, added in turns]
        return "\n".join(faults([sender], results, list(state)))

    sound = [("", "a"), ("a", "b")]
    assert found(sound, "ab", "a", "ab") == ""
    assert "went back" in found(sound, "ab", "ab", "a")
    assert "the state is" in found(sound, "a")
    assert "a turn got" in found([("", "a"), ("", "b")], "ab")
    assert "reached 0 turns" in found([("", "a")], "a")
    assert "reached 2 turns" in found([("", "a"), ("a", "ab")], "aab")
    assert "order" in found([("", "b"), ("b", "a")], "ba")
