"""The client's methods for a server with many customers: tenants, caps, subscriptions and hooks."""

import json
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Literal, TypeVar
from urllib.parse import urlencode

from pydantic import BaseModel

from .._engine.options import form_of
from .._http.endpoint import path
from .._http.transport import Repeat, Transport
from .._serialization.values import Duration, duration, encode, present
from ..models import Cap, HookResponse, RefusedHook, Run, Subscription, Tenant

EventName = Literal[
    "run.completed",
    "run.failed",
    "run.cancelled",
    "run.outcome_unknown",
    "wait.opened",
    "wait.closed",
    "outcome.asked",
    "outcome.settled",
]

_M = TypeVar("_M", bound=BaseModel)
_PAGE = 100

_Target = str | Callable[..., Any]


class Administration(ABC):
    """A part of `Client`. Changes need the role `admin`."""

    @property
    @abstractmethod
    def _transport(self) -> Transport: ...

    async def tenants(
        self, *, sort: Literal["name", "wait", "runs", "cost"] | None = None, limit: int | None = None
    ) -> list[Tenant]:
        """Returns up to `limit` (1,000) tenants with their load, oldest wait and today's cost, by default by name."""
        data, _ = await self._transport.request("GET", "/tenants" + _query(sort=sort, limit=limit))
        return [Tenant.model_validate(tenant) for tenant in json.loads(data)]

    async def tenant(self, name: str) -> Tenant:
        """Returns one tenant. One that the server has never seen has the weight 1 and no load."""
        return await self._read(Tenant, "GET", path("tenants", name))

    async def put_tenant(self, name: str, *, weight: int) -> Tenant:
        """Sets a tenant's share of the places that are short, from 1 (the default) to 1,000."""
        return await self._read(Tenant, "PUT", path("tenants", name), {"weight": weight}, "always")

    async def erase_tenant(self, name: str) -> Run:
        """Starts to cancel and erase all runs of a tenant, for good. Returns the run that does it: `wait` for that."""
        return await self._read(Run, "POST", path("tenants", name, "erase"))

    async def caps(self) -> list[Cap]:
        """Returns all caps, by name."""
        data, _ = await self._transport.request("GET", "/caps")
        return [Cap.model_validate(cap) for cap in json.loads(data)]

    async def cap(self, name: str) -> Cap:
        """Returns one cap. Raises `ApiError` (404) if there is none."""
        return await self._read(Cap, "GET", path("caps", name))

    async def put_cap(
        self,
        name: str,
        *,
        on: _Target | Sequence[_Target],
        per: Literal["cluster", "tenant"] | None = None,
        parallel: int | None = None,
        rate: str | None = None,
        burst: int | None = None,
        tokens: str | None = None,
        token_burst: int | None = None,
    ) -> Cap:
        """Creates or replaces a limit over all nodes, such as `on="model:smart", rate="500/1m"`.

        `on` has tools, steps and workflows, their names or patterns, `model:NAME`, `http:HOST`, or `runs`. Give at
        least one of `parallel`, `rate` and `tokens`.
        """
        limits = present(parallel=parallel, rate=rate, burst=burst, tokens=tokens, token_burst=token_burst)
        return await self._read(Cap, "PUT", path("caps", name), present(on=_targets(on), per=per, **limits), "always")

    async def delete_cap(self, name: str) -> None:
        """Removes a cap, so that the calls which wait for it start. Raises `ApiError` (404) if there is none."""
        await self._transport.request("DELETE", path("caps", name))

    async def subscriptions(self) -> list[Subscription]:
        """Returns all subscriptions by name, without their secrets."""
        return await self._pages(Subscription, "/subscriptions", None)

    async def subscription(self, name: str) -> Subscription:
        """Returns one subscription, without its secret. Raises `ApiError` (404) if there is none."""
        return await self._read(Subscription, "GET", path("subscriptions", name))

    async def put_subscription(
        self,
        name: str,
        *,
        events: EventName | Sequence[EventName],
        url: str | None = None,
        plan: str | None = None,
        labels: Mapping[str, str] | None = None,
        links: bool | None = None,
    ) -> Subscription:
        """Has the events of all runs with these `labels` sent to a `url`, or start a stored `plan`.

        A new subscription with a `url` has its `secret`, which the server never returns again. Storing a paused one
        resumes it. With `links`, the message about a wait has the link that answers it.
        """
        body = present(url=url, plan=plan, events=_several(events), labels=labels, links=links)
        return await self._read(Subscription, "PUT", path("subscriptions", name), body)

    async def rotate_subscription(self, name: str) -> Subscription:
        """Returns the subscription with a new `secret`. The old one also signs for another 24 hours."""
        return await self._read(Subscription, "POST", path("subscriptions", name, "rotate"))

    async def test_subscription(self, name: str, *, wait: Duration = "20s") -> Run:
        """Sends a sample message once. Returns the delivery when it has ended, or when `wait` is over."""
        return await self._read(Run, "POST", path("subscriptions", name, "test") + _query(wait=duration(wait)))

    async def delete_subscription(self, name: str) -> None:
        """Removes a subscription. Raises `ApiError` (404) if there is none."""
        await self._transport.request("DELETE", path("subscriptions", name))

    async def try_hook(self, name: str, body: object, *, headers: Mapping[str, str] | None = None) -> HookResponse:
        """Has the server sign a sample and pass it to the hook of a stored plan or a workflow. That starts a real run.

        A `body` that is not a string is sent as JSON.
        """
        sample = present(body=body if isinstance(body, str) else encode(body).decode(), headers=headers)
        return await self._read(HookResponse, "POST", path("plans", name, "try-hook"), sample)

    async def refused_hooks(self, *, hook: str | None = None, limit: int = 100) -> list[RefusedHook]:
        """Returns the latest requests that all hooks, or one `hook`, have refused. Strangers choose their text."""
        return await self._pages(RefusedHook, "/refused-hooks", limit, hook=hook)

    async def _read(self, model: type[_M], method: str, target: str, body: Any = None, repeat: Repeat = "auto") -> _M:
        data, _ = await self._transport.request(method, target, b"" if body is None else encode(body), repeat=repeat)
        return model.model_validate_json(data)

    async def _pages(self, model: type[_M], target: str, most: int | None, **filter: object) -> list[_M]:
        items: list[_M] = []
        before = None
        while most is None or len(items) < most:
            limit = _PAGE if most is None else min(most - len(items), _PAGE)
            data, headers = await self._transport.request("GET", target + _query(limit=limit, before=before, **filter))
            items += map(model.model_validate, json.loads(data))
            if not (before := headers.get("x-next")):
                break
        return items


def _targets(on: Any) -> list[str]:
    names: list[str] = []
    for one in [on] if isinstance(on, str) or not hasattr(on, "__iter__") else on:
        form = form_of(one)
        if not form and not isinstance(one, str):
            raise TypeError(f'invalid target {one!r} of a cap; use a tool, a step, a workflow, or a name as in "crm_*"')
        names.append(form.target if form else one)
    return names


def _several(names: str | Sequence[str]) -> list[str]:
    return [names] if isinstance(names, str) else list(names)


def _query(**parameters: object) -> str:
    given = present(**parameters)
    return "?" + urlencode(given) if given else ""
