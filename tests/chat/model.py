"""A model that follows a script, and a bank. A test can hold both at any point, and they count what they do."""

import json
import re
import secrets
import threading
from contextlib import suppress
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from frameworks.provider import Account, Request
from frameworks.wires import frame

# The answer of a provider that refuses a request has this in its text.
PROVIDER_ERROR = "HIDDEN-error-of-the-provider"


@dataclass
class Reply:
    """So many words, and then a call of each tool. With `status`, the provider refuses the request instead."""

    words: int = 3
    calls: tuple[str, ...] = ()
    status: int = 200


ANSWER = (Reply(),)
LOOKUP = (Reply(2, ("get_order",)), Reply())
ONE_REFUND = (Reply(1, ("refund",)), Reply())
REFUND = (Reply(2, ("get_order",)), Reply(2, ("refund",)), Reply())


class Script(Account):
    """The replies to a message that contains `ticket`. Each request gets other words, so a repeated one shows.

    The points are "reply R, word W" before each word, "reply R, end" after the last one, and "TOOL begins" and
    "TOOL ends" around a tool's effect. All count from 0. A point that is reached again gets " 2", " 3" and so on.
    `paid` has "reply R" for each request, and `effects` the name of each tool that has had its effect.
    """

    def __init__(self, replies, stop_at):
        super().__init__(stop_at)
        self.replies = replies
        self.breaks_at = None
        """The point in a reply at which the provider hangs up, once."""
        self.texts = {}
        """The whole text of each reply's latest attempt."""

    def words(self, reply, count):
        """The beginning of a reply's text."""
        return "".join(re.findall(r"\S+ ?", self.texts[reply])[:count])

    def held(self):
        assert self.has_stopped.wait(60), f"{self.stop_at} was not reached, only {list(self.points)}"

    def release(self):
        self.move_stop("")


class Model(ThreadingHTTPServer):
    """Speaks Chat Completions, and serves `/tool` for the tools of the apps. `config` is its entry for crane.toml."""

    request_queue_size = 2048

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        more = "max_output = 1000, price = { input = 1, output = 1 }"
        self.config = f'models.m = {{ wire = "openai", url = "{self.url}/v1", model = "m", {more} }}\n'
        self.scripts = {}
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    def script(self, replies=ANSWER, hold=""):
        script = Script(replies, hold)
        self.scripts[script.ticket] = script
        return script

    def release(self):
        for script in self.scripts.values():
            script.release()

    def server_close(self):
        self.release()
        self.shutdown()
        super().server_close()


class Handler(BaseHTTPRequestHandler):
    disable_nagle_algorithm = True

    def handle(self):
        # The node hangs up when it is killed, and when the run is cancelled.
        with suppress(OSError):
            super().handle()

    def log_message(self, format, *args):
        pass

    def do_POST(self):
        length = int(self.headers["content-length"])
        if len(data := self.rfile.read(length)) < length:
            return
        body = json.loads(data)
        if self.path == "/tool":
            self.use_tool(self.server.scripts[body["order"]], body["tool"])
        else:
            self.answer(body)

    def use_tool(self, script, tool):
        script.reach(f"{tool} begins")
        script.effects.append(tool)
        script.reach(f"{tool} ends")
        self.begin(200, "application/json")
        self.wfile.write(b"null")

    def answer(self, body):
        """The last ticket that a user has named chooses the script, and the answers behind it count its replies."""
        script, number = None, 0
        for message in body["messages"]:
            number += message["role"] == "assistant"
            if message["role"] == "user" and (named := re.findall(r"ticket-[0-9a-f]{12}", json.dumps(message))):
                script, number = self.server.scripts[named[-1]], 0
        reply = script.replies[number]
        script.requests.append(Request(self.path, {}, body))
        if reply.status != 200:
            self.begin(reply.status, "application/json")
            self.wfile.write(json.dumps({"error": {"message": PROVIDER_ERROR}}).encode())
            return

        wording = secrets.token_hex(3)
        words = [f"{wording}-{index}é " for index in range(reply.words)]
        script.texts[number] = "".join(words)
        script.paid.append(f"reply {number}")
        self.begin(200, "text/event-stream")
        self.send({"role": "assistant"})
        for index, word in enumerate(words):
            script.reach(point := f"reply {number}, word {index}")
            if script.breaks_at == point:
                script.breaks_at = None
                return
            self.send({"content": word})
        script.reach(f"reply {number}, end")
        for index, tool in enumerate(reply.calls):
            function = {"name": tool, "arguments": json.dumps({"order": script.ticket})}
            call = {"index": index, "id": f"call_{secrets.token_hex(6)}", "type": "function", "function": function}
            self.send({"tool_calls": [call]})
        usage = {"prompt_tokens": 1000, "completion_tokens": 1000, "total_tokens": 2000}
        self.send({}, "tool_calls" if reply.calls else "stop", usage=usage)
        self.wfile.write(frame("[DONE]"))

    def begin(self, status, type):
        self.send_response(status)
        self.send_header("content-type", type)
        self.end_headers()

    def send(self, delta, finish_reason=None, **members):
        head = {"id": "answer", "object": "chat.completion.chunk", "created": 1, "model": "m"}
        choice = {"index": 0, "delta": delta, "finish_reason": finish_reason}
        self.wfile.write(frame({**head, "choices": [choice], **members}))
