"""The requests to a provider that ask for no answer, and so take none from the script."""

import base64
import hashlib
import math
import struct
import time
from typing import cast

from .answers import input_tokens
from .reading import Json, Wire, read
from .writing import Reply, new_id, responses_usage

_DIMENSIONS = 1536
_COUNTERS: dict[str, tuple[Wire, str]] = {
    "input_tokens": ("responses", "input_tokens"),
    "count_tokens": ("anthropic", "input_tokens"),
    "countTokens": ("gemini", "totalTokens"),
}


def respond(route: str, body: Json) -> Json | None:
    """The body of the response, if the last word of the path is that of such a request."""
    if route in _COUNTERS:
        wire, member = _COUNTERS[route]
        return {member: input_tokens(read(wire, "", body.get("generateContentRequest", body)).request)}
    return _embeddings(body) if route == "embeddings" else _compaction(body) if route == "compact" else None


def _embeddings(body: Json) -> Json:
    given = cast(list[object], body["input"]) if isinstance(body["input"], list) else [body["input"]]
    # A list of numbers is one text, in tokens.
    inputs: list[object] = [given] if given and isinstance(given[0], int) else given
    data: list[Json] = []
    for index, one in enumerate(inputs):
        vector = _vector(str(one), body.get("dimensions") or _DIMENSIONS)
        packed = base64.b64encode(struct.pack(f"<{len(vector)}f", *vector)).decode()
        embedding = packed if body.get("encoding_format") == "base64" else vector
        data.append({"object": "embedding", "index": index, "embedding": embedding})
    usage = {"prompt_tokens": len(inputs), "total_tokens": len(inputs)}
    return {"object": "list", "model": body["model"], "data": data, "usage": usage}


def _vector(text: str, dimensions: int) -> list[float]:
    """Has the length 1, and is the same for equal texts."""
    numbers = [byte - 127.5 for byte in hashlib.shake_128(text.encode(errors="replace")).digest(dimensions)]
    length = math.hypot(*numbers)
    return [number / length for number in numbers]


def _compaction(body: Json) -> Json:
    """Keeps what the user has said, and has an opaque item in place of the rest."""
    request = read("responses", "", body).request
    kept: Json = {"type": "message", "role": "user", "status": "completed"}
    output = [
        {**kept, "id": new_id("msg"), "content": [{"type": "input_text", "text": message.text}]}
        for message in request.messages
        if message.role == "user"
    ]
    output.append({"type": "compaction", "id": new_id("cmp"), "encrypted_content": "scripted"})
    head = {"id": new_id("resp"), "object": "response.compaction", "created_at": int(time.time())}
    return {**head, "output": output, "usage": responses_usage(Reply("", [], input_tokens(request), 0))}
