#!/usr/bin/env python3
"""What threads cost, with the Python SDK of this repository and a node's own store.

    cargo build --profile dist
    python3 benches/threads.py target/dist/crane [--threads N] [--dir DIR] [age] [syncs] [processor] [idle] [space]

It needs pydantic and Linux. One line of JSON a figure. Nothing else should run meanwhile. For the rate of 100 threads
against that of 100 virtual objects of Restate:

    benches/compare/run target/dist/crane --first crane.threads --against restate.objects --clients 100
"""

import argparse
import asyncio
import json
import math
import os
import sys
import tempfile
import time
from collections.abc import Generator, Iterable, Iterator
from contextlib import contextmanager
from itertools import repeat
from pathlib import Path
from random import Random
from statistics import median
from typing import Any

from quick import scaled  # pyright: ignore[reportUnknownVariableType]

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "sdks/python/src"))
sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests"))
import crane
from kit import Node, Process, eventually

SHARE = float(scaled(1.0))  # pyright: ignore[reportUnknownArgumentType]
KEY = {"key": "${input.key}"}
KINDS = ("no_key", "concurrency_key", "thread")
SHORT_RETENTION = 'store.retention_age = "1s"'
Request = tuple[str, str, object]
worker = crane.Worker()


@crane.step
async def add(n: int) -> int:
    return n + 1


async def one_step(key: str) -> int:
    return await add(0)


worker.workflow(name="no_key")(one_step)
worker.workflow(name="concurrency_key", concurrency=KEY)(one_step)


@worker.workflow(thread={"key": KEY["key"]})
async def thread(ctx: crane.Flow, key: str) -> int:
    """Its state has 1 KB."""
    turns = await add(ctx.state({"turns": 0})["turns"])
    ctx.set_state({"turns": turns, "text": prose(turns, 1000)})
    return turns


@worker.workflow(thread={"key": KEY["key"]})
async def chat(ctx: crane.Flow, key: str, text: str) -> str:
    """Its state is the whole conversation."""
    messages = ctx.state([])
    reply = prose(-1 - len(messages), len(text))
    ctx.set_state([*messages, {"role": "user", "content": text}, {"role": "assistant", "content": reply}])
    return reply


