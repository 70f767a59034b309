"""Runs a program of apps/styles/ without Crane, undisturbed, or replayed, and tells what could be seen of it."""

import asyncio
import importlib
import inspect
import json
import os
import re
import sys
import threading
import warnings
from collections.abc import Callable, Generator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from unittest import mock

from pydantic_core import to_jsonable_python

import crane
from crane._engine import upkeep
from crane._engine.scope import hosts
from crane._workflow import step
from frameworks.provider import PLACEHOLDER, Account, Provider
from frameworks.workers import NO_TELEMETRY
from workflows.sites import ENDS, until

_CONVERSATION = ("instructions", "systemInstruction", "messages", "input", "contents")
_RANDOM = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|(?:(?<=[-_])|(?<=sign))[0-9a-f]{12,}")
# The first recipe for clouds in docs/models.md.
_AZURE = """
    [models.azure]
    wire = "openai-responses"
    url = "URL/azure/openai/v1"
    model = "my-deployment"
    key = "secret://PROVIDER"
    key_header = "api-key"
"""

EDITS = ("Be BRIEF.", "Ask FIRST.")

effects: list[str] = []
"""What the running program has done."""
accounts: dict[str, Account] = {}


@dataclass
class Seen:
    """Each random id or wording is replaced by its number, so that two runs can be compared."""

    result: Any
    effects: list[str]
    requests: list[str]
    warnings: dict[str, str] = field(default_factory=dict[str, str])


def program(name: str) -> Callable[[str], Any]:
    """The function `MODULE.FUNCTION`, which takes a ticket."""
    module, function = name.split(".")
    return getattr(importlib.import_module(f"frameworks.apps.styles.{module}"), function)


class Way:
    """A node and a worker. One that `replays` does so after each call, and approves only suspended functions."""

    _plain: dict[str, Seen] = {}

    def __init__(self, stack: ExitStack, provider: Provider, config: str, home: Path, replays: bool) -> None:
        self.replays = replays
        self.attempts = 0
        self._provider = provider
        crane.instrument()
        worker = crane.Worker()

        @worker.workflow
        async def awaiting(name: str, ticket: str) -> Any:
            self.attempts += 1
            return to_jsonable_python(await program(name)(ticket))

        @worker.workflow
        def blocking(name: str, ticket: str) -> Any:
            self.attempts += 1
            return to_jsonable_python(program(name)(ticket))

        self._flows: dict[bool, Any] = {True: awaiting, False: blocking}
        stack.enter_context(mock.patch.object(upkeep, "WAITS_SECONDS", 0.1 if replays else 600))
        # The tests read the warnings from the runs.
        stack.enter_context(warnings.catch_warnings())
        config += _AZURE.replace("URL", provider.url)
        server = stack.enter_context(crane.testing.server(worker, config=config, replay=replays))
        stack.callback(warnings.simplefilter, "ignore")
        self._client = stack.enter_context(server.client())
        variables = NO_TELEMETRY | provider.variables(PLACEHOLDER) | {"HOME": str(home), "PROVIDER": provider.url}
        stack.enter_context(mock.patch.dict(os.environ, variables))

    def plain(self, name: str) -> Seen:
        """Calls the program, once for all tests."""
        if name not in self._plain:
            account = self._open()
            # As in a process without a worker, where all steps are plain functions.
            with mock.patch.object(step, "hosts", None):
                result = program(name)(account.ticket)
                result = asyncio.run(result) if inspect.iscoroutine(result) else result
            assert not any(request.has_key for request in account.requests)
            self._plain[name] = _seen(to_jsonable_python(result), account)
        return self._plain[name]

    def run(self, name: str, **options: Any) -> Seen:
        """Runs the program in a workflow, and approves all. A run that fails has its error as its result."""
        account = self._open()
        flow = self._flows[inspect.iscoroutinefunction(program(name))]
        handle = flow.options(**options).start(name, account.ticket)
        try:
            run = until(lambda: self._advance(handle.get().model_dump(mode="json")), lambda: effects)
        finally:
            account.may_continue.set()
            if handle.get().status not in ENDS:
                handle.cancel()
        seen = _seen(run["result"] if run["status"] == "completed" else run.get("error") or "held", account)
        seen.warnings = {one["kind"]: one["message"] for one in run.get("warnings") or ()}
        return seen

    def check(self, name: str, effects: list[str], warns: str = "") -> None:
        """Expects the same as without Crane, where the program's effects begin with these texts."""
        plain = self.plain(name)
        assert len(plain.effects) == len(effects) and all(map(str.startswith, plain.effects, effects)), plain.effects
        seen = self.run(name)
        assert (seen.result, seen.effects) == (plain.result, plain.effects), seen
        assert seen.requests == plain.requests, (seen.requests, plain.requests)
        assert list(seen.warnings) == warns.split(), seen.warnings
        assert self.attempts > 1 or not self.replays

    def check_budget(self, name: str) -> None:
        """Expects that nothing happens under a budget that is too small for one request."""
        seen = self.run(name, budget={"tokens": 5})
        assert (seen.effects, seen.requests, seen.warnings) == ([], [], {}) and "budget" in str(seen.result), seen

    def deploy_edit(self, name: str, match: str) -> tuple[list[str], list[str]]:
        """Edits the prompt while the approval waits. Returns the requests of the old version, and of the new one."""
        account = self._open()
        with _deployed(name, "1", match) as flow:
            handle = flow.start(account.ticket)
            until(lambda: [wait for wait in self._client.waits() if wait.run_id == handle.get().run_id])
        made = len(account.requests)
        with _edited(name), _deployed(name, "2", match):
            run = until(lambda: self._advance(handle.get().model_dump(mode="json")), lambda: effects)
            if run["status"] not in ENDS:
                handle.cancel()
        sent = [json.dumps(request.body) for request in account.requests]
        return sent[:made], sent[made:]

    def _open(self) -> Account:
        effects.clear()
        self.attempts = 0
        account = self._provider.open()
        return accounts.setdefault(account.ticket, account)

    def _advance(self, run: dict[str, Any]) -> dict[str, Any] | None:
        for wait in self._client.waits():
            if wait.run_id == run["run_id"] and wait.kind == "diverged":
                return run
            if wait.run_id == run["run_id"] and not (self.replays and any(host.executions for host in hosts)):
                self._client.approve(wait, wait.step)
        return run if run["status"] in ENDS else None


