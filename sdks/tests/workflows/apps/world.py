"""What the workers share with their test: settings, a journal of effects, and gates."""

import asyncio
import json
import os
import signal
import sys
from pathlib import Path
from typing import Any

import crane

settings: dict[str, Any] = json.loads(sys.argv[1])
worker = crane.Worker(
    name=settings["flow"],
    slots=settings["slots"],
    workflow_slots=settings["workflow_slots"],
    # The workers of the release 40949179 have no version.
    **({"version": settings["version"]} if "version" in settings else {}),
)
_journal = os.open("journal", os.O_WRONLY | os.O_APPEND)


def write(run: str, **entry: str) -> None:
    """Appends to the journal, in a way that survives a kill."""
    os.write(_journal, json.dumps({"run": run, **entry}).encode() + b"\n")


def is_open(run: str, gate: str) -> bool:
    return os.path.exists(f"{run}.{gate}")


async def passage(run: str, gate: str) -> None:
    while not is_open(run, gate):
        await asyncio.sleep(0.05)


def serve() -> None:
    async def main() -> None:
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, worker.stop)
        await worker.serve(on_ready=Path(settings["ready"]).touch)

    asyncio.run(main())
