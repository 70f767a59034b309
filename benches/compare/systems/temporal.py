"""Temporal's development server with a SQLite file, and a worker. Steps are activities."""

import asyncio
import sys
import uuid
from datetime import timedelta
from functools import partial
from types import SimpleNamespace

from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

with workflow.unsafe.imports_passed_through():
    from .common import STEPS, spawn, version_of, when_ready

# By default the server reads its queue of tasks 20 times a second, which is most of what a chain measures.
TUNING = ["--dynamic-config-value", "history.transferProcessorMaxPollRPS=10000", "--sqlite-pragma", "journal_mode=WAL"]


@activity.defn
async def add(n: int) -> int:
    return n + 1


def step(n):
    return workflow.execute_activity(add, n, start_to_close_timeout=timedelta(seconds=60))


@workflow.defn
class Bench:
    @workflow.run
    async def run(self, shape: str) -> int:
        if shape == "fan":
            return sum(await asyncio.gather(*(step(0) for _ in range(STEPS))))
        n = 0
        for _ in range(STEPS):
            n = await step(n)
        return n


def connect():
    return when_ready(lambda: Client.connect("127.0.0.1:7233"))


def setup():
    return "**development server** on SQLite, and a worker"


def version():
    return f"Temporal {version_of('temporal', 4).rstrip(',')}"


async def start(stack, is_tuned=False):
    options = ["--headless", "--ip", "127.0.0.1", "--db-filename", "db", *TUNING * is_tuned]
    spawn(stack, "temporal", "server", "start-dev", *options)
    client = await connect()
    # The sandbox imports this module again for each run, which it cannot do with the main one.
    spawn(stack, sys.executable, "-c", f"import asyncio, {__name__} as bench; asyncio.run(bench.work({is_tuned}))")
    return lambda shape: client.execute_workflow(Bench.run, shape, id=uuid.uuid4().hex, task_queue="bench")


async def work(is_tuned):
    tuning = {"workflow_runner": UnsandboxedWorkflowRunner()} if is_tuned else {}
    await Worker(await connect(), task_queue="bench", workflows=[Bench], activities=[add], **tuning).run()


tuned = SimpleNamespace(setup=lambda: f"{setup()}; tuned", version=version, start=partial(start, is_tuned=True))
