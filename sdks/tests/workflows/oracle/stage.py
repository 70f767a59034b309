"""A worker that runs the oracle's programs in one mode, and the connections to it and to its node."""

import itertools
import json
import socket
import threading
import time
from collections.abc import Iterator
from http.client import HTTPConnection, HTTPResponse
from queue import Empty, Queue, SimpleQueue
from typing import Any
from urllib.parse import quote

from workflows.oracle.controls import Censor
from workflows.oracle.node_clock import NodeClock
from workflows.oracle.traces import Note
from workflows.sites import Site

MODES: tuple[str, ...] = ("undisturbed", "replayed", "killed")
"""In the second, a function starts over after each of its calls, and leaves memory whenever it only waits."""
_CALM_SECONDS = 1.0
"""Long enough for the node to find the tasks of a dead worker."""
_SUSPECT_SECONDS = 120.0
"""Twice the longest time for which a node keeps a suspect apart."""


class Stage:
    """Any thread may use it, but none may while `replace_worker` or `let_timeouts_run_out` runs."""

    app = "oracle/worker"

    def __init__(self, site: Site, mode: str, without: str = "", clock: NodeClock | None = None) -> None:
        """`without` names a rule that is switched off. Only programs in which a timeout runs out need the `clock`."""
        self.mode = mode
        self.flow = f"oracle_{mode}_without_{without}" if without else f"oracle_{mode}"
        self.pulse = Pulse(self)
        self._site = site
        self._without = without
        self._clock = clock
        self._censor = Censor(site.server.url, without) if without else None
        self._numbers = itertools.count()
        # On Python 3.10, a SimpleQueue's `get(timeout=0)` can block for good.
        self._notes: dict[int, Queue[Note]] = {}
        self._fired: dict[int, list[str]] = {}
        self._connections = SimpleQueue[HTTPConnection]()
        self._sending = threading.Lock()
        self._start_worker()

    def own_settings(self) -> dict[str, Any]:
        """What the next worker of a subclass's `app` is told besides."""
        return {}

    def admit(self) -> tuple[int, Queue[Note]]:
        """Returns the number of a new trial, and the queue of what the worker reports of it."""
        number = next(self._numbers)
        self._notes[number], self._fired[number] = Queue(), []
        return number, self._notes[number]

    def dismiss(self, trial: int) -> None:
        """Lets all bodies of a trial return."""
        del self._notes[trial], self._fired[trial]
        self.tell(trial, "dismiss")

    def tell(self, trial: int, do: str, place: str = "") -> None:
        """Has the worker finish a body, or fire a timer of the language."""
        if do == "fire":
            self._fired[trial].append(place)
        with self._sending:
            self._link.sendall(json.dumps({"trial": trial, "do": do, "place": place}).encode() + b"\n")

    def request(self, method: str, path: str, body: object = None) -> tuple[int, Any]:
        """Like `sites.ask`, but keeps its connections, which halves the cost."""
        response, answer = self._exchange(method, path, body)
        return response.status, answer

    def pages(self, path: str) -> Iterator[Any]:
        """The entries of all pages of a list, whose `path` has a query."""
        response, page = self._exchange("GET", path)
        yield from page
        while before := response.getheader("x-next"):
            response, page = self._exchange("GET", f"{path}&before={quote(before)}")
            yield from page

    def _exchange(self, method: str, path: str, body: object = None) -> tuple[HTTPResponse, Any]:
        headers = {"accept": "application/json", "content-type": "application/json"}
        while True:
            try:
                connection, is_new = self._connections.get_nowait(), False
            except Empty:
                connection, is_new = HTTPConnection(self._site.server.url.removeprefix("http://")), True
            try:
                connection.request(
                    method, f"/api/v1{path}", None if body is None else json.dumps(body).encode(), headers
                )
                response = connection.getresponse()
            except ConnectionError:
                # The node closes a connection that has been idle for long.
                connection.close()
                if is_new:
                    raise
                continue
            answer = json.loads(response.read() or "null")
            self._connections.put(connection)
            return response, answer

    def check_worker(self) -> None:
        """Fails if the worker has ended by itself, for which each trial would otherwise wait in vain."""
        assert self._site.workers[self.flow].poll() is None, f"the worker has ended:\n{self._site.log()[-4000:]}"

    def replace_worker(self) -> None:
        """Kills the worker, and starts another."""
        self._stop_worker()
        self._start_worker()

    def await_suspects(self) -> None:
        """Waits until the new worker has taken the tasks of the old one, which the node keeps apart for a while."""
        calm_since = begun = time.monotonic()
        while time.monotonic() - calm_since < _CALM_SECONDS:
            assert time.monotonic() - begun < _SUSPECT_SECONDS, "the tasks of a dead worker still wait"
            self.pulse.await_beat(self.pulse.begun)
            tools = self.request("GET", "/tools")[1]
            if any(tool["waiting"] for tool in tools if tool["name"].startswith(self.flow)):
                calm_since = time.monotonic()
            time.sleep(_CALM_SECONDS / 5)

    def let_timeouts_run_out(self) -> None:
        assert self._clock, "this site's node has the clock of the machine"
        self._clock.jump()

    def close(self) -> None:
        self._stop_worker()
        if self._censor:
            self._censor.server_close()
        while not self._connections.empty():
            self._connections.get().close()

    def _start_worker(self) -> None:
        fired = [f"{trial}/{place}" for trial, places in self._fired.items() for place in places]
        with socket.create_server(("127.0.0.1", 0)) as listener:
            port = listener.getsockname()[1]
            settings = {"port": port, "fired": fired, "replays": self.mode == "replayed", "without": self._without}
            url = self._censor.url if self._censor else ""
            self._site.spawn(self.flow, url, self.app, **settings, **self.own_settings())
            self._link, _ = listener.accept()
        self._link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _stop_worker(self) -> None:
        self._link.shutdown(socket.SHUT_RD)
        self._reader.join()
        self._site.kill(self.flow)
        self._link.close()

    def _read(self) -> None:
        with self._link.makefile("rb") as lines:
            for line in lines:
                if line.endswith(b"\n") and (notes := self._notes.get((message := json.loads(line))["trial"])):
                    notes.put(Note.of(message))


class Pulse:
    """A clock that slows down with the machine. A *beat* is a run with a child and a step, on the trials' own worker.

    A beat takes every way that the consequences of a move take, so it also shows that those have had their chance.
    All trials share the beats, and there are none while no trial asks for one.
    """

    def __init__(self, stage: Stage) -> None:
        self.begun = 0
        self._ended = 0
        self._stage = stage
        self._changed = threading.Condition()

    def await_beat(self, after: int) -> None:
        """Waits for the end of a beat that had not begun when `begun` had this value."""
        with self._changed:
            self._changed.wait_for(lambda: self._ended > after or self._ended == self.begun)
            if self._ended > after:
                return
            self.begun += 1
        try:
            self._stage.check_worker()
            submission = {"workflow": f"{self._stage.flow}_beat", "input": {"depth": 1}}
            _, run = self._stage.request("POST", "/runs?wait=60s&view=summary", submission)
            assert run.get("status") == "completed", f"the worker does not answer: {run}"
        finally:
            with self._changed:
                self._ended += 1
                self._changed.notify_all()
