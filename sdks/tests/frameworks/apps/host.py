"""Imports each agent once, and forks a worker for each request, so that a kill costs no further import.

It reads one request a line, and answers each with a line of JSON. A flow is `APP.FUNCTION`.

    {"alone": FLOW, "ticket": ...}     runs a function without Crane, which also loads what it imports late
    {"serve": [FLOW, ...], ...}        forks a worker with these settings, and answers with its process id
    {"reap": PID}                      waits for a worker that was killed

With the settings of a worker as its argument, it only is that worker, as host.mjs is. If they name a pipe in
`variables`, it answers when it has done its imports, and then takes its environment from there.
"""

import asyncio
import gc
import importlib
import inspect
import json
import logging
import os
import sys
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import shop
from pydantic_core import to_jsonable_python

import crane


def load(flow: str) -> Callable[..., Any]:
    """Returns the function with a point at its start and one at its end."""
    app, name = flow.split(".")
    function = getattr(importlib.import_module(app), name)

    def blocking(ticket: str) -> Any:
        shop.reach(ticket, "start")
        result = to_jsonable_python(function(ticket))
        shop.reach(ticket, "end")
        return result

    async def awaiting(ticket: str) -> Any:
        await asyncio.to_thread(shop.reach, ticket, "start")
        result = to_jsonable_python(await function(ticket))
        await asyncio.to_thread(shop.reach, ticket, "end")
        return result

    return awaiting if inspect.iscoroutinefunction(function) else blocking


def alone(flow: str, ticket: str) -> object:
    shop.settings = {"is_alone": True}
    result = load(flow)(ticket)
    return asyncio.run(result) if inspect.iscoroutine(result) else result


async def serve(functions: dict[str, Callable[..., Any]], settings: dict[str, Any]) -> None:
    shop.settings = settings
    logging.basicConfig(format="%(levelname)s %(name)s: %(message)s", force=True)
    seconds, nanoseconds, ahead = time.time, time.time_ns, settings["days"] * 86400
    time.time = lambda: seconds() + ahead
    time.time_ns = lambda: nanoseconds() + ahead * 10**9
    # Each agent that has stopped at a point occupies a thread.
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(512))

    if settings.get("instrument", True):
        crane.instrument()
    slots, version = settings.get("slots", 1000), settings.get("version")
    worker = crane.Worker(settings["url"], name=settings["name"], workflow_slots=slots, version=version)
    for flow, function in functions.items():
        worker.workflow(function, name=flow.replace(".", "-"), lease=300, **settings.get("options", {}))
    await worker.serve(on_ready=Path(settings["name"]).touch)


def load_described(settings: dict[str, Any]) -> dict[str, Callable[..., Any]]:
    """Edits the description of the refund, and builds the agents again, which have read it at their import."""
    for function in (shop.refund, inspect.unwrap(shop.refund)):
        function.__doc__ = str(function.__doc__).replace("back.", f"back.{settings['describe']}")
    for flow in settings["serve"]:
        importlib.reload(sys.modules[flow.partition(".")[0]])
    return {flow: load(flow) for flow in settings["serve"]}


def fork(settings: dict[str, Any]) -> int:
    functions = {flow: load(flow) for flow in settings["serve"]}
    # The collector would make each fork copy all that the frameworks have built.
    gc.freeze()
    if pid := os.fork():
        return pid
    try:
        os.setsid()
        if "describe" in settings:
            functions = load_described(settings)
        asyncio.run(serve(functions, settings))
    finally:
        traceback.print_exc()
        os._exit(1)


# Importing a framework makes millions of objects and hardly any garbage.
gc.set_threshold(100_000)
answers = os.fdopen(os.dup(1), "w")
os.dup2(2, 1)
if sys.argv[1:]:
    own = json.loads(sys.argv[1])
    loaded = {flow: load(flow) for flow in own["serve"]}
    if "variables" in own:
        print("true", file=answers, flush=True)
        os.environ.update(one.split("=", 1) for one in Path(own["variables"]).read_text().split("\0") if one)
    asyncio.run(serve(loaded, own))
    sys.exit()

for line in sys.stdin:
    request = json.loads(line)
    if "alone" in request:
        answer = alone(request["alone"], request["ticket"])
    else:
        answer = fork(request) if "serve" in request else os.waitpid(request["reap"], 0)
    print(json.dumps(answer), file=answers, flush=True)
