#!/usr/bin/env python3
"""How many round trips to PostgreSQL a run waits for, one after the other.

    cargo build --profile dist
    python3 benches/round_trips.py target/dist/crane [--delay SECONDS] [--rounds N] [--timeline] [UNIT ...]

A relay delays the database. Each round times a run with and without the delay, and divides the difference by the delay.
A further step, tool or child is a quarter of what five take longer than one. `key_rate` is the runs a second that one
concurrency key passes while 20 wait, with a round trip of 20 ms. All figures are medians of the rounds.

It needs pydantic and PostgreSQL's programs. One line of JSON a figure. Nothing else should run meanwhile.
"""

import argparse
import json
import math
import os
import re
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import median

from quick import scaled  # pyright: ignore[reportUnknownVariableType]

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "sdks/python/src"))
sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests"))
import crane
from kit import Postgres, Process, eventually, members, wait_for_owners
from kit.distance import Distance
from kit.node import Node

SHARE = float(scaled(1.0))  # pyright: ignore[reportUnknownArgumentType]
WHOLE = ("run", "turn", "key")
FURTHER = ("step", "at_most_once_step", "at_most_once_tool", "child")
worker = crane.Worker()


@crane.step
async def add(n: int) -> int:
    return n + 1


@crane.step(idempotent=False)
async def add_once(n: int) -> int:
    return n + 1


@worker.tool(idempotent=False)
async def pay(n: int) -> int:
    return n + 1


async def steps(count: int) -> list[int]:
    return [await add(n) for n in range(count)]


run = worker.workflow(name="run")(steps)
worker.workflow(name="step")(steps)
worker.workflow(name="key", concurrency={"key": "${input.count}"})(steps)


@worker.workflow
async def at_most_once_step(count: int) -> list[int]:
    return [await add_once(n) for n in range(count)]


@worker.workflow
async def at_most_once_tool(count: int) -> list[int]:
    return [await pay(n) for n in range(count)]


@worker.workflow
async def child(count: int) -> list[object]:
    return [await run.options(child=True)(1) for _ in range(count)]


@worker.workflow(thread={"key": "${input.count}"})
async def turn(ctx: crane.Flow, count: int) -> None:
    ctx.set_state(await add(ctx.state(0)))


def complete(node: Node, unit: str, count: int = 1) -> float:
    """Returns the time at which the response to a new run has come."""
    found = node.api("POST", "/runs?wait=60s&view=summary", {"workflow": unit, "input": {"count": count}})
    if found["status"] != "completed":
        raise RuntimeError(f"a run of {unit} has not completed: {found}")
    return time.monotonic()


def round_trips(node: Node, distance: Distance, delay: float, unit: str) -> float:
    def seconds(count: int, delay: float) -> float:
        distance.delay, began = delay, time.monotonic()
        took = complete(node, unit, count) - began
        # What follows the response must not hold up the next run.
        distance.delay = 0
        time.sleep(delay + 0.1)
        return took

    def of(count: int) -> float:
        return (seconds(count, delay) - seconds(count, 0)) / delay

    return of(1) if unit in WHOLE else (of(5) - of(1)) / 4


def key_rate(node: Node, distance: Distance) -> float:
    distance.delay, waiting = 0.02, 1 + math.ceil(20 * SHARE)
    with ThreadPoolExecutor(waiting) as clients:
        ends = sorted(clients.map(complete, [node] * waiting, ["key"] * waiting))
    return (waiting - 1) / (ends[-1] - ends[0])


def print_timeline(node: Node, distance: Distance, delay: float, unit: str) -> None:
    """When each statement of a run was sent and answered, in round trips, with the words among its parameters."""
    distance.delay, first, began = delay, len(distance.statements), time.monotonic()
    print(f"{unit}: the response comes at {(complete(node, unit) - began) / delay:.1f}")
    time.sleep(6 * delay)
    for one in distance.statements[first:]:
        sent, answered = ((at - began) / delay for at in (one.sent, one.answered or math.inf))
        tables = dict.fromkeys(re.findall(r"(?:FROM|INTO|UPDATE) ([a-z_]{4,})", one.text))
        what = "append" if "INTO journal" in one.text else " ".join([*one.text.split()[:1], *tables])
        words = b" ".join(re.findall(rb"[ -~]{6,}", one.parameters)).decode()
        print(f"{sent:5.1f} {answered:5.1f}  {what:24.24} {words:.120}", flush=True)


def main() -> None:
    units = [*WHOLE, *FURTHER, "key_rate"]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("units", nargs="*", metavar="|".join(units))
    parser.add_argument("--delay", type=float, default=0.05, help="of a round trip (0.05); more on a busy machine")
    parser.add_argument("--rounds", type=int, default=math.ceil(9 * SHARE), help="(9)")
    parser.add_argument("--timeline", action="store_true", help="also print the statements of one run")
    arguments = parser.parse_intermixed_args()
    if unknown := set(arguments.units) - set(units):
        parser.error(f"unknown unit {unknown.pop()!r}")
    os.environ["CRANE_BIN"] = os.path.abspath(arguments.program)
    rounds = range(arguments.rounds)
    with (
        Postgres() as database,
        Distance(database) as distance,
        members(settings=distance.config + 'cluster.lease = "20s"', names=["n0"]) as [node],
    ):
        wait_for_owners([node.start().ready()])
        with Process(
            node.folder, sys.executable, __file__, "--worker", variables={"CRANE_SERVER": node.url}
        ) as process:
            eventually(lambda: node.api("GET", "/workers"), lambda: process.log)
            for unit in arguments.units or units:
                if unit == "key_rate":
                    rate = median(key_rate(node, distance) for _ in rounds)
                    print(json.dumps({"unit": unit, "runs_a_second": round(rate, 1)}), flush=True)
                    continue
                # Each connection prepares a statement when it first meets it.
                for _ in range(math.ceil(4 * SHARE)):
                    round_trips(node, distance, 0.01, unit)
                trips = median(round_trips(node, distance, arguments.delay, unit) for _ in rounds)
                print(json.dumps({"unit": unit, "round_trips": round(trips, 1)}), flush=True)
                if arguments.timeline:
                    print_timeline(node, distance, arguments.delay, unit)


if __name__ == "__main__":
    if sys.argv[1:] == ["--worker"]:
        worker.run()
    else:
        main()
