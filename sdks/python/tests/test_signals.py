"""Signals that only the type of their wait can judge."""

import asyncio
from typing import Annotated, Any

import pytest
from pydantic import AfterValidator
from replays import Way, effect, pause

import crane
from crane._engine import calls
from crane._workflow import signals


def digits(text: str) -> str:
    return str(int(text))


Code: Any = Annotated[str, AfterValidator(digits)]


async def awaiting(ctx: crane.Flow) -> object:
    return (await asyncio.gather(ctx.signal("code", Code), effect("beside")))[0]


def blocking(ctx: crane.sync.Flow) -> object:
    return ctx.signal("code", Code)


def racing(ctx: crane.sync.Flow) -> object:
    handles: list[Any] = [ctx.start(ctx.signal, name, Code) for name in ("other", "code")]
    return ctx.first(handles).result()


@pytest.mark.parametrize("program", [awaiting, blocking, racing])
def test_a_signal_that_a_validator_refuses_is_dropped(way: Way, program: Any) -> None:
    handle = way.start(program)
    for code in ("none", "none", "10115"):
        handle.signal("code", code)
    seen = way.end(handle)
    assert (seen.result, list(seen.warnings)) == ("10115", ["unfit_signal"])
    assert "invalid literal" in seen.warnings["unfit_signal"]


def test_a_run_that_has_caught_the_error_of_an_earlier_release_goes_on(
    way: Way, monkeypatch: pytest.MonkeyPatch
) -> None:
    def program(ctx: crane.sync.Flow) -> object:
        try:
            return ctx.signal("code", Code)
        except TypeError:
            pause()
        if not upgraded:
            upgraded.append(monkeypatch.undo())
            raise crane.Transient("replay", retry_after=0.01)
        return "caught"

    upgraded: list[None] = []
    monkeypatch.setattr(signals, "block", calls.block)
    (handle := way.start(program)).signal("code", "none")
    assert way.end(handle).result == "caught"


def test_none_reaches_a_wait_that_allows_it(way: Way) -> None:
    def program(ctx: crane.sync.Flow) -> object:
        return [ctx.signal("stars", int | None), ctx.signal("stars", int | None), ctx.signal("stars")]

    handle = way.start(program)
    for stars in (None, 3, None):
        handle.signal("stars", stars)
    assert way.end(handle).result == [None, 3, {}]
