"""Handles of threads, with and without `await`. In a workflow's own code, their requests are recorded calls."""

import uuid
from collections.abc import Awaitable, Callable
from typing import Any
from urllib.parse import urlencode

from pydantic_core import from_json

import crane

from .._engine.identity import digest
from .._engine.scope import current
from .._http.endpoint import path
from .._http.transport import Repeat, Transport
from .._serialization.values import encode, present
from .._support.blocking import finish
from . import changed_values, recorded_requests, starter
from .transaction_requests import key_for, without_key

_PAGE = 100
_WITHOUT_KEY = {"stop_thread": "stops a thread", "erase_thread": "erases a thread"}


class ThreadHandle:
    """A thread, which need not exist yet. Inside a run, `tenant` is by default the tenant of that run."""

    def __init__(
        self, connect: Callable[[], Awaitable[Transport]], name: str, key: str | int, tenant: str | None, blocks: bool
    ) -> None:
        if type(key) is not int and not isinstance(key, str):
            raise TypeError(f'invalid key {key!r} of thread "{name}"; use the string that its turns have as their key')
        self.name = name
        self.key = str(key)
        self.tenant = tenant
        self._connect = connect
        self._blocks = blocks

    def __repr__(self) -> str:
        return f"<thread {self.key!r} of {self.name}>"

    async def get(self) -> "crane.Thread":
        """Returns its `state`, and its `running`, `waiting` and `delayed` turns. It waits for no turn and no worker."""
        return crane.Thread.model_validate(await self._once("get_thread", {}, lambda: self._send("GET", ())))

    async def turns(self, *, before: int | None = None, limit: int = _PAGE) -> "list[crane.Turn]":
        """Returns its latest `limit` turns, oldest first. Pass the `number` of the first as `before` to get more."""

        async def read() -> list[Any]:
            turns, cursor = list[Any](), before
            while len(turns) < limit:
                page = await self._send("GET", ("turns",), before=cursor, limit=min(limit - len(turns), _PAGE))
                turns[:0] = page["turns"]
                if (cursor := page.get("before")) is None:
                    break
            return turns

        listed = await self._once("list_turns", present(before=before, limit=limit), read)
        return [crane.Turn.model_validate(turn) for turn in listed]

    async def stop(self, *, turn: str | None = None, all: bool = False) -> list[str]:
        """Cancels the running turn, and with `all` also the waiting and delayed ones. Returns their run ids.

        With `turn`, it cancels the running turn only if that has this run id.
        """
        body = present(turn=turn, all=all or None)
        # Otherwise the repeat of a request that has arrived would stop the next turn.
        repeat = "always" if turn and not all else "auto"
        stopped = await self._once("stop_thread", body, lambda: self._send("POST", ("stop",), body, repeat=repeat))
        return stopped["stopped"]

    async def set_state(self, state: object) -> "crane.Run":
        """Replaces the state as a turn of its own, and returns that run. Needs the role `operate`.

        It waits up to ten seconds for the turns before it, except inside a run, which may be one of them.
        """
        body = {"state": from_json(encode(state))}
        changed_values.of_data(f'the state of thread "{self.name}"', state)

        async def send() -> Any:
            scope = current.get()
            is_recorded = scope and scope.call and scope.call.form is recorded_requests.FORMS["set_thread_state"]
            key = digest("", b"state", scope.key.encode()) if scope and is_recorded else None
            key = key_for("sets the state of a thread", self._named(body), key) or uuid.uuid4().hex
            wait = None if starter.running_task() else "10s"
            return await self._send("PUT", ("state",), body, idempotency_key=key, wait=wait)

        return crane.Run.model_validate(await self._once("set_thread_state", body, send))

    async def erase(self, *, turn: str | None = None) -> "crane.Run":
        """Erases its state and its turns for good. Needs the role `admin`. Returns the run that does it.

        With `turn`, it erases only the turn with this run id and the messages that have joined it.
        """
        job = await self._once("erase_thread", present(turn=turn), lambda: self._send("POST", ("erase",), turn=turn))
        return crane.Run.model_validate(job)

    async def _once(
        self, name: recorded_requests.Name, input: dict[str, Any], request: Callable[[], Awaitable[Any]]
    ) -> Any:
        input = self._named(input)
        if not (scope := recorded_requests.recording()):
            return await (without_key(_WITHOUT_KEY[name], input, request) if name in _WITHOUT_KEY else request())
        if self._blocks:
            return recorded_requests.block(scope, name, input, lambda: finish(request()))
        return await recorded_requests.wait(scope, name, input, request)

    def _named(self, input: dict[str, Any]) -> dict[str, Any]:
        return present(thread=self.name, key=self.key, tenant=self.tenant) | input

    async def _send(
        self,
        method: str,
        below: tuple[str, ...],
        body: object = None,
        *,
        idempotency_key: str | None = None,
        repeat: Repeat = "auto",
        **parameters: object,
    ) -> Any:
        tenant = self.tenant or (starter.running_task() or {}).get("tenant")
        target = f"{path('threads', self.name, *below)}?{urlencode(present(key=self.key, tenant=tenant, **parameters))}"
        data = b"" if body is None else encode(body)
        transport = await self._connect()
        return from_json((await transport.request(method, target, data, key=idempotency_key, repeat=repeat))[0])


class SyncThreadHandle:
    """A thread, with the methods of `crane.ThreadHandle` without `await`."""

    def __init__(self, handle: ThreadHandle) -> None:
        self.name, self.key, self.tenant = handle.name, handle.key, handle.tenant
        self._handle = handle

    def __repr__(self) -> str:
        return repr(self._handle)

    def get(self) -> "crane.Thread":
        """Returns its `state`, and its `running`, `waiting` and `delayed` turns. It waits for no turn and no worker."""
        return finish(self._handle.get())

    def turns(self, *, before: int | None = None, limit: int = _PAGE) -> "list[crane.Turn]":
        """Returns its latest `limit` turns, oldest first. Pass the `number` of the first as `before` to get more."""
        return finish(self._handle.turns(before=before, limit=limit))

    def stop(self, *, turn: str | None = None, all: bool = False) -> list[str]:
        """Cancels the running turn (only if it is `turn`), and with `all` the others. Returns their run ids."""
        return finish(self._handle.stop(turn=turn, all=all))

    def set_state(self, state: object) -> "crane.Run":
        """Replaces the state as a turn of its own, and returns that run. Outside of runs, it waits up to 10 s."""
        return finish(self._handle.set_state(state))

    def erase(self, *, turn: str | None = None) -> "crane.Run":
        """Erases its state and its turns for good. Needs the role `admin`. Returns the run that does it.

        With `turn`, it erases only the turn with this run id and the messages that have joined it.
        """
        return finish(self._handle.erase(turn=turn))
