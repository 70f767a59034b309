"""Serves programs as a worker, or in the plain way runs those that come on its input, one a line."""

import asyncio
import importlib
import json
import signal
import sys
import warnings
from pathlib import Path
from typing import Any

sys.path[0] = str(Path(__file__).parents[3])

from workflows.apps.ways import kit  # noqa: E402
from workflows.apps.ways.parts import Here, Part, perform  # noqa: E402

for _name in ("data", "outside", "scripts", "timing", "unrecorded", "versions", *["threads"] * bool(kit.version)):
    importlib.import_module(f"workflows.apps.ways.{_name}")
warnings.filterwarnings("ignore", "coroutine .* was never awaited")


def select(fault: str) -> None:
    if not kit.IS_PLAIN:
        importlib.import_module("workflows.apps.ways.faults").select(fault)


def begin(run: str, fault: str, blocks: bool) -> Here:
    kit.write(run, note="attempt", version=kit.version)
    select(fault)
    return Here(run, blocks=blocks)


@kit.workflow
async def program(run: str, body: list[Part], fault: str = "") -> list[str]:
    return await perform(begin(run, fault, False), body)


@kit.workflow
def blocking(run: str, body: list[Part], fault: str = "") -> list[str]:
    return kit.finish(perform(begin(run, fault, True), body))


async def run_plainly() -> None:
    for line in sys.stdin:
        given = json.loads(line)
        kit.version = given["version"]
        arguments = given["run"], given["body"]
        result = await (asyncio.to_thread(blocking, *arguments) if given["blocks"] else program(*arguments))
        print(json.dumps(result), flush=True)


async def serve() -> None:
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, kit.worker.stop)
    await kit.worker.serve(on_ready=Path(kit.settings["ready"]).touch)


def replay_always() -> None:
    """As the testing kit does, and a function that waits is suspended soon."""
    from crane._engine import host, upkeep

    build = host.Host.__init__

    def replaying(self: host.Host, *args: Any) -> None:
        build(self, *args)
        self.replays = True

    host.Host.__init__ = replaying  # pyright: ignore[reportAttributeAccessIssue]
    upkeep.WAITS_SECONDS = 0.05


def suspend_soon() -> None:
    """A kept worker does not, so a version goes while some of its functions are in memory and others are not."""
    from crane._engine import upkeep

    upkeep.WAITS_SECONDS, upkeep.CALLS_SECONDS = 0.05, 0.3


def never_suspend() -> None:
    """On a busy machine, an answer can take longer than a function usually stays, and would then cause a replay."""
    from crane._engine import upkeep

    upkeep.WAITS_SECONDS = upkeep.CALLS_SECONDS = 3600.0


select(kit.settings.get("fault", ""))
if kit.way == "replayed":
    replay_always()
elif kit.version and not kit.settings["is_kept"]:
    suspend_soon()
elif kit.way == "undisturbed" and not kit.version:
    never_suspend()
asyncio.run(run_plainly() if kit.IS_PLAIN else serve())
