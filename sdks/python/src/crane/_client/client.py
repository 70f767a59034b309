"""The client's methods. `crane.sync` offers the same ones without `await`."""

import builtins
import functools
import json
import math
import os
import time
import uuid
from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from contextlib import aclosing, suppress
from datetime import datetime
from typing import Any, ClassVar, Literal, Protocol, get_args, runtime_checkable
from urllib.parse import urlencode

from pydantic import BaseModel

from .. import models
from .._discovery.destination import Destination
from .._discovery.workers import declarations_for
from .._engine.options import Names
from .._errors import ApiError
from .._http import transfers
from .._http.channel import AsyncChannel, Channel
from .._http.endpoint import Embedded, Endpoint, endpoints, path, signal_path
from .._http.transport import Transport
from .._model_proxy.unrecorded_io import report_io
from .._serialization.values import Duration, Priority, duration, encode, present, start_time
from .._workflow.files import File
from ..models import BulkPreview, ChatPass, Event, FollowLink, ForkPreview, OpenWait, Run, RunSummary, Schedule, Score
from . import changed_values, items, passes, starter, transaction_requests
from .administration import Administration
from .follow_links import follow_link
from .items import ItemStatus
from .plans import YAML, Plan, YamlPlan, document, read_yaml
from .publications import publications, published
from .streams import Progress, stream
from .text import Delta, Message
from .thread_handles import ThreadHandle
from .transaction_requests import key_for


@runtime_checkable
class _HasRun(Protocol):
    @property
    def run_id(self) -> str: ...


RunRef = str | uuid.UUID | Run | RunSummary | OpenWait | Event | _HasRun
"""A run's id, or anything that has one."""

BulkAction = Literal["cancel", "retry", "pause", "resume", "try-now", "keep", "repeat", "fail"]
Settlement = Literal["assume", "repeat", "fail"]

NO_OUTPUT: Any = ...


