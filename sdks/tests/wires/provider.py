"""A provider of all four wires. It calls the first tool once, and then answers."""

from kit import Call, Model, Reply, Request


def provider() -> Model:
    return Model(_reply)


def _reply(request: Request) -> Reply:
    """Its text repeats the credentials, as some errors of providers do."""
    body = request.json
    turns = body.get("contents") or body.get("input") or body["messages"]
    if "tools" in body and sum(turn.get("role") != "system" for turn in turns) == 1:
        return Reply(calls=[Call("photo")])
    credentials = (value for name, value in request.headers.items() if "key" in name or "auth" in name)
    return Reply(" ".join(["done", *credentials]))
