"""Temporal's development server with a SQLite file, and a worker. Steps are activities."""

import asyncio
import sys
import uuid
from datetime import timedelta

from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from .common import STEPS, spawn, version_of, when_ready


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


async def start(stack):
    # By default the server reads its queue of tasks 20 times a second, which would be all that a chain measures.
    faster = ["--dynamic-config-value", "history.transferProcessorMaxPollRPS=10000"]
    faster += ["--sqlite-pragma", "journal_mode=WAL"]
    spawn(stack, "temporal", "server", "start-dev", "--headless", "--ip", "127.0.0.1", "--db-filename", "db", *faster)
    client = await connect()
    spawn(stack, sys.executable, "-m", __name__)
    return lambda shape: client.execute_workflow(Bench.run, shape, id=uuid.uuid4().hex, task_queue="bench")


async def work():
    # The sandbox would import this module again for each run.
    runner = UnsandboxedWorkflowRunner()
    await Worker(await connect(), task_queue="bench", workflows=[Bench], activities=[add], workflow_runner=runner).run()


if __name__ == "__main__":
    asyncio.run(work())