class Client(Administration):
    """Starts, follows and changes runs. `server` and `token` default to CRANE_SERVER and CRANE_TOKEN.

    `server` may name several nodes, separated by commas. The client stays with one until that fails.
    Without either token, it reads the file in CRANE_TOKEN_FILE for each request.
    `proxy` is the URL of an HTTP proxy, by default CRANE_PROXY; "" means none.

    Methods raise `ApiError` or `Unreachable`. While the server is unavailable, requests that cannot take effect
    twice are repeated for `retry_for` seconds.
    """

    _channel: ClassVar[type[Channel]] = AsyncChannel

    def __init__(
        self, server: str | None = None, token: str | None = None, *, retry_for: float = 15, proxy: str | None = None
    ) -> None:
        self._place = Destination(server or os.environ.get("CRANE_SERVER"), token, proxy)
        self._nodes = endpoints(server, token, proxy)
        self._connections = Transport(self._channel, self._nodes, retry_for)
        self._awaits_embedded = not (self._place.server or Embedded.node)
        self._can_skip_total = True

    @property
    def _transport(self) -> Transport:
        """A module may make its client before the program starts the embedded node."""
        report_io(
            "crane.Client", "use the recorded methods of WORKFLOW.handle(id), such as signal, or make it in a step"
        )
        if self._awaits_embedded and Embedded.node:
            self._awaits_embedded, self._nodes = False, [Endpoint(*Embedded.node)]
            self._connections.close()
            self._connections = Transport(self._channel, self._nodes, self._connections.retry_for)
        return self._connections

    async def __aenter__(self) -> "Client":
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Closes the client's idle connections."""
        self._connections.close()

    async def submit(
        self,
        plan: Plan | YamlPlan | None = None,
        *,
        plan_name: str | None = None,
        prompt: str | None = None,
        workflow: str | None = None,
        input: Mapping[str, Any] | BaseModel | None = None,
        labels: Mapping[str, str] | None = None,
        budget: Mapping[str, float | str] | None = None,
        timeout: Duration | None = None,
        key: str | None = None,
        wait: Duration | None = None,
        priority: Priority | None = None,
        delay: Duration | None = None,
        at: datetime | None = None,
        on_behalf_of: str | None = None,
    ) -> Run:
        """Starts a run of a list of steps, a whole plan, a stored plan, a prompt or a workflow, and saves it.

        A repeated `key` returns the existing run. With `wait` (up to 60 s) the call returns when the run has
        ended or that time is over. A plan may also be YAML, as a string or a `Path`, but then without `input` and
        `labels`: for those, use `put_plan` and `plan_name`. `budget` and `timeout` are for a workflow. With `delay`
        or `at`, the run starts later. `on_behalf_of` names the person for whom the program acts.
        """
        target = "/runs" + _wait_query(duration(wait)) if wait else "/runs"
        others = present(
            plan_name=plan_name,
            prompt=prompt,
            input=input,
            labels=labels,
            priority=priority,
            workflow=workflow,
            budget=budget,
            timeout=None if timeout is None else duration(timeout),
            on_behalf_of=on_behalf_of,
        )
        if delay is not None or at is not None:
            others |= start_time(delay, at)
        if plan is None:
            return await self._start(target, others, key)
        if not isinstance(plan, str | os.PathLike):
            return await self._start(target, present(plan=document(plan), **others), key)
        body = read_yaml(plan)
        if names := [name for name, value in others.items() if value != {}]:
            raise TypeError(
                f"cannot send {' and '.join(names)} with a plan in YAML; store the plan with put_plan(name, plan), "
                "then call submit(plan_name=name, input=..., labels=...)"
            )
        key = key_for("starts a run", body.decode(errors="replace"), key)
        seed = starter.seed(body, key)
        data, _ = await self._transport.request("POST", target, body, key=key, seed=seed, content_type=YAML)
        return Run.model_validate_json(data)

    async def plan(
        self,
        prompt: str,
        *,
        input: Mapping[str, Any] | BaseModel | None = None,
        labels: Mapping[str, str] | None = None,
    ) -> dict[str, Any]:
        """Returns the plan for a prompt without running it. `submit` accepts it."""
        return await self._json("POST", "/runs?plan=only", encode(present(prompt=prompt, input=input, labels=labels)))

    async def get(self, run: RunRef) -> Run:
        """Returns the run as it is now. Values above 1 MiB appear as `{"$payload": {"bytes", "hash"}}`."""
        return Run.model_validate(await self._json("GET", _path(run)))

    async def wait(self, run: RunRef, *, timeout: float | None = None) -> Run:
        """Returns the run when it has completed, failed or been cancelled, with its whole `result`.

        Raises `TimeoutError` after `timeout` seconds; the run continues. A terminal shows the progress of its maps.
        """
        deadline = math.inf if timeout is None else time.monotonic() + timeout
        while True:
            body, _ = await self._transport.request("GET", _path(run), deadline=deadline)
            run = Run.model_validate_json(body)
            if run.status in ("completed", "failed", "cancelled"):
                break
            if run.items:
                await items.until_end(self._transport, run.run_id, deadline)
                continue
            events = self._transport.follow(_path(run, "events"), run.seq, deadline, has_values=False)
            async with aclosing(events) as frames:
                async for frame in frames:
                    if frame.get(b"event") in (b"run_completed", b"run_failed", b"run_cancelled", items.MAP_BEGINS):
                        break
        if _is_payload(run.result):
            run.result = await self.result(run)
        return run

    async def events(
        self,
        run: RunRef,
        *,
        after: int = 0,
        on_progress: Callable[[Progress], object] | None = None,
        on_text: Callable[[Delta], object] | None = None,
    ) -> AsyncGenerator[Event, None]:
        """Yields the events with a `seq` above `after` until the run ends: each once, also across interruptions.

        Progress goes to `on_progress`, and the text of models to `on_text`, each piece once. Neither is stored.
        """
        async with aclosing(stream(self._transport, _id(run), after, on_progress)) as items:
            async for item in items:
                if isinstance(item, Event):
                    yield item
                elif on_text:
                    on_text(item)

    def stream(
        self, run: RunRef, *, after: int = 0, on_progress: Callable[[Progress], object] | None = None
    ) -> AsyncGenerator[Event | Delta, None]:
        """Like `events`, but it also yields the text of models and tools as it comes, in one order with the events."""
        return stream(self._transport, _id(run), after, on_progress)

    async def list(
        self,
        *,
        status: str | None = None,
        labels: Mapping[str, str] | None = None,
        limit: int = 10,
        before: RunRef | None = None,
        parent: RunRef | None = None,
        paused: bool | None = None,
        id_prefix: str | None = None,
        forked_from: RunRef | None = None,
        content: str | None = None,
        plan: str | None = None,
        score: str | None = None,
        warnings: bool | None = None,
        code_version: str | None = None,
        waiting_for: str | None = None,
        since: datetime | str | None = None,
        until: datetime | str | None = None,
    ) -> builtins.list[Run]:
        """Returns up to `limit` (at most 100) runs, newest first. Pass the last one as `before` to get more.

        Child runs are listed only with their `parent`, by `id_prefix`, or by `forked_from`, the source of forks.
        `content` searches the previews of input and result, and `score` is a condition such as "helpful<0.5".
        `waiting_for` is a kind of wait, such as "approval" or "outcome". The runs were accepted at `since` or later,
        and before `until`; both need a time zone.
        """
        filter = present(
            since=_time("since", since),
            until=_time("until", until),
            status=status,
            parent=parent and _id(parent),
            paused=None if paused is None else json.dumps(paused),
            id_prefix=id_prefix,
            forked_from=forked_from and _id(forked_from),
            content=content,
            plan=plan,
            score=score,
            warnings=None if warnings is None else json.dumps(warnings),
            code_version=code_version,
            waiting_for=waiting_for,
        )
        runs: builtins.list[Run] = []
        cursor = _id(before) if before else None
        while True:
            body, headers = await self._search(_query(labels, limit=limit - len(runs), before=cursor, **filter))
            runs += map(Run.model_validate, json.loads(body))
            # With `paused` or `content`, a request reads a bounded number of runs, so a short page may not be the last.
            if len(runs) >= limit or not (cursor := headers.get("x-next")):
                return runs

    def items(
        self, run: RunRef, *, step: str | None = None, status: ItemStatus | None = None, error: str | None = None
    ) -> AsyncGenerator[models.Item, None]:
        """Yields the items of the run's maps, or of the map with the address `step`, in the order of their lists.

        `error` is the `error` of one of the groups in the run's `maps`.
        """
        return items.items(self._transport, _id(run), step, status, error)

    async def published(self, run: RunRef, name: str, default: object = None) -> Any:
        """Returns the latest value that the run has published under this name, as plain JSON, or else `default`."""
        return await published(self._transport, _id(run), name, default)

    def publications(self, run: RunRef, name: str, *, after: int = 0) -> AsyncGenerator[models.Publication, None]:
        """Yields each publication under this name once, from behind the `seq` in `after`, until the run ends."""
        return publications(self._transport, _id(run), name, after)

    async def cancel(self, run: RunRef) -> Run:
        """Cancels a run. Raises `ApiError` (409) if it has ended."""
        return Run.model_validate_json(await transaction_requests.cancel(self._transport, _id(run)))

    async def erase(self, run: RunRef) -> Run:
        """Erases an ended run for good, with its children, forks, deliveries and files. Needs the role `admin`.

        Returns the run that does it: `wait` for that. Raises `ApiError` (409) if the run has not ended.
        """
        return Run.model_validate(await self._json("POST", _path(run, "erase")))

    async def pause(self, run: RunRef) -> Run:
        """Pauses a run and its children: running calls end, and nothing starts."""
        return Run.model_validate(await self._json("POST", _path(run, "pause")))

    async def resume(self, run: RunRef) -> Run:
        """Resumes a paused run."""
        return Run.model_validate(await self._json("POST", _path(run, "resume")))

    async def undo(self, run: RunRef, *, refuse_unknown_outcomes: bool = False, anyway: bool = False) -> Run:
        """Runs the undos of an ended run that have failed or were kept back. The first option is that of `retry`.

        A call in doubt is looked up once more. If that finds nothing, its undo fails uncalled, unless `anyway` is set.
        """
        options = present(refuse_unknown_outcomes=refuse_unknown_outcomes or None, anyway=anyway or None)
        body = encode(options) if options else b""
        return Run.model_validate(await self._json("POST", _path(run, "undo"), body))

    async def retry(
        self,
        run: RunRef,
        *,
        assume: Mapping[str, Any] | None = None,
        repeat: Sequence[str] | None = None,
        budget: Mapping[str, float | str] | None = None,
        refuse_unknown_outcomes: bool = False,
        from_: str | Sequence[str] | None = None,
    ) -> Run:
        """Resumes a failed or cancelled run, and keeps its completed steps and items.

        The steps that `from_` names run again with all that follows from them, also in the failed items of a map.

        Name each step with an unknown outcome: in `assume` with its output, or in `repeat`. `budget`, such as
        `{"usd": 0.5}`, is added to that of the run.

        With `refuse_unknown_outcomes`, the same holds for each at-most-once call that has raised anything but
        `Permanent` or `NoEffect`. The `ApiError` (409) has the steps to name in `details["steps"]`.
        """
        options = present(assume=assume, repeat=repeat, budget=budget)
        body = encode(options | _retry_options(refuse_unknown_outcomes, from_))
        return Run.model_validate(await self._json("POST", _path(run, "retry"), body))

    async def try_now(self, run: RunRef, step: str) -> Run:
        """Starts the next attempt or look-up of a step now. Raises `ApiError` (409) unless it waits for one."""
        return Run.model_validate(await self._json("POST", _path(run, "steps", step, "try-now")))

    async def skip_timer(self, run: RunRef) -> Run:
        """Ends the run's next timer now. Raises `ApiError` (409) if it has none."""
        return Run.model_validate(await self._json("POST", _path(run, "skip-timer")))

    async def fork(
        self,
        run: RunRef,
        *,
        input: Mapping[str, Any] | BaseModel | None = None,
        plan: Plan | None = None,
        from_: str | Sequence[str] | None = None,
        labels: Mapping[str, str] | None = None,
        key: str | None = None,
        wait: Duration | None = None,
        refuse_unknown_outcomes: bool = False,
        repeat: Sequence[str] | None = None,
        priority: Priority | None = None,
        on_behalf_of: str | None = None,
        failed_items: bool = False,
    ) -> Run:
        """Starts a new run that keeps each step which `run` has completed with the same input.

        The steps in `from_` run again, with all behind them. With `failed_items`, so do the failed items of its maps,
        and a repeat of the call returns the first fork. `key` and `wait` are those of `submit`.

        With `refuse_unknown_outcomes` or `repeat`, raises `ApiError` (409) if the fork may make an at-most-once call
        again that has completed or whose outcome is unknown, and that `repeat` does not name. Its `details["steps"]`
        lists these, and `details["unknown_outcomes"]` all whose outcome is unknown. `from_` can name a completed call.
        """
        query = _wait_query(duration(wait)) if wait else ""
        guard = present(refuse_unknown_outcomes=refuse_unknown_outcomes or None, repeat=repeat or None)
        more = present(priority=priority, on_behalf_of=on_behalf_of, failed_items=failed_items or None)
        body = _edits(plan, from_, input=input, labels=labels, **guard, **more)
        key = key_for("forks a run", [_id(run), json.loads(body)], key)
        remarks = changed_values.of_input(input)
        fork, _ = await self._transport.request("POST", _path(run, "fork") + query, body, key=key, remarks=remarks)
        return Run.model_validate_json(fork)

    async def preview_fork(
        self,
        run: RunRef,
        *,
        input: Mapping[str, Any] | BaseModel | None = None,
        plan: Plan | None = None,
        from_: str | Sequence[str] | None = None,
        failed_items: bool = False,
    ) -> ForkPreview:
        """Returns the steps that `fork` would keep and call. Nothing runs."""
        body = _edits(plan, from_, input=input, **present(failed_items=failed_items or None))
        return ForkPreview.model_validate(await self._json("POST", _path(run, "fork") + "?preview", body))

    async def bulk(
        self,
        action: BulkAction,
        filter: Mapping[str, Any],
        *,
        expect: int,
        key: str | None = None,
        refuse_unknown_outcomes: bool = False,
        from_: str | Sequence[str] | None = None,
    ) -> Run:
        """Applies an action to all runs that match, such as `{"status": "failed", "labels": {"team": "red"}}`.

        Raises `ApiError` (409) unless `expect` runs match. Returns the run that does the work: `wait` for its result.
        `refuse_unknown_outcomes` and `from_` are those of `retry`. With `{"waiting_for": "outcome"}`, "repeat" and
        "fail" `settle`.
        """
        options = _retry_options(refuse_unknown_outcomes, from_)
        body = encode(present(action=action, filter=filter, expect=expect) | options)
        key = key_for("starts a bulk action", json.loads(body), key)
        return Run.model_validate(await self._json("POST", "/runs/bulk", body, key))

    async def preview_bulk(self, action: BulkAction, filter: Mapping[str, Any]) -> BulkPreview:
        """Counts the runs that `bulk` would change."""
        body = encode(present(action=action, filter=filter))
        return BulkPreview.model_validate(await self._json("POST", "/runs/bulk?preview", body))

    async def signal(self, run: RunRef, name: str, data: object = None, *, key: str | None = None) -> RunSummary:
        """Sends a signal, with `{}` unless `data` is given. Signals with the same `key` count once."""
        body = encode({} if data is None else data)
        key = key_for("sends a signal", [_id(run), name, data], key)
        target, remarks = signal_path(_id(run), name), changed_values.of_data(f'the signal "{name}"', data)
        summary, _ = await self._transport.request("POST", target, body, key=key or uuid.uuid4().hex, remarks=remarks)
        return RunSummary.model_validate_json(summary)

    async def approve(
        self,
        run: RunRef,
        step: str,
        *,
        comment: str | None = None,
        input: Mapping[str, Any] | BaseModel | None = None,
        since: datetime | str | None = None,
    ) -> RunSummary:
        """Approves the step with this address. `input` replaces the arguments of an agent's call.

        `since` is that of the wait, and the default if `run` is the step's `OpenWait`. With it, the call raises
        `ApiError` (409) if the step has asked a new question. Without it, a lost response is an error.
        """
        return await self._reply(run, step, "approve", present(comment=comment, input=input), since)

    async def reject(
        self, run: RunRef, step: str, *, comment: str | None = None, since: datetime | str | None = None
    ) -> RunSummary:
        """Rejects the step with this address, which fails it. `since` is that of `approve`."""
        return await self._reply(run, step, "reject", present(comment=comment), since)

    async def answer(self, run: RunRef, step: str, data: object, *, since: datetime | str | None = None) -> RunSummary:
        """Answers the question of the step with this address. `since` is that of `approve`."""
        return await self._reply(run, step, "answer", data, since)

    async def settle(
        self,
        run: RunRef,
        step: str,
        outcome: Settlement,
        *,
        output: object = NO_OUTPUT,
        attempt: int | None = None,
        comment: str | None = None,
        since: datetime | str | None = None,
    ) -> RunSummary:
        """Settles a call in doubt: "assume" that it has returned `output`, "repeat" it, or let it "fail".

        With `attempt` or `since`, it raises `ApiError` (409) if the call is in doubt anew. If `run` is the step's
        `OpenWait`, that supplies both.
        """
        if outcome not in get_args(Settlement):
            raise ValueError(f'invalid outcome {outcome!r}; use "assume", "repeat" or "fail"')
        if (outcome == "assume") == (output is NO_OUTPUT):
            raise TypeError('"assume" needs output=, which is None for a step without one; other outcomes take none')
        if isinstance(run, OpenWait) and run.step == step:
            if not run.outcome:
                raise ValueError(f"{step} is not in doubt, but waits for {run.kind}; use approve, answer or signal")
            attempt = run.outcome.attempt if attempt is None else attempt
        body = present(outcome=outcome, attempt=attempt, comment=comment)
        return await self._reply(run, step, "answer", body if output is NO_OUTPUT else body | {"output": output}, since)

    async def waits(
        self,
        *,
        kind: Literal["approval", "ask", "signal", "diverged", "outcome"] | None = None,
        labels: Mapping[str, str] | None = None,
        limit: int = 100,
        outcomes: bool = False,
        all_doubts: bool = False,
    ) -> builtins.list[OpenWait]:
        """Returns up to `limit` steps that wait for an approval, an answer or a signal, and held workflows.

        The calls that a person has to `settle` are listed only by their `kind`, or with `outcomes`. `all_doubts` lists
        every call in doubt: also those of ended runs, those without `reconcile`, and undos.
        """
        waits: builtins.list[OpenWait] = []
        before = None
        while len(waits) < limit:
            query = _query(
                labels,
                kind=kind,
                outcomes="true" if outcomes else None,
                all_doubts="true" if all_doubts else None,
                limit=min(limit - len(waits), 100),
                before=before,
            )
            body, headers = await self._transport.request("GET", "/waits" + query)
            waits += map(OpenWait.model_validate, json.loads(body))
            if not (before := headers.get("x-next")):
                break
        return waits

    async def follow_link(
        self,
        run: RunRef,
        *,
        ttl: Duration | None = None,
        answer: bool = False,
        steps: Sequence[str] | None = None,
        publications: Sequence[str] | None = None,
    ) -> FollowLink:
        """Returns a link by which a browser follows the run without a token, for `ttl` (15 minutes; at most 24 h).

        It shows the status, open questions, the result, and the text of `steps`: by default that of a plan's last
        step, or all text of a workflow. With `answer`, the browser can also answer questions, but no approvals.
        It also shows the values under the names in `publications`.
        """
        return await follow_link(self._transport, _id(run), ttl, answer, steps, publications)

    async def chat_pass(
        self,
        workflow: str,
        *,
        input: Mapping[str, Any] | BaseModel | None = None,
        labels: Mapping[str, str] | None = None,
        ttl: Duration | None = None,
        steps: Names | None = None,
        tools: Names | None = None,
        confirm: Names | None = None,
        regenerate: bool = False,
        on_behalf_of: str | None = None,
        unstreamed: bool = False,
        sources: bool = False,
        reasoning: bool = False,
    ) -> ChatPass:
        """Returns a pass by which a browser chats with a thread of this workflow, as `Workflow.chat_pass` does."""
        body = passes.request(
            workflow,
            input,
            labels,
            on_behalf_of,
            ttl,
            steps,
            tools,
            confirm,
            regenerate,
            unstreamed,
            sources,
            reasoning,
        )
        return await passes.send(self._transport, body)

    async def score(self, run: RunRef, name: str, value: float, *, comment: str | None = None) -> Score:
        """Keeps a number with a run, in place of an earlier one with this name. `True` is 1, and `False` is 0."""
        body = encode(present(value=float(value), comment=comment))
        data, _ = await self._transport.request("PUT", _path(run, "scores", name), body, repeat="always")
        return Score.model_validate_json(data)

    async def messages(self, run: RunRef, step: str) -> builtins.list[Message]:
        """Returns the conversation of an `agent` or `llm` step so far."""
        messages = await self._json("GET", _path(run, "steps", step, "messages"))
        return [Message.model_validate(message) for message in messages]

    async def result(self, run: RunRef) -> Any:
        """Returns the whole result of a completed run, however large."""
        return await self._json("GET", _path(run, "result"))

    async def output(self, run: RunRef, step: str) -> Any:
        """Returns the whole output of a step, however large."""
        return await self._json("GET", _path(run, "steps", step, "output"))

    async def input(self, run: RunRef, step: str) -> Any:
        """Returns the whole input of a step, however large."""
        return await self._json("GET", _path(run, "steps", step, "input"))

    async def upload(
        self, source: transfers.Source, *, name: str | None = None, type: str | None = None, tenant: str | None = None
    ) -> File:
        """Stores a file from a path, bytes or an open binary file, piece by piece. Its type follows from its name.

        On a server with tenants, only the runs of `tenant` can use the file.
        """
        return File(await transfers.upload(self._transport, None, source, name, type, tenant), self._place)

    def download(self, file: File | Mapping[str, Any]) -> AsyncGenerator[bytes, None]:
        """Yields the content of a file piece by piece. It also takes the `{"$file": ...}` of a result."""
        return transfers.download(self._transport, None, File(file).id)

    async def put_plan(self, name: str, plan: Plan | YamlPlan) -> Schedule | None:
        """Stores a plan, also one in YAML as a string or a `Path`. Returns its schedule, if it has one.

        First it declares those tools of this program that the plan names and the server does not know.
        """
        is_yaml = isinstance(plan, str | os.PathLike)
        body = read_yaml(plan) if isinstance(plan, str | os.PathLike) else encode(document(plan))
        await self._declare_own_tools(body)
        kind = YAML if is_yaml else "application/json"
        data, _ = await self._transport.request("PUT", path("plans", name), body, content_type=kind)
        schedule = json.loads(data).get("schedule")
        return Schedule.model_validate(schedule) if schedule else None

    async def run_plan(
        self,
        name: str,
        *,
        input: Mapping[str, Any] | BaseModel | None = None,
        labels: Mapping[str, str] | None = None,
        key: str | None = None,
        priority: Priority | None = None,
        delay: Duration | None = None,
        at: datetime | None = None,
        on_behalf_of: str | None = None,
    ) -> Run:
        """Runs a stored plan, now or later. Raises `ApiError` (409) if the `overlap` of its schedule refuses that."""
        members = present(
            input=input, labels=labels, priority=priority, on_behalf_of=on_behalf_of, **start_time(delay, at)
        )
        return await self._start(path("plans", name, "run"), members, key)

    def thread(self, name: str, key: str | int, *, tenant: str | None = None) -> ThreadHandle:
        """Returns the handle of a thread. Its `name` is that of its workflow, unless that has chosen another."""

        async def connect() -> Transport:
            return self._transport

        return ThreadHandle(connect, name, key, tenant, blocks=self._channel is not AsyncChannel)

    async def threads(
        self, name: str | None = None, *, tenant: str | None = None, limit: int = 100
    ) -> "builtins.list[models.ThreadSummary]":
        """Returns up to `limit` threads, without their states."""
        threads: builtins.list[Any] = []
        after = None
        while len(threads) < limit:
            query = _query(None, name=name, tenant=tenant, after=after, limit=min(limit - len(threads), 100))
            page = await self._json("GET", "/threads" + query)
            threads += page["threads"]
            if not (after := page.get("next")):
                break
        return [models.ThreadSummary.model_validate(thread) for thread in threads]

    async def schedules(self) -> builtins.list[Schedule]:
        """Returns all schedules, by name."""
        schedules: builtins.list[Schedule] = []
        before = None
        while True:
            body, headers = await self._transport.request("GET", "/schedules" + _query(None, limit=100, before=before))
            schedules += map(Schedule.model_validate, json.loads(body))
            if not (before := headers.get("x-next")):
                return schedules

    async def pause_schedule(self, name: str) -> Schedule:
        """Pauses the schedule of a stored plan. Its active runs continue."""
        return Schedule.model_validate(await self._json("POST", path("plans", name, "pause")))

    async def resume_schedule(self, name: str) -> Schedule:
        """Resumes a schedule with its next tick."""
        return Schedule.model_validate(await self._json("POST", path("plans", name, "resume")))

    async def _start(self, target: str, members: dict[str, Any], key: str | None) -> Run:
        key = key_for("starts a run", [target, members], key)
        seed = starter.seed(target.encode() + encode(members | {"at": None}), key) if starter.running_task() else None
        remarks = changed_values.of_input(members.get("input"))
        transport = self._transport

        async def send(labels: Mapping[str, str] | None) -> bytes:
            body = encode(members if labels is None else members | {"labels": labels})
            return (await transport.request("POST", target, body, key=key, seed=seed, remarks=remarks))[0]

        return Run.model_validate_json(await starter.start(transport, send, members.get("labels"), key, bool(key)))

    async def _search(self, query: str) -> tuple[bytes, dict[str, str]]:
        """Reads a page of runs, and spares the server the count of all matches. An older node refuses that option."""
        if self._can_skip_total:
            try:
                return await self._transport.request("GET", f"/runs{query}&total=false")
            except ApiError as error:
                if (error.status, error.details.get("parameter")) != (400, "total"):
                    raise
                self._can_skip_total = False
        return await self._transport.request("GET", f"/runs{query}")

    async def _declare_own_tools(self, plan: bytes) -> None:
        """This program may be older than the workers, so it replaces no declaration."""
        transport = self._transport
        for name, tool in declarations_for(plan.decode(errors="replace"), {node.url for node in self._nodes}).items():
            try:
                await transport.request("GET", path("tools", name))
            except ApiError as error:
                # If the token may not declare it, the plan's own error names the tool.
                with suppress(ApiError):
                    if error.status == 404:
                        await transport.request("PUT", path("tools", name), encode(tool), repeat="always")

    async def _reply(self, run: RunRef, step: str, verb: str, data: object, since: datetime | str | None) -> RunSummary:
        if since is None and isinstance(run, OpenWait) and run.step == step:
            since = run.since
        query = _query(None, since=since.isoformat() if isinstance(since, datetime) else since)
        # Without `since`, the repeat of a request that has arrived could answer the step's next question.
        repeat = "auto" if since is None else "always"
        remarks = changed_values.of_data(f"the answer to {step}", data)
        body, _ = await self._transport.request(
            "POST", _path(run, "steps", step, verb) + query, encode(data), repeat=repeat, remarks=remarks
        )
        return RunSummary.model_validate_json(body)

    async def _json(self, method: str, path: str, body: bytes = b"", key: str | None = None) -> Any:
        data, _ = await self._transport.request(method, path, body, key=key)
        return json.loads(data)


