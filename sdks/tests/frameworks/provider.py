"""A fake model provider and a fake bank, which keep an account for each ticket that a request names."""

import json
import re
import secrets
import threading
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import kit
from kit import Response, rules, wires
from kit.wires import Json, Usage

from frameworks import script

KEY = "key-that-only-the-node-has"
PLACEHOLDER = "placeholder-of-the-worker"
OUTPUT_TOKENS = 200
USD_PER_TOKEN = 1e-5

_COUNTS = {"count_tokens": "input_tokens", "input_tokens": "input_tokens", "countTokens": "totalTokens"}


@dataclass
class Request:
    """A request that has reached the provider."""

    path: str
    headers: dict[str, str]
    body: Json

    @property
    def has_key(self) -> bool:
        """Whether it has come through a node."""
        return any(KEY in value for value in self.headers.values())


class Account:
    """What one ticket has caused."""

    def __init__(self, stop_at: str) -> None:
        self.ticket = f"ticket-{secrets.token_hex(6)}"
        self.requests: list[Request] = []
        self.paid: list[str] = []
        """The stage of each answer."""
        self.tokens = 0
        self.effects: list[str] = []
        """The tools whose bodies have run."""
        self.receipts: list[str] = []
        """One for each refund."""
        self.errors: list[tuple[int, dict[str, str], str]] = []
        """The status, the headers and the message of responses that the next requests get instead of answers."""
        self.output_tokens = OUTPUT_TOKENS
        """How many tokens each answer needs. A lower limit cuts it off."""
        self.reported: Json = {}
        """Members that each answer has in place of its own, such as `usage`."""
        self.points: dict[str, Any] = {}
        """The points that were reached, with what the agent has said there. A repeated name gets a number."""
        self.stop_at = stop_at
        self.has_stopped = threading.Event()
        self.may_continue = threading.Event()
        self.lock = threading.Lock()
        self._visits = Counter[str]()

    def reach(self, point: str, data: object = None) -> None:
        """Notes a point. At `stop_at`, blocks until the test lets the agent continue."""
        with self.lock:
            self._visits[point] += 1
            if self._visits[point] > 1:
                point = f"{point} {self._visits[point]}"
            self.points[point] = data
            stops, gate = point == self.stop_at, self.may_continue
            if stops:
                self.has_stopped.set()
        if stops:
            gate.wait()

    def move_stop(self, point: str) -> None:
        """Lets the agent continue to another point."""
        with self.lock:
            if point != self.stop_at:
                self.may_continue.set()
                self.stop_at, self.has_stopped, self.may_continue = point, threading.Event(), threading.Event()


