#!/usr/bin/env python3
"""What large values cost a workflow: as results and arguments of steps, in `run()`, and in a long conversation.

    cargo build --profile dist
    python3 benches/values.py target/dist/crane

Times are processor time. It needs pydantic and Linux. One line of JSON a figure. Nothing else should run meanwhile.
"""

import argparse
import http.client
import json
import math
import os
import sys
import threading
import time
import uuid
from pathlib import Path
from statistics import median
from typing import Any
from urllib.parse import urlsplit

from quick import scaled  # pyright: ignore[reportUnknownVariableType]

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "sdks/python/src"))
sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests"))
import crane
from crane._http.response import Response
from kit import Call, Model, Reply, Usage

SHARE = float(scaled(1.0))  # pyright: ignore[reportUnknownArgumentType]
STEPS, TURNS = 10, max(10, math.ceil(200 * SHARE))
ROWS = [
    {"id": n, "title": f"Result number {n}", "score": n / 7, "tags": ["a", "b"], "ok": True}
    for n in range(math.ceil(1_000_000 * SHARE) // 92)
]
CONFIG = """
[models.fake]
wire = "openai"
model = "fake"
url = "http://127.0.0.1:{port}/v1"
key = "secret://KEY"
[secrets.KEY]
env = "FAKE_KEY"
"""
worker = crane.Worker()
node_clocks: list[int] = []


def node_ms() -> float:
    return 1000 * time.clock_gettime(node_clocks[0])


def show(**figures: object) -> None:
    print(json.dumps(figures), flush=True)


@crane.step
async def produce(n: int):
    return {"unique": uuid.uuid4().hex, "data": ROWS}


@crane.step
async def consume(data: dict[str, Any]) -> int:
    return 1


@worker.workflow
async def steps(way: str) -> int:
    for n in range(STEPS):
        await (produce(n) if way == "result" else consume({"unique": uuid.uuid4().hex, "data": ROWS}))
    return 1


def measure_steps(way: str) -> None:
    times: list[tuple[float, float]] = []
    for _ in range(3):
        own, node = time.process_time(), node_ms()
        steps.run(way)
        times.append((1000 * (time.process_time() - own) / STEPS, (node_ms() - node) / STEPS))
    own, node = sorted(times, key=sum)[1]
    show(step_with_rows_as=way, worker_ms=round(own, 1), node_ms=round(node, 1), total_ms=round(own + node, 1))


def measure_download() -> None:
    """The worker has a thread of its own, so what this one takes from responses is what `run` receives."""
    take, sizes = Response.take, list[int]()

    def counted(response: Response) -> bytes:
        data = take(response)
        sizes.extend([len(data)] if threading.current_thread() is threading.main_thread() else [])
        return data

    Response.take = counted  # pyright: ignore[reportAttributeAccessIssue]
    steps.run("result")
    Response.take = take
    show(bytes_that_run_receives=sum(sizes))


@crane.step
def lookup(n: int) -> str:
    return (f'Line {n} of a file that the agent has read, with a "quote" and 42 numbers.\n' * 100)[:5000]


@worker.workflow
def talker() -> list[float]:
    """Returns the node's time in each turn."""
    url = urlsplit(crane.model_url("openai"))
    connection = http.client.HTTPConnection(url.netloc)
    messages: list[Any] = [{"role": "system", "content": "You are a careful agent. " * 320}]
    messages.append({"role": "user", "content": "Go."})
    times: list[float] = []
    for turn in range(TURNS):
        before, body = node_ms(), json.dumps({"model": "fake", "messages": messages}, separators=(",", ":")).encode()
        connection.request("POST", f"{url.path}/chat/completions", body, {"content-type": "application/json"})
        message = json.load(connection.getresponse())["choices"][0]["message"]
        messages += [message, {"role": "tool", "tool_call_id": message["tool_calls"][0]["id"], "content": lookup(turn)}]
        times.append(node_ms() - before)
    connection.close()
    return times


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    os.environ["CRANE_BIN"] = os.path.abspath(parser.parse_args().program)
    os.environ["FAKE_KEY"] = "sk-fake-0123456789abcdefghijklmnopqrstuvwxyz"
    provider = Model(lambda _: Reply(calls=[Call("lookup", {"n": 1})], usage=Usage(10, 1)), for_load=True)
    with crane.testing.server(worker, config=CONFIG.format(port=provider.server_port)) as server:
        process = server._process  # pyright: ignore[reportPrivateUsage]
        assert process
        # Linux derives the clock of a process from its id.
        node_clocks.append((~process.pid << 3) | 2)
        measure_steps("result")
        measure_steps("argument")
        measure_download()
        times = talker.run()
        for turn in (max(5, TURNS // 20), TURNS // 2, TURNS):
            show(turn=turn, node_ms=round(median(times[turn - 5 : turn]), 1))


if __name__ == "__main__":
    main()
