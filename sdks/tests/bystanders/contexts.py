"""Requests with a tenant each use the SDK. Prints which tenants the workers have seen. Its twin is contexts.mjs."""

import asyncio
import contextvars
import gc
import json
import weakref
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import crane

NAMES = ["acme", "globex", "initech"]


@dataclass
class Tenant:
    name: str


tenant = contextvars.ContextVar[Tenant | None]("tenant", default=None)
requests: list[weakref.ref[Tenant]] = []
seen = defaultdict[str, set[str]](set)
results: dict[str, object] = {}
phase = "run"


def within(name: str, work: Callable[..., Any], *args: object) -> Any:
    def call():
        tenant.set(value := Tenant(name))
        requests.append(weakref.ref(value))
        return work(*args)

    return contextvars.Context().run(call)


def note(place: str) -> None:
    if value := tenant.get():
        seen[phase].add(f"{place} saw {value.name}")


@crane.step
def whose():
    return (value := tenant.get()) and value.name


@crane.step(retry=2)
async def flaky():
    note("step")
    tenant.set(Tenant("attempt"))
    if crane.current().attempt == 1:
        raise crane.Transient("again", retry_after="1ms")


@crane.tool
async def mark():
    note("tool")
    tenant.set(Tenant("tool"))


@crane.workflow(quiet=["unrecorded_change"])
async def report(name: str):
    note("workflow")
    await flaky()
    tenant.set(Tenant(f"own {name}"))
    own = await asyncio.to_thread(whose)
    await mark()
    return own


@crane.step
def starter():
    return within("step", report.run, "inner")


@crane.workflow
def outer():
    note("workflow")
    return starter()


async def forward(name: str):
    return await report(name)


async def serve_all(name: str, workflow: crane.Workflow[..., Any] = report) -> None:
    global phase
    phase = name
    results[name] = await asyncio.gather(*(within(one, asyncio.create_task, workflow.run_async(one)) for one in NAMES))


async def main():
    global phase
    await serve_all("run")
    # This starts the loop that serves later calls of `run` and `running`.
    within("first", report.run, "first")

    service = within("starter", crane.running)
    await serve_all("running")
    await serve_all("late", within("definer", crane.workflow(name="late"), forward))
    phase = "nested"
    results["nested"] = [await outer.run_async()]
    gc.collect()
    kept = [value.name for one in requests if (value := one())]
    service.stop()

    block = crane.testing.server(replay=True)
    within("test", block.__enter__)
    await serve_all("replay")
    block.__exit__(None, None, None)

    tenant.set(Tenant("program"))
    async with crane.running():
        await serve_all("serve")
    print(json.dumps({"seen": {phase: sorted(all) for phase, all in seen.items()}, "results": results, "kept": kept}))


asyncio.run(main())