class Provider(kit.Server):
    """Serves any path that ends like a route of a wire, and `/bank` and `/point` for the agents' tools."""

    def __init__(self) -> None:
        # A connection ends with its response, so a process that has warmed up hands none down to its forks.
        super().__init__(self._respond)
        self.accounts: dict[str, Account] = {"": Account("")}
        self.conversations: dict[str, tuple[str, list[str]]] = {}
        """The text and the tools that a later request can name by the id of an answer."""

    def open(self, stop_at: str = "") -> Account:
        """Opens the account of a new ticket."""
        account = Account(stop_at)
        self.accounts[account.ticket] = account
        return account

    def variables(self, key: str) -> dict[str, str]:
        """The environment that leads the official clients here."""
        return {
            "OPENAI_BASE_URL": f"{self.url}/openai/v1",
            "ANTHROPIC_BASE_URL": f"{self.url}/anthropic",
            "GOOGLE_GEMINI_BASE_URL": f"{self.url}/gemini",
            **{f"{name}_API_KEY": key for name in ("OPENAI", "ANTHROPIC", "GEMINI")},
        }

    def models(self, key_file: object) -> str:
        """The tables for crane.toml."""
        price = USD_PER_TOKEN * 1e6
        entries = (
            f"""
            [models.{wire}]
            wire = "{wire}"
            url = "{self.url}/{wire}/{version}"
            model = "*"
            key = "secret://PROVIDER"
            price = {{ input = {price}, output = {price} }}
            """
            for wire, version in (("openai", "v1"), ("anthropic", "v1"), ("gemini", "v1beta"))
        )
        return "".join(entries) + f'[secrets.PROVIDER]\nfile = "{key_file}"\n'

    def _respond(self, request: kit.Request) -> Response:
        body: Json = request.json or {}
        previous = body.get("previous_response_id") or body.get("thread", {}).get("previous_message_id")
        earlier, tools = self.conversations.get(previous, ("", list[str]()))
        said = earlier + json.dumps({name: value for name, value in body.items() if name != "tools"})
        named = re.search(r"ticket-[0-9a-f]{12}", said + request.path)
        account = self.accounts[named[0] if named else ""]

        if request.path == "/point":
            account.reach(body["name"], body.get("data"))
            return Response.json(None)
        if request.path == "/bank":
            receipt = f"RECEIPT-{secrets.token_hex(8)}"
            account.effects.append(body["tool"])
            account.receipts += [receipt] * (body["tool"] == "refund")
            return Response.json(receipt)

        account.requests.append(Request(request.path, request.headers, body))
        *_, model, route = re.split("[/:]", request.path.partition("?")[0])
        if account.errors:
            status, headers, message = account.errors.pop(0)
            return Response.json({"error": {"type": "fake", "message": message}}, status, headers)
        if route in _COUNTS:
            return Response.json({_COUNTS[route]: 7})
        asked = rules.Asked.of(request)
        if asked and (rule := rules.broken_by(asked)):
            return Response.json({"error": {"type": "invalid_request_error", "message": rule.refusal(asked)}}, 400)
        if route in wires.BY_ROUTE:
            signature = rules.signature(asked) if asked else ""
            return self._answer(account, route, {"model": model, **body}, said, _tools(body) or tools, signature)
        return Response.json({"error": {"type": "not_found_error", "message": "the fake has no such route"}}, 404)

    def _answer(
        self, account: Account, route: str, body: Json, said: str, tools: list[str], signature: str
    ) -> Response:
        reply = script.reply(body["model"], account.ticket, said, tools)
        output = min(account.output_tokens, _limit(body) or account.output_tokens)
        usage = Usage(len(said) // 8, output, output < account.output_tokens)
        if route == "embeddings":
            reply, usage = script.Reply("embed"), Usage(usage.input, 0)
        if usage.is_cut:
            reply = script.Reply(f"{reply.stage}, cut off", "As I was about to")
        calls = [kit.Call(*call) for call in reply.calls]
        answer = wires.BY_ROUTE[route](body, kit.Reply(wires.halves(reply.text), calls, usage, signature))
        answer.report(account.reported)
        if route == "responses" or "thread" in body:
            self.conversations[answer.id] = said + json.dumps(reply.calls), tools
        with account.lock:
            account.paid.append(reply.stage)
            account.tokens += usage.total
        account.reach(f"model, {reply.stage}: working")
        if not body.get("stream") and route != "streamGenerateContent":
            return Response.json(answer.whole)

        def frames() -> Iterator[bytes]:
            for number, frame in enumerate(map(wires.frame, answer.events)):
                if number == len(answer.events) // 2:
                    account.reach(f"model, {reply.stage}: streaming")
                yield frame

        return Response(200, frames(), {"content-type": "text/event-stream", "transfer-encoding": "chunked"})


def _tools(body: Json) -> list[str]:
    groups: list[Json] = body.get("tools") or []
    tools = (tool for group in groups for tool in group.get("functionDeclarations", [group]))
    return [tool.get("function", tool).get("name", "") for tool in tools]


def _limit(body: Json) -> int | None:
    settings: Json = {**body, **body.get("generationConfig", {})}
    names = ("max_tokens", "max_completion_tokens", "max_output_tokens", "maxOutputTokens")
    return next((settings[name] for name in names if settings.get(name)), None)
