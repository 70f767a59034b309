"""A server that stands for the receivers of notifications."""

import json

from kit import Request, Response, Server, eventually

ALLOW = 'tools.http.allow = ["127.0.0.1"]\n'


class Receivers(Server):
    """A path responds with its next status in `statuses`, or 200; a refusal echoes the request."""

    def __init__(self) -> None:
        self.statuses: dict[str, list[int]] = {}
        self.received: list[Request] = []
        """The requests that have taken their status."""
        super().__init__(self.receive)

    def receive(self, request: Request) -> Response:
        status = (self.statuses.get(request.path) or [200]).pop(0)
        body = json.dumps(request.json.get("data", {}).get("link")).encode() if status >= 400 else b""
        self.received.append(request)
        return Response(status, body, {"location": f"{self.url}/elsewhere"})

    def at(self, path: str, count: int = 0) -> list[Request]:
        """The requests to a path, once there are so many."""
        return eventually(
            lambda: [one for one in self.received if one.path == path], holds=lambda found: len(found) >= count
        )
