"""A message that a framework's hook takes from the inbox stays in its place: in later requests, replays and turns."""

import json
import os
import re
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

import crane
from frameworks.provider import PLACEHOLDER, Provider
from frameworks.workers import NO_TELEMETRY
from harness import SDKS
from workflows.sites import until

MARKS = re.compile(r"FIRST|STEER-\d|NEXT|is a teapot|refunded 4200")
# With these edits, the examples do the obvious: they add a message to the request that the hook is called for.
FORGETFUL = {
    "openai_steering": ("        for message in await", "        taken.clear()\n        for message in await"),
    "pydantic_steering": (
        'run.enqueue(message["text"])',
        'request.messages = [*request.messages, ModelRequest.user_text_prompt(message["text"])]',
    ),
}


@pytest.fixture(autouse=True)
def variables(provider: Provider, tmp_path: Path) -> Iterator[None]:
    with mock.patch.dict(os.environ, NO_TELEMETRY | provider.variables(PLACEHOLDER) | {"HOME": str(tmp_path)}):
        yield


def converse(provider: Provider, config: str, example: str, *, replay: bool, edit: tuple[str, str] = ("", "")):
    """Sends two messages during a turn's first request, and one after the turn. Returns the marks in each request."""
    file, worker = SDKS.parent / f"examples/frameworks/{example}.py", crane.Worker()
    module: dict[str, Any] = {"__name__": example}
    with mock.patch.object(crane, "workflow", worker.workflow):
        exec("from pydantic_ai import ModelRequest", module)
        exec(compile(file.read_text().replace(*edit), file, "exec"), module)
    support, account = module["support"], provider.open("model, get_order: working")
    with ExitStack() as stack:
        server = stack.enter_context(crane.testing.server(worker, config=config, replay=replay))
        stack.callback(account.may_continue.set)
        turn = support.start("c", f"FIRST {account.ticket} TURNS<get_order refund>")
        until(account.has_stopped.is_set, turn.get)
        others = [support.start("c", f"STEER-{number}") for number in (1, 2)]
        account.may_continue.set()
        server.question(turn, timeout=300)
        server.approve(turn)
        assert {one.result() for one in others} == {turn.result()}
        support.run("c", "NEXT")
        assert not any(run.warnings for run in server.client().list())
    assert account.paid == ["get_order", "refund", "report", "report"]
    return [MARKS.findall(json.dumps(request.body["input"])) for request in account.requests]


@pytest.mark.parametrize("replay", [False, True])
@pytest.mark.parametrize("example", FORGETFUL)
@pytest.mark.short_with(replay=[True])
def test_example_keeps_messages_in_their_place(provider: Provider, config: str, example: str, replay: bool):
    said = ["FIRST", "is a teapot", "STEER-1", "STEER-2", "refunded 4200", "NEXT"]
    assert converse(provider, config, example, replay=replay) == [said[:1], said[:4], said[:5], said]


@pytest.mark.parametrize("example", FORGETFUL)
def test_framework_forgets_what_a_hook_adds_to_one_request(provider: Provider, config: str, example: str):
    requests = converse(provider, config, example, replay=False, edit=FORGETFUL[example])
    assert ["STEER-1" in marks for marks in requests] == [False, True, False, False]
