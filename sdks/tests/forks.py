"""Starts Python's workers as forks of a process that has imported the SDK, which saves most of the cost of a start.

The whole form of the tests starts each worker anew. So does every form for scripts, whose start is what is tested.
"""

import ctypes
import itertools
import json
import os
import socket
import subprocess
import sys
import threading
from functools import cache
from pathlib import Path
from typing import Any, AnyStr

_IS_ON = sys.platform == "linux" and os.environ.get("CRANE_SDK_TESTS") != "all"
_PR_SET_CHILD_SUBREAPER = 36
# Forks of one process order their sets alike. Two take turns, so that a worker differs from the one before it.
_turns = itertools.cycle(range(2))
_lock = threading.Lock()


@cache
def _server(turn: int) -> tuple[socket.socket, "subprocess.Popen[bytes]"]:
    """The server ends when this process does."""
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    with theirs:
        command = [sys.executable, Path(__file__).with_name("fork_server.py"), str(theirs.fileno())]
        nothing = subprocess.DEVNULL
        return ours, subprocess.Popen(command, stdin=nothing, stdout=nothing, pass_fds=[theirs.fileno()])


def _fork(request: object, streams: list[int]) -> int:
    """Returns the id of the new process, which is a child of this one."""
    prctl = ctypes.CDLL(None).prctl
    with _lock:
        connection, _ = _server(next(_turns))
        prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
        try:
            socket.send_fds(connection, [json.dumps(request).encode()], streams)
            pid, adoption = connection.recv(100), connection.recv(100)
        finally:
            prctl(_PR_SET_CHILD_SUBREAPER, 0, 0, 0, 0)
    assert adoption, "fork_server.py has ended"
    return int(pid)


class WorkerPopen(subprocess.Popen[AnyStr]):
    """A `Popen` for a worker in either language. Of its options, a fork gets only `cwd`, `env` and the streams."""

    def _execute_child(self, command: list[str], *settings: Any) -> None:
        # Popen has no public way to take a process that it has not started.
        popen: Any = super()
        if not _IS_ON or command[0] != sys.executable:
            return popen._execute_child(command, *settings)
        folder, variables, pipes = settings[4], settings[5], settings[9:15]
        stdin, _, _, stdout, _, stderr = pipes
        streams = [number if given == -1 else given for number, given in enumerate([stdin, stdout, stderr])]
        request = {"arguments": command[1:], "folder": os.path.abspath(folder or "."), "variables": variables}
        self.pid = _fork(request, streams)
        self._child_created = True
        popen._close_pipe_fds(*pipes)
