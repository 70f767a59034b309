"""One of the processes of `worker.run(processes=N)`. It is the whole program, started again by its parent.

A socket connects the two. The parent sends a byte for each request to stop, and its end closes when it dies. The child
sends lines: `ready`, `stop`, `raised` with an error of the code before `run`, and `ended` with that of a failed start.
"""

import asyncio
import itertools
import json
import os
import signal
import socket
import sys
import threading
from concurrent.futures import Future, InvalidStateError
from contextlib import suppress
from types import TracebackType
from typing import TYPE_CHECKING, Any, NoReturn

from .._discovery.destination import Destination
from .._support.detached import start_thread
from .service import Service

if TYPE_CHECKING:
    from .worker import Worker

VARIABLE = "CRANE_PROCESS"
_PR_SET_PDEATHSIG = 1


class _Lent(Destination):
    """The embedded node of the parent, which names the session so that its next start can end it."""

    def __init__(self, group: str, session: str) -> None:
        super().__init__(None, None, "")
        self.group, self._session, self._numbers = group, session, itertools.count()

    def new_session(self) -> str:
        number = next(self._numbers)
        return f"{self._session}.{number}" if number else self._session


class Parent:
    """The process that has started this one."""

    def __init__(self, given: dict[str, Any]) -> None:
        self.worker: Worker | None = None
        """The one that this process serves."""
        self._socket = socket.socket(fileno=given["socket"])
        self._socket.set_inheritable(False)
        self._socket.setblocking(True)
        self._place = _Lent(**given["embedded"]) if given["embedded"] else None
        self._stops = (Future[None](), Future[None]())
        self._is_ready = False
        self._plain_hook, sys.excepthook = sys.excepthook, self._report
        if sys.platform == "linux":
            # The thread cannot end a process in which native code keeps the interpreter's lock.
            with suppress(ImportError, OSError, AttributeError):
                import ctypes

                ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
        start_thread("crane-parent", self._listen)

    def serve(self, worker: "Worker") -> NoReturn:
        """Serves, and ends the program. What follows `run` is for the parent."""
        self.worker, problem = worker, None
        try:
            asyncio.run(self._serve(worker))
        except Exception as error:
            if self._is_ready:
                raise
            problem = str(error) or repr(error)
        finally:
            self.say("ended", problem)
        raise SystemExit(1 if problem else 0)

    def say(self, word: str, problem: str | None = None) -> None:
        """Sends a line. Any thread may call it."""
        with suppress(OSError):
            self._socket.sendall(json.dumps([word, problem and problem[:4000]]).encode() + b"\n")

    async def _serve(self, worker: "Worker") -> None:
        # A service manager signals all processes, and the parent passes that on, too. So only the parent cuts off.
        for number in (signal.SIGTERM, signal.SIGINT) if threading.current_thread() is threading.main_thread() else ():
            asyncio.get_running_loop().add_signal_handler(number, self._stop, 0)
        await Service(worker, self._place, stops=self._stops).serve(self._note_ready)

    def _report(self, kind: type[BaseException], error: BaseException, trace: TracebackType | None) -> None:
        self._plain_hook(kind, error, trace)
        if not self.worker:
            self.say("raised", f"{kind.__name__}: {error}")

    def _note_ready(self) -> None:
        self._is_ready = True
        self.say("ready")

    def _stop(self, level: int) -> None:
        with suppress(InvalidStateError):
            self._stops[level].set_result(None)

    def _listen(self) -> None:
        with suppress(OSError):
            while level := self._socket.recv(1):
                self._stop(level[0])
        os._exit(1)


def refuse_run(workflow: str) -> None:
    """Raises if the program starts a run on its way to `worker.run`, since each process would start one."""
    if parent and not parent.worker:
        raise RuntimeError(
            f'each process of the worker would start its own run of "{workflow}", because all of them run the code '
            "before worker.run(processes=...); start runs from another program"
        )


def _find_parent() -> Parent | None:
    given = json.loads(os.environ.pop(VARIABLE, "null"))
    # A program that this one has started before it imported Crane has the variable, but not the socket.
    with suppress(OSError):
        if given and os.fstat(given["socket"]).st_ino == given["inode"]:
            return Parent(given)
    return None


parent = _find_parent()
