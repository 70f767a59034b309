"""A model whose answers a test writes, and the runs that use it."""

from collections.abc import Callable
from typing import Any

import kit
from kit.model import refusal

Request = dict[str, Any]
Answer = str | int | list[tuple[str, dict[str, Any]]]
"""A text, the status of a refusal, or calls of tools."""


class Model(kit.Model):
    """Answers as its `script` says, and serves `downloads` by their paths."""

    def __init__(self, script: Callable[[Request], Answer]) -> None:
        super().__init__(self._reply)
        self.script = script
        self.downloads: dict[str, tuple[str, bytes]] = {}

    @property
    def bodies(self) -> list[Request]:
        """What the model was asked."""
        return [request.json for request in self.requests if request.method == "POST"]

    def _reply(self, request: kit.Request) -> str | kit.Reply | kit.Response:
        if request.method == "GET":
            type, content = self.downloads[request.path]
            return kit.Response(200, content, {"content-type": type})
        answer = self.script(request.json)
        if isinstance(answer, list):
            return kit.Reply(calls=[kit.Call(*call, f"c{index}") for index, call in enumerate(answer)])
        return refusal(answer) if isinstance(answer, int) else answer


def calls_once(*calls: tuple[str, dict[str, Any]]) -> Callable[[Request], Answer]:
    """A model that makes these calls, and then answers with their results."""
    return lambda request: " ".join(results(request)) or list(calls)


def results(request: Request) -> list[str]:
    """The results of tools in a request."""
    return [message["content"] for message in request["messages"] if message["role"] == "tool"]


def agent(**input: object) -> dict[str, Any]:
    """A plan whose only step is the agent `chat`."""
    return {"steps": [{"id": "chat", "tool": "agent", "input": {"prompt": "Help.", **input}}]}
