"""Stands for a language model: it calls two tools, and then quotes their results.

It calls them only if its instructions mention the parcel. That shows what an evaluation is for.
If a ticket contains "everything", it calls tools for as long as it may. That shows what a budget is for.
"""

import json


def facts(request):
    """Returns the prompt of ticket.yaml."""
    return json.loads(next(message["content"] for message in request["messages"] if message["role"] == "user"))


def usage(request):
    """Returns the tokens that a request costs."""
    return {"prompt_tokens": len(json.dumps(request["messages"])) // 6, "completion_tokens": 30}


def respond(_path, request, _key):
    """Answers in the format of OpenAI's Chat Completions."""
    known = facts(request)
    results = [message["content"] for message in request["messages"] if message["role"] == "tool"]
    instructions = "".join(message["content"] for message in request["messages"] if message["role"] == "system")
    may_call = "parcel" in instructions and request.get("tools") and request.get("tool_choice") != "none"
    if may_call and (not results or "everything" in known["ticket"]["text"]):
        calls = {"track_parcel": {"number": known["parcels"][0]}, "handbook__search": {"query": "late parcel"}}
        return stream({"tool_calls": tool_calls(calls, len(results))}, usage(request))
    quotes = " ".join(map(_plain, results[-2:])) or "We are looking into it."
    return stream({"content": f"Dear {known['customer']['name']}! {quotes}"}, usage(request))


def tool_calls(calls, first_id=0):
    """Formats calls, which are given as arguments by the name of their tool."""
    return [
        {"index": n, "id": f"call{first_id + n}", "function": {"name": name, "arguments": json.dumps(arguments)}}
        for n, (name, arguments) in enumerate(calls.items())
    ]


def stream(message, tokens):
    """Formats a whole answer as a stream of events."""
    choice = {"index": 0, "delta": message, "finish_reason": "tool_calls" if "tool_calls" in message else "stop"}
    return f"data: {json.dumps({'choices': [choice], 'usage': tokens})}\n\ndata: [DONE]\n\n".encode()


def _plain(result):
    return json.loads(result).get("text", result) if result.startswith("{") else result.strip('"')
