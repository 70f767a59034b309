"""Imports the SDK once, and forks a script for each request of forks.py: `fork_server.py DESCRIPTOR`."""

import json
import os
import runpy
import socket
import sys
from typing import Any

import crane


def await_request(connection: socket.socket) -> tuple[Any, list[int]]:
    """Returns only in a new process, with its request and its three streams."""
    while True:
        message, streams, _, _ = socket.recv_fds(connection, 1 << 20, 3)
        if not message:
            sys.exit()
        # The process in between ends at once, so that the test adopts the script and can wait for it.
        if not (between := os.fork()):
            if not (script := os.fork()):
                return json.loads(message), streams
            connection.send(str(script).encode())
            os._exit(0)
        os.waitpid(between, 0)
        connection.send(b"adopted")
        for stream in streams:
            os.close(stream)


def become(request: Any, streams: list[int]) -> None:
    """Leaves this process as a start of Python would have it."""
    for number, stream in enumerate(streams):
        os.dup2(stream, number)
        os.close(stream)
    sys.stdin = open(0, closefd=False)
    sys.stdout = open(1, "w", buffering=1, closefd=False)
    sys.stderr = open(2, "w", buffering=1, errors="backslashreplace", closefd=False)
    os.chdir(request["folder"])
    os.environ.clear()
    os.environ.update(request["variables"])
    sys.argv = request["arguments"]
    sys.path[0] = os.path.dirname(sys.argv[0])


def warm_up(text: str) -> str:
    return text


# The first tool makes pydantic import much more.
crane.Worker().tool(warm_up)
with socket.socket(fileno=int(sys.argv[1])) as test:
    become(*await_request(test))
runpy.run_path(sys.argv[0], run_name="__main__")
