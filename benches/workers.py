#!/usr/bin/env python3
"""The speed of one Python worker process with the SDK of this repository.

    cargo build --profile dist
    python3 benches/workers.py target/dist/crane [--dir DIR] [--rounds 5] [chain] [load] [cancel] [kill]

It needs pydantic. Node, worker and load share the cores, and every step is saved before the next one starts: DIR
must be on a real disk. One line of JSON a figure, with the median of its rounds. Nothing else should run meanwhile.
"""

import argparse
import asyncio
import json
import os
import re
import selectors
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path

from quick import scaled

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "sdks/python/src"))
import crane  # noqa: E402

STEPS = 10
worker = crane.Worker()


@worker.tool
async def enrich(customer: str, amount: float, items: list[str]) -> dict[str, object]:
    """Does almost nothing, but is not declared pure."""
    return {"customer": customer, "total": amount * len(items)}


@worker.tool
async def hold() -> None:
    """Prints when it starts and when it is cancelled. Processes share the monotonic clock."""
    print(time.monotonic(), flush=True)
    try:
        await asyncio.Event().wait()
    finally:
        print(time.monotonic(), flush=True)


@contextmanager
def worker_process():
    """Starts this file as a worker, and waits until it has declared its tools."""
    with subprocess.Popen([sys.executable, __file__, "--worker"], stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout.readline() == "ready\n", "the worker did not start"
            yield process
        finally:
            process.kill()


def chain_request():
    """The bytes of a request that starts a chain and waits for its end."""
    steps = [enrich.step(f"s{n}", customer="c-4711", amount=41.5, items=["tea", "milk"]) for n in range(STEPS)]
    for earlier, step in zip(steps, steps[1:], strict=False):
        step["depends_on"] = [earlier["id"]]
    body = json.dumps({"plan": {"steps": steps}}).encode()
    head = b"POST /api/v1/runs?wait=60s HTTP/1.1\r\nhost: 127.0.0.1\r\ncontent-type: application/json\r\n"
    return head + b"content-length: %d\r\n\r\n" % len(body) + body


def read_completed(connection):
    """Reads one response without parsing its JSON. The first status in it is the run's."""
    data = connection.recv(1 << 16)
    end = data.index(b"\r\n\r\n") + 4 + int(re.search(rb"content-length: (\d+)", data)[1])
    if len(data) < end:
        data += connection.recv(end - len(data), socket.MSG_WAITALL)
    status = re.search(rb'"status":"(\w+)"', data)
    assert status and status[1] == b"completed", data[:1000]


def generate(server, concurrency, seconds):
    """Keeps so many chains running. Returns the seconds of each one, and the seconds of all."""
    request, latencies, sent = chain_request(), [], {}
    with ExitStack() as stack, selectors.DefaultSelector() as selector:
        start = time.monotonic()
        for _ in range(concurrency):
            connection = stack.enter_context(socket.create_connection(("127.0.0.1", server.url.split(":")[-1])))
            selector.register(connection, selectors.EVENT_READ)
            sent[connection] = time.monotonic()
            connection.sendall(request)
        while sent:
            for key, _ in selector.select():
                read_completed(key.fileobj)
                now = time.monotonic()
                latencies.append(now - sent.pop(key.fileobj))
                if now < start + scaled(float(seconds)):
                    sent[key.fileobj] = now
                    key.fileobj.sendall(request)
        return latencies, time.monotonic() - start


def chain(server, _process):
    """chain of 10 alone, p50 in ms"""
    generate(server, 1, 0.5)
    return statistics.median(generate(server, 1, 2)[0]) * 1000


def load(server, _process):
    """steps a second, 64 chains at once"""
    generate(server, 64, 0.5)
    latencies, seconds = generate(server, 64, 3)
    return len(latencies) * STEPS / seconds


def start_holding(client, process):
    """Returns a run whose tool is running, and whose worker has had time to open its next question."""
    run = client.submit([hold.step("a")])
    process.stdout.readline()
    time.sleep(0.05)
    return run


def cancel(server, process):
    """cancel to the function, p50 in ms"""
    delays = []
    with server.client() as client:
        for _ in range(scaled(15)):
            run = start_holding(client, process)
            start = time.monotonic()
            client.cancel(run)
            delays.append(float(process.stdout.readline()) - start)
    return statistics.median(delays) * 1000


def kill(server, process):
    """kill -9 to the next attempt, in s"""
    with server.client() as client:
        start_holding(client, process)
    with worker_process() as successor:
        start = time.monotonic()
        process.kill()
        return float(successor.stdout.readline()) - start


def main():
    figures = {figure.__name__: figure for figure in (chain, load, cancel, kill)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("figures", nargs="*")
    parser.add_argument("--dir")
    parser.add_argument("--rounds", type=int, default=scaled(5))
    arguments = parser.parse_intermixed_args()
    os.environ["CRANE_BIN"] = os.path.abspath(arguments.program)
    tempfile.tempdir = arguments.dir
    for figure in [figures[name] for name in arguments.figures or figures]:
        rounds = []
        for _ in range(arguments.rounds):
            with crane.testing.server() as server, worker_process() as process:
                rounds.append(round(figure(server, process), 2))
        print(json.dumps({"figure": figure.__doc__, "median": statistics.median(rounds), "rounds": rounds}), flush=True)


if __name__ == "__main__":
    if sys.argv[1:] == ["--worker"]:
        asyncio.run(worker.serve(on_ready=lambda: print("ready", flush=True)))
    else:
        main()
