"""Stands for a language model, and speaks OpenAI's Chat Completions. It goes by a few words of the last message."""

import ast
import json
import re
import time
from contextlib import suppress
from http.server import BaseHTTPRequestHandler
from typing import Any

PORT = 8092
SECONDS_A_WORD = 0.05


def reply(messages: list[dict[str, Any]]) -> str | tuple[str, dict[str, str | int]]:
    """Returns a text, or a tool with its arguments."""
    said = [message["content"] for message in messages if message["role"] == "user"]
    if messages[-1]["role"] == "tool":
        return report(messages[-1]["content"])
    if due := re.match("This reminder is due: (.*)", said[-1]):
        return f"Here is your reminder: {due[1]}."
    if wish := re.search(r"remind me (?:of|to) (.+) in (\d+) second", said[-1], re.IGNORECASE):
        return "remind", {"about": wish[1], "seconds": int(wish[2])}
    if order := re.search(r"\b[A-Z]-\d+", said[-1].upper()):
        return "refund", {"order": order[0]}
    if re.search("order|refund", said[-1], re.IGNORECASE):
        return "orders", {}
    if "first" in said[-1]:
        return f"Your first message was “{said[0]}”."
    return "Hello! I can list your orders, refund one of them, or repeat your first message."


def report(result: str) -> str:
    """Returns the result of a tool in words."""
    if result.startswith("[{"):
        items = [f"{one['item']} for {one['euros']} EUR ({one['order']})" for one in ast.literal_eval(result)]
        return f"You have ordered {' and '.join(items)}. For a refund, tell me the number of the order."
    if result == "[]":
        return "You have no orders."
    if re.search("on their way|no order|reminder is set", result):
        return result.strip('"')
    return "All right, I have refunded nothing."


class Model(BaseHTTPRequestHandler):
    """Streams each answer word by word."""

    def do_POST(self) -> None:
        messages = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["messages"]
        answer = reply(messages)
        with suppress(ConnectionError):
            self.send_response(200)
            self.send_header("Content-Type", "text/event-stream")
            self.end_headers()
            if isinstance(answer, str):
                for word in re.findall(r"\S+\s*", answer):
                    self.send_chunk({"delta": {"content": word}})
                    time.sleep(SECONDS_A_WORD)
            else:
                function = {"name": answer[0], "arguments": json.dumps(answer[1])}
                call = {"index": 0, "id": f"call-{len(messages)}", "function": function}
                self.send_chunk({"delta": {"tool_calls": [call]}})
            usage = {"prompt_tokens": len(json.dumps(messages)) // 4, "completion_tokens": 25}
            self.send_chunk({"delta": {}, "finish_reason": "stop" if isinstance(answer, str) else "tool_calls"}, usage)
            self.wfile.write(b"data: [DONE]\n\n")

    def send_chunk(self, choice: dict[str, Any], usage: dict[str, int] | None = None) -> None:
        self.wfile.write(f"data: {json.dumps({'choices': [{'index': 0, **choice}], 'usage': usage})}\n\n".encode())

    def log_message(self, format: str, *args: object) -> None:
        pass
