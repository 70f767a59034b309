#!/usr/bin/env python3
"""What a node adds to a model call, and what agents cost while they wait for slow models. Needs Linux.

    python3 benches/agents.py target/dist/crane

The provider in this file answers at once. It measures from the moment before it sends an answer until it has the next
request. That includes reading the answer, saving it with the next reservation, and building and sending the request.
"""

import argparse
import asyncio
import json
import os
import re
import resource
import statistics
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

from quick import scaled

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests"))
from kit import Call, Node, Reply, Usage
from kit.wires import chat_stream

TURNS = 20
AGENTS = scaled(1000)


class Provider:
    """Speaks the wire `openai`. A model with tools calls `echo` until the conversation has TURNS answers."""

    def __init__(self):
        self.gaps, self.answered_at = [], None
        self.waiting, self.released = 0, asyncio.Event()

    async def serve(self, reader, writer):
        try:
            while True:
                head = await reader.readuntil(b"\r\n\r\n")
                body = await reader.readexactly(int(re.search(rb"(?i)content-length: (\d+)", head)[1]))
                if self.answered_at:
                    self.gaps.append(time.perf_counter() - self.answered_at)
                answer = await self.answer(json.loads(body))
                self.answered_at = time.perf_counter()
                head = b"HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\ncontent-length: %d\r\n\r\n"
                writer.write(head % len(answer) + answer)
        except (asyncio.IncompleteReadError, ConnectionError):
            writer.close()

    async def answer(self, request):
        reply = Reply("done", usage=Usage(10, 10))
        if request["model"] == "slow":
            self.waiting += 1
            await self.released.wait()
        elif request.get("tools") and len(request["messages"]) < 2 * TURNS - 1:
            reply = Reply(calls=[Call("echo", id="1")], usage=reply.usage)
        return b"".join(chat_stream(reply))


async def submit(url, steps):
    body = json.dumps({"plan": {"budget": {"tokens": 1_000_000}, "steps": steps}}).encode()
    request = urllib.request.Request(url, body, {"content-type": "application/json"})
    return await asyncio.to_thread(lambda: json.load(urllib.request.urlopen(request, timeout=60)))


def step(tool, model, **more):
    return {"id": "a", "tool": tool, "input": {"model": model, "prompt": "word " * 800, **more}}


async def overhead(name, provider, runs, steps):
    provider.gaps = []
    for _ in range(scaled(100)):
        provider.answered_at = None
        run = await submit(f"{runs}?wait=30s", steps)
        assert run["status"] == "completed" and run["spent"]["model_calls"] == TURNS, run["error"]
    cuts = statistics.quantiles(provider.gaps, n=100)
    print(f"{name}: p50 {cuts[49] * 1e3:.2f} ms, p99 {cuts[98] * 1e3:.2f} ms")


def used(node):
    """Resident megabytes, and seconds of processor time."""
    fields = Path(f"/proc/{node.process.pid}/stat").read_text().rsplit(")", 1)[1].split()
    return int(fields[21]) * resource.getpagesize() / 1e6, (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


async def crowd(provider, runs, node):
    idle, before = used(node)
    for _ in range(AGENTS):
        await submit(runs, [step("agent", "slow", tools=["*"])])
    async with asyncio.timeout(30):
        while provider.waiting < AGENTS:
            await asyncio.sleep(0.05)
    _, started = used(node)
    await asyncio.sleep(scaled(10.0))
    memory, waited = used(node)
    print(f"{AGENTS} agents that wait: {memory:.0f} MB ({idle:.0f} MB before); processor: {started - before:.2f} s "
          f"to start them, then {(waited - started) * 10:.1f} % of a core")
    provider.released.set()


async def main(program, directory):
    provider = Provider()
    server = await asyncio.start_server(provider.serve, "127.0.0.1", 0, backlog=AGENTS)
    url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}/v1"
    models = (f'[models.{name}]\nwire = "openai"\nurl = "{url}"\nmodel = "{name}"\n' for name in ("fast", "slow"))
    node = Node(Path(directory), "".join(models), command=[program])
    try:
        runs = f"{node.ready().url}/api/v1/runs"
        chain = step("llm", "fast") | {"for_each": [0] * TURNS, "max_parallel": 1}
        await overhead("from one llm step to the next", provider, runs, [chain])
        await overhead("from one turn to the next, with a tool call", provider, runs, [step("agent", "fast", tools=["echo"])])
        await crowd(provider, runs, node)
    finally:
        await asyncio.to_thread(node.stop)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("--dir", default=".", help="where the data is kept; a disk, not memory")
    arguments = parser.parse_args()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with tempfile.TemporaryDirectory(dir=arguments.dir) as scratch:
        asyncio.run(main(arguments.program, scratch))
