"""What the oracle's workers share. They report on a socket, and are told there when bodies and timers end."""

import asyncio
import json
import socket
import threading
from collections import defaultdict
from pathlib import Path
from typing import Any

import crane
from crane._engine import host, upkeep
from workflows.apps.oracle import timers
from workflows.apps.world import settings, worker

FLOW, LEASE = settings["flow"], settings["lease"]

_link = socket.create_connection(("127.0.0.1", settings["port"]))
_link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
_sending = threading.Lock()
_dismissed: set[int] = set()
_fired: set[str] = set(settings["fired"])


class _Gate:
    def __init__(self) -> None:
        self.opened = asyncio.Event()
        self.word = "dismiss"


_gates: defaultdict[int, defaultdict[str, _Gate]] = defaultdict(lambda: defaultdict(_Gate))


def report(trial: int, kind: str, function: str, place: str, content: object = "") -> None:
    line = json.dumps({"trial": trial, "kind": kind, "function": function, "place": place, "content": content})
    with _sending:
        _link.sendall(f"{line}\n".encode())


async def word_for(trial: int, place: str) -> str:
    """Waits until the oracle tells a body what to do. That is `dismiss` if the trial is over."""
    if trial in _dismissed:
        return "dismiss"
    gate = _gates[trial][place]
    await gate.opened.wait()
    return gate.word


def timer_seconds(trial: int, place: str) -> float:
    """The seconds for the timer of the language that is set next, which the oracle can then fire."""
    timers.label.set(label := f"{trial}/{place}")
    # In a replay, it is up to the SDK to hold back a timer that has fired until its turn comes.
    return 0.001 if label in _fired else timers.FAR_SECONDS


def serve() -> None:
    async def main() -> None:
        threading.Thread(target=_listen, args=[asyncio.get_running_loop()], daemon=True).start()
        await worker.serve(on_ready=Path(settings["ready"]).touch)

    if settings["replays"]:
        _replay_always()
    asyncio.run(main())


def _listen(loop: asyncio.AbstractEventLoop) -> None:
    for line in _link.makefile("rb"):
        command = json.loads(line)
        loop.call_soon_threadsafe(_obey, command["trial"], command["do"], command["place"])


def _obey(trial: int, do: str, place: str) -> None:
    if do == "fire":
        _fired.add(f"{trial}/{place}")
        timers.fire(asyncio.get_running_loop(), f"{trial}/{place}")
    elif do == "dismiss":
        _dismissed.add(trial)
        for gate in _gates[trial].values():
            gate.opened.set()
        del _gates[trial]
    else:
        _gates[trial][place].word = do
        _gates[trial][place].opened.set()


def _replay_always() -> None:
    """Starts a function over after each call, as the testing kit does, and suspends it whenever it only waits."""
    build = host.Host.__init__

    def replaying(self: host.Host, *args: Any) -> None:
        build(self, *args)
        self.replays = True

    host.Host.__init__ = replaying  # pyright: ignore[reportAttributeAccessIssue]
    upkeep.WAITS_SECONDS = 0.0


@crane.step
async def tick() -> None:
    pass


@worker.workflow(name=f"{FLOW}_beat", lease=LEASE)
async def beat(depth: int) -> None:
    await (beat.options(child=True)(depth - 1) if depth else tick())
