"""The node and the official clients of both SDKs agree on which errors leave an MCP call in doubt.

mcp_errors.json has the cases. `except` names the clients that see other evidence, and so come to the opposite verdict:
Python's hides most statuses behind the code -32603, and the node does not check a result against its schema.
"""

import json
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from kit import Request, Response, Server

import crane
from frameworks.lab import Lab, Ticket

CASES: dict[str, Any] = {
    one["name"]: one for one in json.loads(Path(__file__).with_name("mcp_errors.json").read_text())
}
APPS = {"python": "mcp_python", "typescript": "mcp_node"}
TOOL = {
    "name": "refund",
    "inputSchema": {"type": "object"},
    "outputSchema": {"type": "object", "properties": {"id": {"type": "integer"}}},
}
RESULTS: dict[str, Any] = {
    "initialize": {
        "protocolVersion": "2025-11-25",
        "capabilities": {"tools": {}},
        "serverInfo": {"name": "shop", "version": "1"},
    },
    "tools/list": {"tools": [TOOL]},
}


class Gateway:
    """A server with the tool `refund`, which has no hints. It answers each ticket as the ticket's case says."""

    def __init__(self) -> None:
        self.cases: dict[str, Any] = dict(CASES)
        self.calls = Counter[str]()
        self.url = ""

    def answer(self, request: Request) -> Response:
        if request.method != "POST":
            return Response(405)
        message = request.json
        if "id" not in message:
            return Response(202)
        head = {"jsonrpc": "2.0", "id": message["id"]}
        if message["method"] in RESULTS:
            return Response.json(head | {"result": RESULTS[message["method"]]})
        if message["method"] != "tools/call":
            return Response.json(head | {"error": {"code": -32601, "message": "unknown method"}})
        self.calls[ticket := message["params"]["arguments"]["ticket"]] += 1
        case = self.cases[ticket]
        if case.get("closes"):
            raise ConnectionAbortedError
        if members := {name: case[name] for name in ("result", "error") if name in case}:
            return Response.json(head | members, case.get("status", 200))
        kind = "application/json" if "json" in case else "text/html"
        return Response(case["status"], case.get("json", "<html>Sorry</html>").encode(), {"content-type": kind})

    def start(self, lab: Lab, flow: str, case: str) -> Ticket:
        """Starts a run, which waits at its start until its case is known here."""
        ticket = lab.start(flow, "start")
        self.cases[ticket.account.ticket] = CASES[case]
        ticket.account.may_continue.set()
        return ticket


@pytest.fixture
def gateway() -> Iterator[Gateway]:
    gateway = Gateway()
    with Server(gateway.answer) as server:
        gateway.url = f"{server.url}/mcp"
        yield gateway


def expect_table(client: str, gateway: Gateway, runs: dict[str, dict[str, Any]]) -> None:
    """A call that is not in doubt is in no list. One that is has an unknown outcome, which holds a second call."""
    found = {name: (bool(run.get("unknown_outcomes")), bool(run.get("possible_effects"))) for name, run in runs.items()}
    wanted = {name: case["in_doubt"] != (client in case.get("except", ())) for name, case in CASES.items()}
    assert {name: unknown or (possible and "possible") for name, (unknown, possible) in found.items()} == wanted
    assert list(gateway.calls.values()) == [1] * len(CASES)


def test_the_node_follows_the_table(gateway: Gateway):
    # Each case has a server of its own, so that no breaker opens.
    config = "".join(f"[mcp.s{number}]\nurl = '{gateway.url}'\nstartup_wait = '2m'\n" for number in range(len(CASES)))
    with crane.testing.server(config=config) as node, node.client() as client:
        steps = ({"id": "a", "tool": f"s{n}.refund", "input": {"ticket": name}} for n, name in enumerate(CASES))
        runs = [client.submit([step]) for step in steps]
        expect_table("node", gateway, {n: client.wait(run).model_dump() for n, run in zip(CASES, runs, strict=True)})


@pytest.mark.parametrize("client", APPS)
def test_an_sdk_follows_the_table(lab: Lab, gateway: Gateway, client: str):
    flow, again = f"{APPS[client]}.refund", f"{APPS[client]}.refund_again"
    lab.hire(flow, again, mcp=gateway.url)
    tickets = {name: gateway.start(lab, flow, name) for name in CASES}
    expect_table(client, gateway, {name: ticket.settle() for name, ticket in tickets.items()})

    timed_out, refused = (gateway.start(lab, again, name) for name in ("status 504", "code -32602"))
    timed_out.held()
    refused.end("failed")
    assert [gateway.calls[one.account.ticket] for one in (timed_out, refused)] == [1, 2]
