"""Runs a program undisturbed, and replayed after each of its calls, for the tests of what a replay repeats."""

import inspect
import uuid
import warnings
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass, field
from typing import Any

import pytest
from scripted_model import Model

import crane

effects: list[object] = []
programs: dict[str, Callable[..., Any]] = {}
attempts: list[str] = []


@dataclass
class Seen:
    result: Any
    effects: list[object]
    warnings: dict[str, str]
    run: crane.Run = field(repr=False)


class Way:
    """A server with a worker, which may replay its workflows."""

    def __init__(self, stack: ExitStack, config: str, replay: bool) -> None:
        self.replays = replay
        self.worker = worker = crane.Worker()

        @worker.workflow
        async def awaiting(ctx: crane.Flow, program: str) -> Any:
            attempts.append(program)
            return await programs[program](ctx)

        @worker.workflow
        def blocking(ctx: crane.sync.Flow, program: str) -> Any:
            attempts.append(program)
            return programs[program](ctx)

        @worker.workflow(quiet=["changed_value"])
        def quiet(ctx: crane.sync.Flow, program: str) -> Any:
            return programs[program](ctx)

        @worker.workflow
        async def inbox(ctx: crane.Flow) -> list[str]:
            got: list[str] = []
            while (text := await ctx.signal("mail", str)) != "end":
                got.append(text)
            return got

        self.awaiting, self.blocking, self.quiet, self.inbox = awaiting, blocking, quiet, inbox
        self.server = stack.enter_context(crane.testing.server(worker, config=config, replay=replay))

    def start(self, program: Callable[..., Any], **options: Any) -> crane.sync.RunHandle[Any]:
        effects.clear()
        attempts.clear()
        flow: Any = self.awaiting if inspect.iscoroutinefunction(program) else self.blocking
        return flow.options(**options).start(register(program))

    def end(self, handle: crane.sync.RunHandle[Any]) -> Seen:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", crane.ReplayWarning)
            try:
                result = handle.result()
            except Exception as error:
                result = error
        run = handle.get()
        return Seen(
            result, list(effects), {one["kind"]: one["message"] for one in run.model_dump().get("warnings") or ()}, run
        )

    def run(self, program: Callable[..., Any]) -> Seen:
        return self.end(self.start(program))

    def check(self, program: Callable[[Any], Any], result: object, *effects: object, warns: str = "") -> Seen:
        seen = self.run(program)
        assert (seen.result, seen.effects, list(seen.warnings)) == (result, list(effects), warns.split()), seen
        assert len(attempts) > 1 or not self.replays
        return seen


def register(program: Callable[[Any], Any]) -> str:
    programs[name := uuid.uuid4().hex] = program
    return name


@pytest.fixture(scope="module")
def model() -> Iterator[Model]:
    with Model() as model:
        yield model


@pytest.fixture(scope="module", params=["undisturbed", "replayed"])
def way(request: pytest.FixtureRequest, model: Model) -> Iterator[Way]:
    with ExitStack() as stack, warnings.catch_warnings():
        warnings.simplefilter("ignore", crane.ReplayWarning)
        yield Way(stack, f'{model.config()}[tenants]\nlabel = "customer"\n', request.param == "replayed")
        stack.close()


@crane.step
def pause() -> None:
    """A call after which a replay begins."""


@crane.step
async def effect(text: str) -> str:
    effects.append(text)
    return text
