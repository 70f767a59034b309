"""A fake provider of models, whose answers a test writes."""

import json
import re
from collections.abc import Callable
from dataclasses import replace

from . import rules, wires
from .web_server import Request, Response, Server
from .wires import Reply, Usage

EVENT_STREAM = {"content-type": "text/event-stream"}


class Model(Server):
    """Speaks the wire that the path of a request names, and streams if the request asks for that.

    `answer` returns a text, a `Reply`, or a `Response` for anything else, such as a refusal or another route.
    It is not asked if the request breaks one of the `rules` of real models. `broken_rules` has their names.
    """

    def __init__(self, answer: Callable[[Request], str | Reply | Response], *, for_load: bool = False) -> None:
        self.answer = answer
        self.broken_rules: list[str] = []
        super().__init__(self._check_and_answer, for_load=for_load)

    def _check_and_answer(self, request: Request) -> Response:
        asked = None if self.for_load else rules.Asked.of(request)
        if asked and (rule := rules.broken_by(asked)):
            self.broken_rules.append(rule.name)
            return refusal(400, rule.refusal(asked))
        return respond(request, self.answer(request))

    def config(self, name: str = "m", *, price: tuple[float, float] | None = None, more: str = "") -> str:
        """Returns its line for crane.toml, which must stand before any table.

        `price` is that of a million tokens of input and of output. `more` has further members, with commas between.
        """
        priced = f"price = {{ input = {price[0]}, output = {price[1]} }}" if price else ""
        members = [f'wire = "openai", url = "{self.url}/v1", model = "{name}"', priced, more]
        return f"models.{name} = {{ {', '.join(filter(None, members))} }}\n"


def parrot(request: Request) -> Reply | Response:
    """Repeats all that it is sent: the messages, for 1,000 and 500 tokens, or the path of a GET, in an error."""
    if request.method == "GET":
        return Response(500, f"cannot get {request.path}".encode(), {"content-type": "text/plain"})
    return Reply(json.dumps(request.json["messages"]), usage=Usage(1000, 500))


def prepared(reply: Reply) -> Response:
    """Returns a stream of Chat Completions that a benchmark can send many times, at no further cost."""
    return Response(200, b"".join(wires.chat_stream(reply)), EVENT_STREAM)


def refusal(status: int, message: str = "refused") -> Response:
    """Returns an error in the form that all providers share."""
    return Response.json({"error": {"message": message}}, status)


def respond(request: Request, answer: str | Reply | Response) -> Response:
    """Returns an answer in the form that the request asks for."""
    if isinstance(answer, Response):
        return answer
    reply = Reply(answer) if isinstance(answer, str) else answer
    if asked := rules.Asked.of(request):
        reply = replace(reply, signature=rules.signature(asked))
    *_, model, route = re.split("[/:]", request.path.partition("?")[0])
    body: wires.Json = {"model": model, **request.json}
    wire = wires.BY_ROUTE[route]
    if not body.get("stream") and route != "streamGenerateContent":
        return Response.json(wire(body, reply).whole)
    frames = map(wires.frame, wires.chat_events(body, reply) if wire is wires.chat else wire(body, reply).events)
    return Response(200, b"".join(frames) if isinstance(reply.text, str) else frames, EVENT_STREAM)
