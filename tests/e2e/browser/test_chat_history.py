"""The chats of examples/chat and docs/threads.md keep their history. These tests start no browser."""

import asyncio
import runpy
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import crane
import pytest
from chats import Pausing, fake_model
from fixtures import serving
from kit import ROOT, eventually

EXAMPLE = ROOT / "examples/chat"
MODEL = "http://127.0.0.1:8092"
SOURCES = {
    "example": (EXAMPLE / "app.py").read_text(),
    "page": (ROOT / "examples/manual/threads.py").read_text(),
}


async def converse(app: dict[str, Any]) -> crane.Run:
    """Cancels two queued messages between the first and the last, and returns the last turn."""
    chat = app["chat"]

    async def send(customer: str, text: str) -> crane.Turn:
        await chat.start_async(customer, text)
        return (await chat.thread_async(customer).turns())[-1]

    async with crane.Client() as client:
        await client.wait(await send("ada", "Hello"), timeout=60)
        await client.wait(await send("ben", "Good day"), timeout=60)
        # While the model pauses, the first of these holds the line.
        Pausing.go_on.clear()
        *queued, last = [await send("ada", text) for text in ("Hold", "Oops", "Oh no", "What did I say first?")]
        for turn in reversed(queued):
            await client.cancel(turn)
        Pausing.go_on.set()
        return await client.wait(last, timeout=60)


@contextmanager
def application(source: str, folder: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[dict[str, Any]]:
    (folder / "page/dist").mkdir(parents=True)
    monkeypatch.chdir(folder)
    monkeypatch.syspath_prepend(EXAMPLE)
    # Both define the workflow `chat`. In one file, the later definition replaces the earlier one.
    app = folder.parent / "chat_app.py"
    Pausing.reset()
    with serving(Pausing) as url:
        app.write_text(SOURCES[source].replace(MODEL, url))
        defined = runpy.run_path(str(app))
        with crane.testing.server(config=(EXAMPLE / "crane.toml").read_text().replace(MODEL, url)):
            yield defined


@pytest.mark.parametrize("source", SOURCES)
def test_cancelled_messages_leave_the_history(source: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with application(source, tmp_path, monkeypatch) as app:
        last = asyncio.run(converse(app))
    assert str(last.result).endswith(". Your first message was “Hello”."), last.error


async def stop_after_the_refund(chat: Any) -> None:
    Pausing.go_on.clear()
    async with crane.Client() as client:
        turn = await chat.start_async("ada", "Refund A-18")
        with crane.sync.Client() as blocking:
            [wait] = await asyncio.to_thread(eventually, blocking.waits)
        await client.approve(wait, wait.step)
        await asyncio.to_thread(eventually, lambda: Pausing.texts)
        await client.cancel(turn)
        Pausing.go_on.set()
        await client.wait(await chat.start_async("ada", "Hello"), timeout=60)


def test_the_model_hears_of_the_refund_of_a_stopped_turn(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    requests, reply = [], fake_model.reply
    monkeypatch.setattr(fake_model, "reply", lambda messages: requests.append(messages) or reply(messages))
    with application("example", tmp_path, monkeypatch) as app:
        asyncio.run(stop_after_the_refund(app["chat"]))
    instructions, note, message = (one["content"] for one in requests[-1])
    assert (instructions, message) == ("Help with orders.", "Hello")
    assert note.startswith("Unanswered: Refund A-18") and "9 EUR for green tea are on their way" in note
