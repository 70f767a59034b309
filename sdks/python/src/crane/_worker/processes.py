"""The parent of `worker.run(processes=N)`: it starts the program N times, replaces processes that end, and stops them.

It does not fork, since connections and threads that the program has made would not survive that.
"""

import asyncio
import json
import logging
import os
import socket
import sys
import time
from contextlib import suppress
from typing import TYPE_CHECKING

from .._discovery.destination import Destination, destination_of
from .._errors import Error
from .child import VARIABLE
from .service import Stops, request_stop, stop_at_signals

if TYPE_CHECKING:
    from .worker import Worker

log = logging.getLogger("crane")

_FIRST_PAUSE_SECONDS = 0.1
_LONGEST_PAUSE_SECONDS = 30
_STABLE_SECONDS = 60
# What a process gets to release its tasks and exit, before it is killed.
_EXIT_SECONDS = 10


def _first_folder() -> str | None:
    """The directory in which the program has started. Python has put it in front of the name of a script."""
    script = getattr(sys.modules.get("__main__"), "__file__", None) or ""
    if sys.argv and script.endswith(f"/{sys.argv[0]}"):
        return script.removesuffix(sys.argv[0])
    with suppress(OSError):
        return os.getcwd()
    return None


# The program may change both, and each process does so again.
_folder, _variables = _first_folder(), dict(os.environ)


async def supervise(worker: "Worker", count: int, stops: Stops) -> None:
    """Keeps `count` processes serving until the worker is stopped. Raises `Error` if they cannot start."""
    if os.name != "posix":
        raise RuntimeError("processes= needs Linux or macOS; start the program several times instead")
    if sys.argv[0] in ("", "-") or hasattr(sys, "ps1"):
        raise RuntimeError("processes= starts the program again, which is not possible at a prompt; put it in a file")
    stop_at_signals(worker)
    place = await asyncio.to_thread(destination_of, worker, bool(worker.workflows))
    family = _Family(worker, place, stops)
    await asyncio.gather(*(family.keep() for _ in range(count)))
    if family.error:
        raise family.error


class _Family:
    """The processes of one worker."""

    def __init__(self, worker: "Worker", place: Destination, stops: Stops) -> None:
        self.worker = worker
        self.place = place
        self.error: Exception | None = None
        self.serving: set[_Process] = set()
        self.stop, self.hurry = map(asyncio.wrap_future, stops)
        self._stops = stops

    async def keep(self) -> None:
        """Runs one process after another."""
        pause, is_replacement = _FIRST_PAUSE_SECONDS, False
        while not self._stops[0].done():
            process = _Process(self)
            try:
                how = await process.run()
            except OSError as error:
                how = f"cannot be started: {error}"
            if self._stops[0].done():
                return
            # The processes that serve still have code and settings that work.
            if process.ready_at is None and not (is_replacement and self.serving):
                self.error = Error(f"cannot start the worker: its process {how}")
                request_stop(self._stops)
                return
            if process.ready_at is not None and time.monotonic() > process.ready_at + _STABLE_SECONDS:
                pause = _FIRST_PAUSE_SECONDS
            log.warning("the worker's process %s; starting another in %gs, so act only if this repeats", how, pause)
            await asyncio.wait([self.stop], timeout=pause)
            pause, is_replacement = min(2 * pause, _LONGEST_PAUSE_SECONDS), True


class _Process:
    """One start of the program."""

    def __init__(self, family: _Family) -> None:
        self.ready_at: float | None = None
        self._family = family
        self._problem: str | None = None
        self._reason = ""

    async def run(self) -> str:
        """Waits for its end, and says how it has ended."""
        ours, theirs = socket.socketpair()
        with ours:
            with theirs:
                # In a session of its own it does not get the terminal's Ctrl-C, which would break its imports.
                self._process = process = await asyncio.create_subprocess_exec(
                    sys.executable,
                    *sys.orig_argv[1:],
                    cwd=_folder,
                    env=self._environment(theirs.fileno()),
                    stdin=asyncio.subprocess.DEVNULL,
                    pass_fds=[theirs.fileno()],
                    start_new_session=True,
                )
            ours.setblocking(False)
            tasks = [asyncio.ensure_future(self._listen(ours)), asyncio.ensure_future(self._pass_stops(ours))]
            try:
                code = await process.wait()
                # Its last line may be unread, and a fork of it may keep the socket open.
                await asyncio.wait(tasks[:1], timeout=0.2)
            finally:
                for task in tasks:
                    task.cancel()
                await asyncio.wait(tasks)
                self._family.serving.discard(self)
        if self._problem:
            return f"{process.pid} has failed: {self._problem}"
        how = f"has ended with exit code {code}" if code >= 0 else f"was killed by signal {-code}"
        return f"{process.pid} {how}{' before it was ready' if self.ready_at is None else ''}{self._reason}"

    def _environment(self, descriptor: int) -> dict[str, str]:
        environment, embedded = dict(_variables), None
        if node := self._family.place.node:
            environment.update(CRANE_SERVER=node.server, CRANE_TOKEN=node.token, CRANE_PROXY="")
            embedded = {"group": node.group, "session": node.new_session()}
        given = {"socket": descriptor, "inode": os.fstat(descriptor).st_ino, "embedded": embedded}
        return environment | {VARIABLE: json.dumps(given)}

    async def _listen(self, channel: socket.socket) -> None:
        loop, rest = asyncio.get_running_loop(), b""
        with suppress(OSError):
            while data := await loop.sock_recv(channel, 65536):
                *lines, rest = (rest + data).split(b"\n")
                for word, problem in map(json.loads, lines):
                    if word == "ready":
                        self.ready_at = time.monotonic()
                        self._family.serving.add(self)
                    elif word == "stop":
                        self._family.worker.stop()
                    elif word == "raised":
                        self._reason = f": {problem}"
                    else:
                        self._problem = problem
                        self._family.serving.discard(self)
                        # One of the program's threads may keep it from exiting.
                        loop.call_later(_EXIT_SECONDS, self._kill)

    async def _pass_stops(self, channel: socket.socket) -> None:
        family = self._family
        await asyncio.wait([family.stop])
        with suppress(OSError):
            channel.send(b"\0")
            await asyncio.wait([family.hurry], timeout=family.worker.grace + _EXIT_SECONDS)
            channel.send(b"\1")
        # One that has not got as far as serving holds nothing.
        await asyncio.sleep(0 if self.ready_at is None else _EXIT_SECONDS)
        self._kill()

    def _kill(self) -> None:
        if self._process.returncode is None:
            with suppress(ProcessLookupError):
                self._process.kill()
