"""A provider that answers "said PROMPT" in two pieces."""

from collections.abc import Callable, Iterator
from typing import Any

import kit


class Model(kit.Model):
    """It calls the first tool that it is offered; among several, once more without an id."""

    def __init__(self) -> None:
        super().__init__(self._reply)
        self.base_url = f"{self.url}/v1"
        self.midway: Callable[[], object] = lambda: None
        """Called between the two pieces of an answer."""
        self.before_end: Callable[[Any], object] = lambda _: None
        """Called after that, with the prompt."""

    def _reply(self, request: kit.Request) -> kit.Reply:
        last = request.json["messages"][-1]
        if (tools := request.json.get("tools")) and last["role"] != "tool":
            ids = ["call-1", ""][: len(tools)]
            return kit.Reply(calls=[kit.Call(tools[0]["function"]["name"], id=id) for id in ids])
        return kit.Reply(self._pieces(last["content"]))

    def _pieces(self, prompt: object) -> Iterator[str]:
        yield "said "
        self.midway()
        self.before_end(prompt)
        yield prompt if isinstance(prompt, str) else "parts"
