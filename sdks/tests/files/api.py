"""The routes of files and tasks, without an SDK."""

import json
from collections.abc import Generator, Iterable
from contextlib import closing, contextmanager
from dataclasses import dataclass
from email.message import Message
from http.client import HTTPConnection, HTTPResponse
from typing import Any
from urllib.parse import urlencode

Body = bytes | Iterable[bytes] | None


@dataclass
class Reply:
    """A whole response."""

    status: int
    headers: Message
    body: bytes

    def json(self, status: int = 200) -> Any:
        """Returns the body of a response that must have this status."""
        assert self.status == status, self.body
        return json.loads(self.body)


@dataclass
class Api:
    """A node, as the holder of a token sees it."""

    url: str
    token: str = ""

    def connect(self) -> HTTPConnection:
        return HTTPConnection(self.url.removeprefix("http://"))

    @contextmanager
    def open(
        self, method: str, path: str, body: Body = None, headers: dict[str, str] | None = None
    ) -> Generator[HTTPResponse, None, None]:
        """Sends a request, and returns its response unread. A body that is not `bytes` is sent in chunks."""
        access = {"authorization": f"Bearer {self.token}"} if self.token else {}
        with closing(self.connect()) as connection:
            connection.request(method, f"/api/v1{path}", body, {**access, **(headers or {})})
            yield connection.getresponse()

    def send(self, method: str, path: str, body: Body = None, headers: dict[str, str] | None = None) -> Reply:
        with self.open(method, path, body, headers) as response:
            return Reply(response.status, response.headers, response.read())

    def call(self, method: str, path: str, value: object) -> Reply:
        return self.send(method, path, json.dumps(value).encode(), {"content-type": "application/json"})

    def upload(self, content: Body, type: str | None = None, **query: str) -> Reply:
        return self.send("POST", f"/files?{urlencode(query)}", content, {"content-type": type} if type else {})

    def store(self, content: Body, type: str | None = None, **query: str) -> Any:
        """Uploads a file, and returns its value."""
        return self.upload(content, type, **query).json(201)

    def download(self, file: Any, headers: dict[str, str] | None = None, **query: str) -> Reply:
        return self.send("GET", path_of(file, **query), None, headers)

    def declare(self, tool: str) -> None:
        reply = self.call("PUT", f"/tools/{tool}", {"timeout": "10m"})
        assert reply.status in (200, 201), reply.body

    def submit(self, tool: str, input: dict[str, Any]) -> str:
        """Starts a run whose only step gets the run's input, and returns its id."""
        step = {"id": "a", "tool": tool, "input": {name: f"${{input.{name}}}" for name in input}}
        reply = self.call("POST", "/runs", {"plan": {"steps": [step]}, "input": input})
        assert reply.status in (200, 201, 202), reply.body
        return json.loads(reply.body)["run_id"]

    def take(self, tool: str) -> Any:
        """Waits for a task."""
        while not (tasks := self.call("POST", "/work", {"tools": [tool], "wait": "20s"}).json()["tasks"]):
            pass
        return tasks[0]

    def complete(self, task: Any, output: object) -> None:
        response = self.call("POST", "/work", {"results": [{"task": task["task"], "output": output}]}).json()
        assert not response["refused"]

    def result(self, run: str) -> Any:
        """Waits for the result of a run that must complete."""
        # The stream of events ends with the run.
        self.send("GET", f"/runs/{run}/events")
        state = self.send("GET", f"/runs/{run}").json()
        assert state["status"] == "completed", state
        return state["result"]


def path_of(file: Any, **query: str) -> str:
    return f"/files/{file['$file']['id']}?{urlencode(query)}"