def prose(seed: int, size: int) -> str:
    """A text that compresses to no less than half."""
    return Random(str(seed)).randbytes(size // 2).hex()


def submission(workflow: str, key: str, **input: object) -> Request:
    return "POST", "/runs?wait=60s&view=summary", {"workflow": workflow, "input": {"key": key, **input}}


def show(**figures: object) -> None:
    print(json.dumps(figures), flush=True)


SYNCS = "crane_journal_batch_records_count"


class Subject(Node):
    """The node that is measured."""

    def load(self, *clients: Iterable[Request]) -> list[float]:
        """Each client has a connection, and waits for the end of each run. Returns the milliseconds of all requests."""
        address, times = self.url.removeprefix("http://"), list[float]()

        async def client(requests: Iterable[Request]) -> None:
            reader, writer = await asyncio.open_connection(*address.split(":"))
            for method, path, document in requests:
                body, began = json.dumps(document), time.perf_counter()
                head = f"{method} /api/v1{path} HTTP/1.1\r\nhost: {address}\r\ncontent-type: application/json\r\n"
                writer.write(f"{head}content-length: {len(body)}\r\n\r\n{body}".encode())
                head = (await reader.readuntil(b"\r\n\r\n")).decode()
                text = await reader.readexactly(int(head.partition("content-length:")[2].split()[0]))
                if json.loads(text).get("status") != "completed":
                    raise RuntimeError(f"{path}: {text!r}")
                times.append(1000 * (time.perf_counter() - began))
            writer.close()

        async def together() -> None:
            await asyncio.gather(*map(client, clients))

        asyncio.run(together())
        return times

    def megabytes(self) -> float:
        """Its memory, without the pages of files."""
        return round(self.memory("RssAnon") / 1_024_000, 1)

    def time_a_start(self) -> float:
        """Stops it in order, and returns the seconds of the next start."""
        self.stop()
        began = time.perf_counter()
        self.start().ready(pause=0.002)
        return time.perf_counter() - began

    def forget_runs(self) -> None:
        """Waits until retention has removed all runs."""
        (self.folder / "crane.toml").write_text(SHORT_RETENTION)
        self.time_a_start()
        eventually(lambda: self.api("GET", "/runs?limit=1") == [], patience=300)

    def stored(self) -> dict[str, int]:
        """The bytes in each part of the data directory after a stop, without the journal, whose space is reused."""
        self.time_a_start()
        parts = (part for part in (self.folder / "crane-data").iterdir() if part.is_dir() and part.name != "journal")
        return {part.name: sum(path.stat().st_size for path in part.rglob("*") if path.is_file()) for part in parts}


@contextmanager
def started() -> Generator[Subject]:
    """A node, and this file as its worker."""
    with (
        Subject() as node,
        Process(node.folder, sys.executable, __file__, "--worker", variables={"CRANE_SERVER": node.url}),
    ):
        eventually(lambda: node.api("GET", "/workers"), lambda: node.log)
        yield node


def age(node: Subject, _: Any) -> None:
    """An old thread takes turns with young ones, so that both meet the same node."""
    turns, samples = math.ceil(10_000 * SHARE), math.ceil(200 * SHARE)
    young = [f"young{number}" for number in range(samples)]
    node.load(repeat(submission("thread", "old"), turns - 1))
    node.load(submission("thread", key) for key in young * 9)
    times = node.load(submission("thread", key) for own in young for key in (own, "old"))
    early, late = median(times[::2]), median(times[1::2])
    show(figure="age", turn=turns, ms=round(late, 2), turn_10_ms=round(early, 2), ratio=round(late / early, 2))


def syncs(node: Subject, _: Any) -> None:
    """Of a run of one step that is alone, with those that come after its response."""

    def count(kind: str) -> tuple[float, float]:
        before = node.metric(SYNCS)
        (took,) = node.load([submission(kind, "alone")])
        time.sleep(0.05)
        return node.metric(SYNCS) - before, took

    for kind in KINDS:
        counts, times = zip(*(count(kind) for _ in range(2 + math.ceil(100 * SHARE))), strict=True)
        show(figure="syncs", kind=kind, syncs=median(counts), ms=round(median(times), 2))


def processor(node: Subject, _: Any) -> None:
    """The node's time for a run of one step, with 100 clients that each have a key. The kinds take turns."""
    each = math.ceil(50 * SHARE)

    def cost(kind: str) -> tuple[float, float]:
        before, began = node.processor_seconds(), time.perf_counter()
        runs = len(node.load(*(repeat(submission(kind, str(key)), each) for key in range(100))))
        rate = runs / (time.perf_counter() - began)
        time.sleep(0.2)
        return 1000 * (node.processor_seconds() - before) / runs, rate

    # The first round warms up.
    rounds = [{kind: cost(kind) for kind in KINDS} for _ in range(1 + math.ceil(5 * SHARE))][1:]
    for kind in KINDS:
        took, rate = (median(one[kind][place] for one in rounds) for place in range(2))
        ratio = median(one[kind][0] / one["no_key"][0] for one in rounds)
        show(figure="processor", kind=kind, node_ms=round(took, 3), ratio=round(ratio, 2), runs_a_second=round(rate))


def idle(node: Subject, arguments: Any) -> None:
    """Each thread has one turn and a state of 100 bytes, and retention has removed the runs."""

    def writes(keys: Iterable[int]) -> Iterator[Request]:
        return (("PUT", f"/threads/thread/state?key={key}&wait=60s", {"state": prose(key, 100)}) for key in keys)

    made = 0
    for count in (0, arguments.threads // 10, arguments.threads):
        node.load(*repeat(writes(range(made, count)), 64))
        made = count
        node.forget_runs()
        start = median(node.time_a_start() for _ in range(3))
        at_start = node.megabytes()
        for key in Random(1).sample(range(count), min(count, math.ceil(10_000 * SHARE))):
            assert node.api("GET", f"/threads/thread?key={key}")["state"] == prose(key, 100)
        figures = {"start_s": round(start, 3), "mb": at_start, "mb_after_reads": node.megabytes()}
        show(figure="idle", threads=count, **figures, stored_mb=round(sum(node.stored().values()) / 1e6, 1))


def space(node: Subject, _: Any) -> None:
    """What a chat adds to the data directory. A message and its reply have 1 KB together."""
    turns, empty = math.ceil(500 * SHARE), node.stored()

    def added(when: str) -> None:
        parts = {name: size - empty.get(name, 0) for name, size in node.stored().items()}
        show(
            figure="space", turns=turns, when=when, times_the_text=round(sum(parts.values()) / turns / 1000, 1), **parts
        )

    node.load(submission("chat", "one", text=prose(number, 500)) for number in range(turns))
    added("before retention")
    node.forget_runs()
    added("after retention")
    assert len(node.api("GET", "/threads/chat?key=one")["state"]) == 2 * turns


def main() -> None:
    figures = {figure.__name__: figure for figure in (age, syncs, processor, idle, space)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("figures", nargs="*", metavar="|".join(figures))
    parser.add_argument("--threads", type=int, default=math.ceil(1_000_000 * SHARE**2), help="idle ones (a million)")
    parser.add_argument("--dir", default="/var/tmp", help="on the disk to measure (/var/tmp)")
    arguments = parser.parse_intermixed_args()
    os.environ["CRANE_BIN"] = os.path.abspath(arguments.program)
    tempfile.tempdir = arguments.dir
    for name in arguments.figures or figures:
        if name not in figures:
            parser.error(f"unknown figure {name!r}")
        with started() as node:
            figures[name](node, arguments)


if __name__ == "__main__":
    if sys.argv[1:] == ["--worker"]:
        worker.run()
    else:
        main()
