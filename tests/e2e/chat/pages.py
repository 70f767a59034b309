"""One interface over the three stock clients, which run in pages.mjs."""

import copy
import json
import subprocess
import threading
from pathlib import Path

from kit import eventually, npm

CLIENTS = ["ai6", "ai7", "ag-ui"]
SCRIPTS = npm.scripts(Path(__file__).parent)


class Clients:
    """The process that has all pages."""

    def __init__(self, stack):
        pipe = subprocess.PIPE
        self.process = subprocess.Popen(["node", SCRIPTS / "pages.mjs"], stdin=pipe, stdout=pipe, encoding="utf-8")
        stack.enter_context(self.process)
        self.lock = threading.Lock()
        self.pages = []

    def ask(self, command, **options):
        with self.lock:
            print(json.dumps({"command": command, **options}), file=self.process.stdin, flush=True)
            answer = json.loads(self.process.stdout.readline())
        assert "error" not in answer, answer["error"]
        return answer["value"]

    def close_pages(self):
        """Returns what the clients have written to the console, and the responses that contain HIDDEN."""
        leaks = []
        while self.pages:
            page = self.pages.pop()
            page.close()
            responses = (f"{request.get('headers')} {request['text']}" for request in page.traffic())
            leaks += [response for response in responses if "HIDDEN" in response and not page.chat.may_leak]
        return self.ask("warnings") + leaks


class Page:
    """A tab. Its actions return at once; `wait` and `settle` wait for what follows from them.

    Without `recipe` it only notes errors. With the recipe "resume", the AI SDK only resumes after an error, and never
    reads /chat/messages. With `last_only`, the AI SDK posts only the last message.
    """

    def __init__(self, clients, chat, client, *, recipe=True, last_only=False):
        self.clients, self.chat, self.client = clients, chat, client
        self.format = "ag-ui" if client == "ag-ui" else "ai-sdk"
        options = {"url": chat.url, "token": chat.token, "recipe": recipe, "lastOnly": last_only}
        self.number = clients.ask("open", client=client, **options)
        clients.pages.append(self)

    def do(self, command, **options):
        return self.clients.ask(command, page=self.number, **options)

    def send(self, text, files=(), replaces=None):
        """Each file has `name`, `type` and `url`. `replaces` is the id of a message to edit."""
        self.do("send", text=text, files=files, replaces=replaces)
        return self

    def decide(self, approved=True, **reason):
        """Answers all open approvals."""
        approvals = self.look()["approvals"]
        assert approvals, self.describe()
        self.do("decide", decisions=[{"id": id, "approved": approved, **reason} for id in approvals])
        return self

    def regenerate(self):
        self.do("regenerate")
        return self

    def stop(self, **turn):
        """Calls /chat/stop, by default with the id of the last message. Returns `status` and `body`."""
        return self.do("stop", **turn)

    def load(self):
        """Does what a page does when it opens: it reads the messages, and resumes."""
        self.do("load")
        return self

    def resume(self):
        self.do("resume")
        return self

    def reload(self):
        self.close()
        return Page(self.clients, self.chat, self.client).load()

    def close(self):
        self.do("close")

    def cut(self):
        """Breaks the open connections."""
        self.do("cut")

    def cut_after(self, events):
        """Breaks the connection once, in the place of the event that follows so many more."""
        self.do("set", eventsBeforeCut=events)

    def set(self, **settings):
        """Changes `url`, `token`, `recipe` or `isOffline` for later requests."""
        self.do("set", **settings)

    def look(self):
        """`messages`, the `status` of the latest answer, open `approvals`, `errors`, `refusals` and `isBusy`."""
        return self.do("look")

    def traffic(self):
        """Each request with `method`, `url`, `body`, `status`, `headers`, and the `text` of its response so far."""
        return self.do("traffic")

    def received(self):
        """All that the responses have contained so far."""
        return "".join(request["text"] for request in self.traffic())

    def refusals(self):
        return [refusal["status"] for refusal in self.look()["refusals"]]

    def outcomes(self):
        """For each call that has ended, its output, "failed", "unanswered" or "denied"."""
        messages = self.look()["messages"]
        unanswered = "The call has ended without a result, and may have taken effect."
        words = {"The call has failed.": "failed", unanswered: "unanswered", "The call was denied.": "denied"}
        results = [message["content"] for message in messages if message["role"] == "tool"]
        ends = {"output-error": None, "output-denied": "denied", "output-available": None}
        parts = [part for message in messages for part in message.get("parts", []) if part.get("state") in ends]
        return [words.get(text) or json.loads(text) for text in results] + [
            ends[part["state"]] or words.get(part.get("errorText")) or part["output"] for part in parts
        ]

    def inputs(self):
        """The arguments of each call."""
        messages = self.look()["messages"]
        calls = [call for message in messages for call in message.get("toolCalls", [])]
        parts = [part for message in messages for part in message.get("parts", []) if "toolCallId" in part]
        return [json.loads(call["function"]["arguments"]) for call in calls] + [part["input"] for part in parts]

    def describe(self):
        requests = (f"{one['method']} {one['url']} {one['status']}\n{one['text']}" for one in self.traffic()[-4:])
        return "\n".join([json.dumps(self.look()), *requests])

    def wait(self, condition):
        """Waits until the condition holds for `look()`, and returns that."""
        return eventually(self.look, self.describe, holds=condition)

    def wait_for_text(self, text, kind="text"):
        self.wait(lambda seen: (kind, text) in outline(seen["messages"]))

    def rest(self):
        """Waits until the page has nothing more to do."""
        return self.wait(lambda seen: not seen["isBusy"])

    def settle(self):
        """Waits for that, checks that the client has exactly the messages of /chat/messages, and outlines them."""
        messages = self.rest()["messages"]
        recorded = self.chat.messages(self.format)
        assert comparable(messages) == comparable(recorded), self.describe()
        self.do("validate", messages=recorded)
        # No part of a stream can tell AI SDK 6 how an approval was decided, so a replayed denial lacks that member.
        for part in (part for message in messages for part in message.get("parts", [])):
            if part.get("state") == "output-denied":
                part["approval"].setdefault("approved", False)
        self.do("validate", messages=messages)
        return outline(messages)


