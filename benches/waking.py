#!/usr/bin/env python3
"""How long an agent of 200 turns with results of 5 KB takes from a signal to its result, after a minute of waiting.

    cargo build --profile dist
    python3 benches/waking.py target/dist/crane [--wait SECONDS]

One agent stays in its worker, as by default, and one is replayed. It needs pydantic and httpx. One line of JSON a
figure. Nothing else should run meanwhile.
"""

import argparse
import importlib
import json
import math
import os
import sys
import threading
import time
from pathlib import Path
from typing import Any

from quick import scaled  # pyright: ignore[reportUnknownVariableType]

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "sdks/python/src"))
sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests"))
import crane
from kit import Model, Reply, Usage

httpx: Any = importlib.import_module("httpx")
SHARE = float(scaled(1.0))  # pyright: ignore[reportUnknownArgumentType]
TURNS = math.ceil(200 * SHARE)
workers = {"default": crane.Worker(), "replayed": crane.Worker(max_stay=0)}
waiting = threading.Semaphore(0)


@crane.step
async def read(n: int) -> str:
    return (f'Line {n} of a file that the agent has read, with a "quote".\n' * 100)[:5000]


async def agent(ctx: crane.Flow, provider: str) -> int:
    messages = [{"role": "system", "content": "You are a careful agent. " * 320}]
    async with httpx.AsyncClient(trust_env=False, timeout=60) as http:
        for n in range(TURNS):
            messages.append({"role": "user", "content": await read(n)})
            response = await http.post(
                f"{provider}/chat/completions",
                json={"model": "fake", "messages": messages},
            )
            messages.append(response.json()["choices"][0]["message"])
    waiting.release()
    await ctx.signal("go")
    return ctx.attempt


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("--wait", type=float, default=60 * SHARE)
    arguments = parser.parse_args()
    os.environ["CRANE_BIN"] = os.path.abspath(arguments.program)
    provider = Model(lambda _: Reply("Read on.", usage=Usage(10, 2)), for_load=True)
    url = f"{provider.url}/v1"
    flows = {name: worker.workflow(agent, name=name) for name, worker in workers.items()}
    crane.instrument()
    with (
        crane.testing.server(*workers.values(), config=provider.config("fake")) as server,
        server.client() as client,
    ):
        runs = {name: flow.start(url) for name, flow in flows.items()}
        if not all(waiting.acquire(timeout=300) for _ in runs):
            raise SystemExit(f"an agent has not got to its wait: {[run.get().error for run in runs.values()]}")
        time.sleep(arguments.wait)
        for name, run in runs.items():
            began = time.perf_counter()
            client.signal(run, "go")
            attempts = run.result()
            seconds = round(time.perf_counter() - began, 3)
            print(
                json.dumps(
                    {
                        "worker": name,
                        "turns": TURNS,
                        "attempts": attempts,
                        "signal_to_result_s": seconds,
                    }
                )
            )


if __name__ == "__main__":
    main()
