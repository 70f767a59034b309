"""A provider with the routes that `kit.Model` lacks: Interactions, compaction, and Claude on Bedrock and Vertex AI."""

import json
import uuid
from typing import Any

from kit import Call, Model, Reply, Request, Response, Usage, wires
from kit.model import EVENT_STREAM, refusal

Json = dict[str, Any]

TOKENS = 100
"""What each answer costs."""
_USAGE = Usage(70, 30)
_INTERACTION_USAGE = {"total_input_tokens": 70, "total_output_tokens": 20, "total_thought_tokens": 10}
_REFUND = {"order": "A-17", "cents": 4200}


def provider() -> Model:
    """It calls `refund` if it has tools and no result yet. Each of its texts is another one, as a model's would be."""
    interactions: set[str] = set()
    return Model(lambda request: _answer(request, interactions))


def _answer(request: Request, interactions: set[str]) -> Reply | Response:
    if request.headers.get("content-encoding"):
        return Response.json({})
    route, body = request.path.partition("?")[0].replace(":", "/").rpartition("/")[2], request.json
    text = f"Done {uuid.uuid4().hex}."
    if route == "interactions":
        return _interaction(body, text, interactions)
    if route == "compact":
        return _compaction(body)
    if route in ("invoke", "rawPredict"):
        return Response.json(wires.messages({"model": "claude", **body}, Reply(text, usage=_USAGE)).whole)
    if body.get("tools") and "refunded" not in request.body.decode():
        return Reply(calls=[Call("refund", _REFUND)], usage=_USAGE)
    return Reply(text, usage=_USAGE)


def _compaction(body: Json) -> Response:
    # The parameters of `responses.compact` in openai 3.76 have no limit.
    if "max_output_tokens" in body:
        return refusal(400, "Unknown parameter: 'max_output_tokens'.")
    id = uuid.uuid4().hex
    output = [*body["input"], {"type": "compaction", "id": f"cmp_{id}", "encrypted_content": id}]
    usage = {"input_tokens": 70, "output_tokens": 30, "total_tokens": TOKENS}
    return Response.json({"id": id, "object": "response.compaction", "created_at": 1, "output": output, "usage": usage})


def _interaction(body: Json, text: str, known: set[str]) -> Response:
    if body.get("previous_interaction_id") not in (None, *known):
        return refusal(404, "no such interaction")
    known.add(id := uuid.uuid4().hex)
    first: Json = {"type": "model_output"}
    rest: Json = {"content": [{"type": "text", "text": text}]}
    status, deltas = "completed", [{"type": "text", "text": piece} for piece in (text[:5], text[5:])]
    if body.get("tools") and "refunded" not in json.dumps(body["input"]):
        first, rest = {"type": "function_call", "id": id[:8], "name": "refund", "arguments": {}}, {"arguments": _REFUND}
        status, deltas = "requires_action", [{"type": "arguments_delta", "arguments": json.dumps(_REFUND)}]
    ended = {"id": id, "model": body.get("model"), "status": status, "usage": _INTERACTION_USAGE}
    if not body.get("stream"):
        return Response.json({**ended, "steps": [first | rest]})
    events: list[tuple[str, Json]] = [
        ("interaction.created", {"interaction": {"id": id, "status": "in_progress"}}),
        ("step.start", {"index": 0, "step": first}),
        *(("step.delta", {"index": 0, "delta": delta}) for delta in deltas),
        ("step.stop", {"index": 0}),
        ("interaction.completed", {"interaction": ended}),
    ]
    frames = [f"event: {name}\ndata: {json.dumps({**event, 'event_type': name})}\n\n" for name, event in events]
    return Response(200, "".join([*frames, "event: done\ndata: [DONE]\n\n"]).encode(), EVENT_STREAM)
