"""The chats of examples/chat and docs/threads.md keep their history. These tests start no browser."""

import asyncio
import runpy
from pathlib import Path
from typing import Any

import crane
import pytest
from programs import ROOT, serving

EXAMPLE = ROOT / "examples/chat"
SOURCES = {
    "example": (EXAMPLE / "app.py").read_text(),
    "page": (ROOT / "examples/manual/threads.py").read_text(),
}


async def converse(app: dict[str, Any]) -> crane.Run:
    """Cancels two queued messages between the first and the last, and returns the last turn."""
    chat = app["chat"]

    async def send(customer: str, text: str) -> crane.Turn:
        await app.get("send", chat.start_async)(customer, text)
        return (await chat.thread_async(customer).turns())[-1]

    async with crane.Client() as client:
        async with crane.running():
            await client.wait(await send("ada", "Hello"), timeout=60)
            await client.wait(await send("ben", "Good day"), timeout=60)
        # Without a worker, the first of these holds the line.
        *queued, last = [await send("ada", text) for text in ("Hold", "Oops", "Oh no", "What did I say first?")]
        for turn in reversed(queued):
            await client.cancel(turn)
        async with crane.running():
            return await client.wait(last, timeout=60)


@pytest.mark.parametrize("source", SOURCES)
def test_cancelled_messages_leave_the_history(source: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(EXAMPLE)
    monkeypatch.syspath_prepend(EXAMPLE)
    # Both define the workflow `chat`. In one file, the later definition replaces the earlier one.
    app = tmp_path.parent / "chat_app.py"
    app.write_text(SOURCES[source])
    with serving(runpy.run_path("fake_model.py")["Model"]) as url:
        config = (EXAMPLE / "crane.toml").read_text().replace("http://127.0.0.1:8092", url)
        with crane.testing.server(config=config):
            last = asyncio.run(converse(runpy.run_path(str(app))))
    assert last.result == "Your first message was “Hello”.", last.error