def comparable(messages):
    """Leaves out where a file's content is, and the approvals of decided calls, which a replay does not repeat."""
    messages = copy.deepcopy(messages)
    for message in messages:
        for part in message.get("parts") or (message["content"] if isinstance(message.get("content"), list) else []):
            if part["type"] == "file":
                del part["url"]
            if "source" in part:
                part["source"] = part["source"]["mimeType"]
            if part.get("state") != "approval-requested":
                part.pop("approval", None)
    return messages


def outline(messages):
    """Messages of either protocol as a list of ("user", text), ("text", text) and ("call", name).

    Reasoning is ("reasoning", text), and a source ("source", its URL or else its title).
    """
    found = []
    for message in messages:
        parts = message.get("parts", message.get("content") or [])
        parts = [{"type": "text", "text": parts}] if isinstance(parts, str) else parts
        if message["role"] == "user":
            found.append(("user", "".join(part.get("text", "") for part in parts)))
        elif message["role"] == "reasoning":
            found.append(("reasoning", message["content"]))
        elif message["role"] == "assistant":
            for part in parts:
                if part["type"] in ("text", "reasoning"):
                    found.append((part["type"], part["text"]))
                elif part["type"].startswith("source-"):
                    found.append(("source", part.get("url") or part["title"]))
                elif part["type"].startswith("tool-"):
                    found.append(("call", part["type"].removeprefix("tool-")))
            sources = message.get("metadata", {}).get("sources", [])
            found += [("source", source.get("url") or source["title"]) for source in sources]
            found += [("call", call["function"]["name"]) for call in message.get("toolCalls", [])]
    return found
