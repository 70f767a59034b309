"""Declares and serves the steps that a session's workflows use as undos or as tools of agents.

Other callers can reach a declared tool, so a step is declared only at its first such use. The declaration names the
workflow. By that mark, the other workers of the workflow find the step, although they may never run its function.
"""

import asyncio
import logging
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from pydantic_core import from_json

from .._compat import declared_as_step, workflow_of_step
from .._engine.attempt import Attempt
from .._engine.scope import Abandoned
from .._engine.warnings import misused
from .._errors import ApiError, Error
from .._http.endpoint import path
from .._http.nodes import Nodes
from .._http.outages import is_outage
from .._protocol import replay_worker
from .._serialization.values import encode
from .._support.thread_pool import ThreadPool
from .._workflow import step_tools
from .._workflow.step_tools import TopStep
from .._workflow.tool import PROTECTIONS, Tool

log = logging.getLogger("crane")

_FIRST_LOOK_SECONDS = 1
_LOOK_SECONDS = 30
_REQUEST_SECONDS = 5


class ServedSteps:
    """`own` are the worker's tools and workflows. `add` has the session take the tasks of a tool with this schema."""

    def __init__(
        self,
        own: Mapping[str, Tool[..., Any]],
        nodes: Nodes,
        takes_new_runs: bool,
        add: Callable[[Tool[..., Any], str], None],
    ) -> None:
        self._own = own
        self._nodes = nodes
        self._takes_new_runs = takes_new_runs
        self._add = add
        self._used: dict[str, TopStep] = {}
        self._known = set(own)
        """The names that need no further look."""
        self._may_list = True
        self._lock = threading.Lock()

    def use(self, step: TopStep, attempt: Attempt) -> None:
        """Precedes each call that names the step. The first use blocks until the node has the declaration."""
        if self._used.get(step.name) is step:
            return
        try:
            with self._lock:
                self._claim(step, attempt.definition.name)
                self._used[step.name] = step
        except TypeError as error:
            raise misused(error) from None
        except Error as error:
            if not is_outage(error, 0):
                advice = "its name must be free for a tool, and allowed for the worker's token"
                raise misused(step_tools.refusal(step.name, f"the node refuses it ({error})", advice)) from None
            # An outage must not fail the run, so the function starts over when the node answers again.
            with attempt.host.lock:
                if not attempt.is_over:
                    attempt.host.executions[attempt.task["task"]].restart()
            raise Abandoned from None

    async def watch(self, threads: ThreadPool) -> None:
        """Serves the steps that earlier or other workers have declared, until it is cancelled."""
        await asyncio.sleep(_FIRST_LOOK_SECONDS)
        while True:
            await self.look(threads)
            await asyncio.sleep(_LOOK_SECONDS)

    async def look(self, threads: ThreadPool) -> None:
        """Does so once. A replay worker only notes these steps, since a rehearsal asks which undos it would serve."""
        if names := {name for name, steps in list(step_tools.at_top.items()) if steps} - self._known:
            with suppress(Error):
                for stored in await threads.run(lambda: self._declared(names)):
                    with suppress(Error):
                        await threads.run(lambda stored=stored: self._adopt(stored))

    def _declared(self, names: set[str]) -> list[dict[str, Any]]:
        """The tools with these names. That takes one request, unless an older node refuses its list to workers."""
        if self._may_list:
            try:
                return [one for one in self._request("GET", path("tools"), b"", 0) if one["name"] in names]
            except ApiError as error:
                if error.status != 403:
                    raise
                self._may_list = False
        found: list[dict[str, Any]] = []
        for name in names:
            with suppress(ApiError):
                found.append(self._request("GET", path("tools", name), b"", 0))
        return found

    def _claim(self, step: TopStep, workflow: str) -> None:
        if other := self._own.get(step.name):
            raise step_tools.clash(step.name, f"a {other.kind} of this worker")
        step.check_name()
        stored = self._stored(step.name)
        if stored and (stored.get("workflow") is not None or "workers" not in stored):
            raise step_tools.clash(step.name, "a workflow or a built-in tool")
        if stored and stored["workers"] and not self._owner(stored):
            raise step_tools.clash(step.name, "a tool that another worker serves")
        if not replay_worker.is_active():
            self._declare(step.tool, workflow, self._takes_new_runs)
        elif not stored:
            # Without the mark, no real worker begins to serve it.
            self._request("PUT", path("tools", step.name), encode(step.tool.declaration))

    def _adopt(self, stored: dict[str, Any]) -> None:
        name, workflow = stored["name"], self._owner(stored)
        if not (workflow and (step := step_tools.named(name, workflow.made))):
            return
        with self._lock:
            try:
                step.check_name()
                if replay_worker.is_active():
                    replay_worker.steps.add(f"tool:{step.tool.name}")
                elif name not in self._known:
                    # This worker may have older code than the one that has declared the step.
                    self._declare(step.tool, workflow.name, replaces=False)
            except TypeError as error:
                self._known.add(name)
                log.warning("%s", error)

    def _declare(self, tool: Tool[..., Any], workflow: str, replaces: bool) -> None:
        target = path("tools", tool.name) + ("" if replaces else "?new_runs=false")
        stored = self._request("PUT", target, encode(declared_as_step(tool.declaration, workflow)))
        for option in PROTECTIONS:
            if (is_stored := stored.get(option) not in (None, False)) != bool(tool.settings.get(option)):
                message = (
                    'as an undo or a tool, step "%s" %s the option `%s`, because the server kept its old options; '
                )
                message += "to reset them, send DELETE /tools/%s to the server and restart the workers"
                log.warning(message, tool.name, "keeps" if is_stored else "still lacks", option, tool.name)
        self._known.add(tool.name)
        self._add(tool, stored["schema"])

    def _owner(self, stored: dict[str, Any]) -> Tool[..., Any] | None:
        """The workflow of this worker that a declaration names."""
        workflow = workflow_of_step(stored)
        return None if workflow is None else self._own.get(workflow)

    def _stored(self, name: str) -> dict[str, Any]:
        try:
            return self._request("GET", path("tools", name), b"")
        except ApiError as error:
            if error.status != 404:
                raise
            return {}

    def _request(self, method: str, target: str, body: bytes, patience: float = _REQUEST_SECONDS) -> Any:
        end = time.monotonic() + patience
        return from_json(self._nodes.request(method, target, body, lambda: time.monotonic() >= end, _REQUEST_SECONDS))
