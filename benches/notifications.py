#!/usr/bin/env python3
"""How soon a receiver hears of an event, also beside a receiver that hangs, and what subscriptions cost runs.

    python3 benches/notifications.py target/dist/crane

The delay is the time from the event's timestamp, which precedes all syncs, until the receiver has the request.
"""

import argparse
import asyncio
import json
import re
import statistics
import sys
import time
import urllib.request
from datetime import datetime
from pathlib import Path
from typing import Any

from quick import scaled  # pyright: ignore[reportUnknownVariableType]

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests"))
from kit import Node

PLAN: dict[str, Any] = {"steps": [{"id": "a", "tool": "echo", "input": {}}]}
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Receiver:
    """Responds at once, except below /hangs."""

    def __init__(self) -> None:
        self.delays: asyncio.Queue[float] = asyncio.Queue()

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while True:
                head = await reader.readuntil(b"\r\n\r\n")
                length = re.findall(rb"(?i)content-length: (\d+)", head)[0]
                message = json.loads(await reader.readexactly(int(length)))
                if b"/hangs" not in head:
                    at = datetime.fromisoformat(message["timestamp"])
                    self.delays.put_nowait(time.time() - at.timestamp())
                    writer.write(b"HTTP/1.1 204 No Content\r\n\r\n")
        except (asyncio.IncompleteReadError, asyncio.CancelledError, ConnectionError):
            writer.close()


async def call(method: str, url: str, body: object = None) -> Any:
    request = urllib.request.Request(url, json.dumps(body).encode(), {"content-type": "application/json"})
    request.method = method
    return await asyncio.to_thread(lambda: json.load(HTTP.open(request, timeout=60)))


async def execute(api: str, kind: str) -> float:
    """Returns the seconds until a run has ended."""
    start = time.perf_counter()
    run = await call("POST", f"{api}/runs?wait=30s", {"plan": PLAN, "labels": {"kind": kind}})
    assert run["status"] == "completed", run
    return time.perf_counter() - start


def report(name: str, seconds: list[float]) -> None:
    cuts = statistics.quantiles(seconds, n=100, method="inclusive")
    print(f"{name}: p50 {cuts[49] * 1e3:.1f} ms, p99 {cuts[98] * 1e3:.1f} ms")


async def measure(api: str) -> None:
    receiver, count = Receiver(), max(20, scaled(1000))
    server = await asyncio.start_server(receiver.serve, "127.0.0.1", 0, backlog=1024)
    url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"

    async def notified(name: str) -> None:
        pairs = [(await execute(api, "alive"), await receiver.delays.get()) for _ in range(count)]
        report(f"a reported run{name}", [took for took, _ in pairs])
        report(f"first attempt{name}", [delay for _, delay in pairs])

    report("a run without subscriptions", [await execute(api, "other") for _ in range(count)])
    for kind in ("alive", "hangs"):
        subscription = {"url": f"{url}/{kind}", "events": ["run.completed"], "labels": {"kind": kind}}
        await call("PUT", f"{api}/subscriptions/{kind}", subscription)
    report("a run that no subscription covers", [await execute(api, "other") for _ in range(count)])
    await notified("")
    backlog = max(300, scaled(5000))
    await asyncio.gather(*(execute(api, "hangs") for _ in range(backlog)))
    await notified(f" beside {backlog} deliveries to a receiver that hangs")
    server.close()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path)
    settings = 'tools.http.allow = ["127.0.0.1"]\nlog.filter = "error"'
    with Node(settings=settings, command=[parser.parse_args().program.resolve()]) as node:
        asyncio.run(measure(f"{node.url}/api/v1"))


if __name__ == "__main__":
    main()
