"""What the clock's thread sees of a function while the loop moves it on."""

import asyncio
from types import SimpleNamespace
from typing import Any

import pytest

from crane._engine import handover
from crane._engine.idle import IdleWatcher


def test_a_function_is_busy_until_the_loop_has_moved_it_on(monkeypatch: pytest.MonkeyPatch):
    """Otherwise a worker that is starved at that moment takes the replay for stalled, and fires a timer too early."""
    seen: list[bool] = []

    async def probe() -> None:
        idle, advanced = IdleWatcher(asyncio.get_running_loop()), asyncio.Event()

        class Function:
            progress = SimpleNamespace(scheduled_at=0)

        def advance(attempt: Any) -> None:
            seen.append(idle.is_busy(attempt))
            advanced.set()

        monkeypatch.setattr(handover, "advance", advance)
        function: Any = Function()
        idle.watch(function)
        await advanced.wait()
        seen.append(idle.is_busy(function))

    asyncio.run(probe())
    assert seen == [True, False]