@contextmanager
def _deployed(name: str, version: str, match: Any) -> Generator[Any, None, None]:
    """Serves a program in a worker of its own, whose waits suspend at once."""
    function = program(name)

    async def awaiting(ticket: str) -> Any:
        return to_jsonable_python(await function(ticket))

    def blocking(ticket: str) -> Any:
        return to_jsonable_python(function(ticket))

    worker, ready = crane.Worker(version=version, workflow_slots=1), threading.Event()
    body: Any = awaiting if inspect.iscoroutinefunction(function) else blocking
    flow = worker.workflow(body, name=f"{name.replace('.', '-')}-{match}", match=match)
    with ThreadPoolExecutor(1) as thread:
        thread.submit(lambda: asyncio.run(worker.serve(on_ready=ready.set)))
        try:
            until(ready.is_set)
            yield flow
        finally:
            worker.stop()


@contextmanager
def _edited(name: str) -> Generator[None, None, None]:
    """Gives a program other instructions, and its refund another description."""
    module, desk = sys.modules[program(name).__module__], sys.modules["frameworks.apps.styles.desk"]
    with ExitStack() as stack:
        stack.enter_context(mock.patch.dict(vars(module)))
        stack.enter_context(mock.patch.object(desk, "instructions", EDITS[0]))
        # ADK remembers the description of each function.
        stack.enter_context(mock.patch.object(desk, "refund", desk.refund.options(approve=True)))
        for function in (desk.refund, inspect.unwrap(desk.refund)):
            stack.enter_context(mock.patch.object(function, "__doc__", EDITS[1]))
        importlib.reload(module)
        yield


def _seen(result: object, account: Account) -> Seen:
    numbers: dict[str, int] = {}

    def number(found: re.Match[str]) -> str:
        return f"<{numbers.setdefault(found[0], len(numbers))}>"

    done, result = json.loads(_RANDOM.sub(number, json.dumps([effects, result])))
    said = [{name: one.body.get(name) for name in _CONVERSATION if name in one.body} for one in account.requests]
    return Seen(result, done, sorted(_RANDOM.sub("<>", json.dumps(one, sort_keys=True)) for one in said))