def _retry_options(refuses_unknown_outcomes: bool, steps: str | Sequence[str] | None) -> dict[str, object]:
    """A node of an earlier release refuses these members, so they are sent only when they matter."""
    names = [steps] if isinstance(steps, str) else [*(steps or ())]
    return present(refuse_unknown_outcomes=refuses_unknown_outcomes or None, **{"from": names or None})


def _edits(plan: Plan | None, from_: object, **others: object) -> bytes:
    if isinstance(plan, str | os.PathLike):
        raise TypeError("cannot fork with a plan in YAML; pass steps or a dictionary, or use `crane runs fork --plan`")
    return encode({"plan": document(plan), "from": from_, **others})


def _time(name: str, time: datetime | str | None) -> str | None:
    if isinstance(time, datetime) and time.utcoffset() is None:
        raise ValueError(f"invalid {name} {time!r}; use a datetime with a time zone")
    return time.isoformat() if isinstance(time, datetime) else time


def _id(run: RunRef) -> str:
    return str(run) if isinstance(run, str | uuid.UUID) else run.run_id


def _path(run: RunRef, *segments: str) -> str:
    return path("runs", _id(run), *segments)


def _query(labels: Mapping[str, str] | None, **parameters: object) -> str:
    pairs = [*present(**parameters).items(), *(("label", f"{name}={value}") for name, value in (labels or {}).items())]
    return "?" + urlencode(pairs) if pairs else ""


@functools.lru_cache(maxsize=64)
def _wait_query(wait: str) -> str:
    return _query(None, wait=wait)


def _is_payload(value: object) -> bool:
    return isinstance(value, dict) and value.keys() == {"$payload"}
