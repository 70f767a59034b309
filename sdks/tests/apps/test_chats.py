"""A chat never loses a message silently."""

import random
import threading
from collections.abc import Generator, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Any

import pytest
from kit import eventually

import crane
from apps.model import Answer, Model, Request, agent
from harness import IS_FULL

pytestmark = pytest.mark.server_rule
worker = crane.Worker()


@worker.workflow(name="chat", concurrency={"key": "chat"})
def reply(ctx: crane.sync.Flow, text: str, last: str | None) -> str:
    if last is None:
        return ctx.agent("reply", prompt=text)
    return ctx.agent("reply", prompt=text, continue_={"run": last, "step": "chat.reply.1"})


@dataclass
class Turn:
    """A run of the chat."""

    run_id: str
    text: str
    has_begun: bool = True
    is_answered: bool = False


class Chat:
    """An application that continues its last run, however that has ended."""

    def __init__(self, server: crane.testing.Server, model: Model) -> None:
        self.server, self.model, self.client = server, model, server.client()
        self.turns: list[Turn] = []
        self.losses = 0
        self.arrived, self.released = threading.Event(), threading.Event()
        model.script = self._answer

    def _answer(self, request: Request) -> Answer:
        text = request["messages"][-1]["content"]
        if text.startswith("refuse"):
            return 400
        if text.startswith("call"):
            return [("echo", {"text": "looked up"})]
        if text.startswith("hold"):
            released = self.released
            self.arrived.set()
            released.wait()
        return f"re: {asked(request)[-1]}"

    def submit(self, verb: str, **input: object) -> Turn:
        text = f"{verb} {len(self.turns)}"
        last = {"run": self.turns[-1].run_id, "step": "chat"} if self.turns else None
        written = {"prompt": "${input.text}", "continue": "${input.last}", "tools": ["echo"], **input}
        plan = {**agent(**written), "concurrency": {"key": "chat"}}
        self.turns.append(Turn(self.client.submit(plan, input={"text": text, "last": last}).run_id, text))
        return self.turns[-1]

    @contextmanager
    def held(self) -> Generator[Turn, None, None]:
        """A turn whose model answers when the block ends."""
        self.arrived, self.released = threading.Event(), threading.Event()
        turn = self.submit("hold")
        self.arrived.wait()
        try:
            yield turn
        finally:
            self.released.set()

    def ended(self, turn: Turn) -> crane.Run | None:
        """Waits for a turn; None if retention has been faster."""
        with suppress(crane.ApiError):
            return self.client.wait(turn.run_id)
        assert self.is_gone(turn)

    def is_gone(self, turn: Turn) -> bool:
        try:
            self.client.get(turn.run_id)
        except crane.ApiError as error:
            assert error.status == 404
            return True
        return False

    def check(self, turn: Turn) -> None:
        """Waits for the answer of a turn, and compares what its model has read with all that was said."""
        turn.is_answered = True
        if not (run := self.ended(turn)):
            return
        assert run.status == "completed", run.error
        request = next(one for one in reversed(self.model.bodies) if asked(one)[-1] == turn.text)
        said = [one for one in self.turns[: self.turns.index(turn) + 1] if one.has_begun]
        missing, read = said[: -len(asked(request))], said[-len(asked(request)) :]
        assert asked(request) == [one.text for one in read]
        texts = {message.get("content") for message in request["messages"]}
        assert all(f"re: {one.text}" in texts for one in read[:-1] if one.is_answered)
        is_lost = run.execution_log[0].model_dump().get("history_lost") is True
        assert is_lost == bool(missing), f"{turn.text} lacks {len(missing)} messages"
        if missing:
            between = self.turns[self.turns.index(missing[-1]) : self.turns.index(read[0])]
            assert any(map(self.is_gone, between)), f"{turn.text} lacks a turn that is still stored"
            self.losses += 1

    def say(self) -> None:
        self.check(self.submit("say"))

    def call(self) -> None:
        self.check(self.submit("call"))

    def fail_at_the_model(self) -> None:
        self.ended(self.submit("refuse"))

    def fail_before_the_start(self) -> None:
        self.ended(self.submit("say", instructions="${input.missing}"))

    def cancel_at_the_model(self) -> None:
        with self.held() as turn:
            self.client.cancel(turn.run_id)
            self.ended(turn)

    def cancel_in_the_queue(self) -> None:
        with self.held() as first:
            for _ in range(2):
                queued = self.submit("say")
                queued.has_begun = False
                self.client.cancel(queued.run_id)
            last = self.submit("say")
        self.check(first)
        self.check(last)

    def crash(self) -> None:
        with self.held() as first:
            queued = self.submit("say")
            self.server.kill()
            self.server.start()
        self.check(first)
        self.check(queued)

    def stay_away(self) -> None:
        """The customer comes back after the retention."""
        eventually(lambda: self.is_gone(self.turns[-1]))
        before = self.losses
        self.say()
        assert self.losses == before + 1 or self.is_gone(self.turns[-1])

    def talk(self, seed: int, until: int) -> None:
        troubles = [self.fail_at_the_model, self.fail_before_the_start, self.cancel_at_the_model]
        ways = [self.say] * 4 + [self.call, self.cancel_in_the_queue, *troubles]
        choose = random.Random(seed + len(self.turns)).choice
        while len(self.turns) < until:
            choose(ways)()


