"""A server that stands for a model, for the services that steps call, and for the receivers of notifications."""

import json

from kit import Call, Model, Reply, Request, Response, Usage
from kit.model import refusal

# Each answer has 1,000 tokens of input and 500 of output.
COST_OF_A_CALL = 0.002


class Service(Model):
    """The model repeats the last message. A request with the word "refuse" gets 500, which quotes it."""

    def __init__(self) -> None:
        super().__init__(answer)
        self.settings = 'tools.http.allow = ["127.0.0.1"]\n' + self.config("parrot", price=(1, 2))

    def seen(self) -> str:
        """The paths, headers and bodies of all requests."""
        return "\n".join(f"{one.path} {one.headers} {one.body.decode()}" for one in self.requests)

    def has_seen(self, text: str) -> bool:
        return text in self.seen()


def answer(request: Request) -> Reply | Response:
    if "refuse" in (quoted := f"{request.path} {request.body.decode()}"):
        return refusal(500, quoted)
    if request.path != "/v1/chat/completions":
        return Response.json({})
    last, usage = request.json["messages"][-1], Usage(1000, 500)
    if (tools := request.json.get("tools")) and last["role"] != "tool":
        # The message is the input for the first tool.
        return Reply(calls=[Call(tools[0]["function"]["name"], json.loads(last["content"]), "c")], usage=usage)
    return Reply(f"said {last['content']}", usage=usage)