def asked(request: Request) -> list[str]:
    return [message["content"] for message in request["messages"] if message["role"] == "user"]


@pytest.fixture
def chat() -> Iterator[Chat]:
    with Model(lambda _: "") as model, crane.testing.server(worker, config=model.config()) as server:
        chat = Chat(server, model)
        with chat.client:
            yield chat


@pytest.mark.timeout(300)
def test_many_turns_lose_nothing_silently(chat: Chat) -> None:
    for until in (30, 60) if IS_FULL else (15, 30):
        chat.talk(1, until)
        chat.crash()
    assert chat.losses == 0
    (chat.server.directory / "crane.toml").write_text(chat.model.config() + '[store]\nretention_age = "2s"\n')
    for until in (130, 200) if IS_FULL else (45, 60):
        chat.crash()
        chat.talk(2, until)
        chat.stay_away()
    assert chat.losses >= 2


def test_a_cancelled_message_is_left_out_and_its_history_is_not(chat: Chat) -> None:
    chat.cancel_in_the_queue()
    shown = chat.client.messages(chat.turns[-1].run_id, "chat")
    texts: list[Any] = [message.text for message in shown]
    assert texts == ["hold 0", "re: hold 0", "say 3", "re: say 3"]


def test_a_turn_does_not_overtake_one_that_is_still_running(chat: Chat) -> None:
    with chat.held():
        queued = chat.submit("say")
        chat.client.cancel(queued.run_id)
        # Without the concurrency key it starts at once.
        early = chat.client.submit(agent(**{"continue": {"run": queued.run_id, "step": "chat"}}))
        assert f"run {chat.turns[0].run_id} has not ended" in str(chat.client.wait(early).error)


def test_a_workflow_that_never_ran_is_a_visible_gap(chat: Chat) -> None:
    def submit(text: str, last: crane.Run | None) -> crane.Run:
        return chat.client.submit(workflow="chat", input={"text": text, "last": last and last.run_id})

    def read(run: crane.Run) -> tuple[list[str], bool]:
        assert chat.client.wait(run).status == "completed"
        calls = [event for event in chat.client.events(run) if event.type == "model_called"]
        return asked(chat.model.bodies[-1]), calls[0].data.get("history_lost", False)

    second = submit("two", submit("one", None))
    assert read(second) == (["one", "two"], False)
    with chat.held():
        cancelled = chat.client.cancel(submit("oops", second))
    assert read(submit("three", cancelled)) == (["three"], True)
