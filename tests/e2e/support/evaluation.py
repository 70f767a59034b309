"""Evaluates the support desk as its README does, and checks that only the model hears of that."""

import json
import subprocess
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

import crane
from fakes import model, web
from fakes.company import Company
from kit import eventually
from start import HERE, Node, start, stop, subscribe

TICKETS = 5
requests: list[str] = []


def serve(port: int, name: str, respond: Callable[..., object]) -> None:
    web.serve(port, lambda *request: requests.append(name) or respond(*request))


def evaluate(node: Node, plan: Path) -> tuple[int, dict[str, Any]]:
    """Returns the exit code and the result."""
    options = ["--of-plan", "ticket", "--last", "20", "--plan", plan]
    options += ["--score", HERE / "helpful.yaml", "--min", "helpful=0.9", "--output", "json", "--server", node.url]
    ended = subprocess.run([crane.testing.binary(), "eval", "run", *options], stdout=subprocess.PIPE)
    return ended.returncode, json.loads(ended.stdout)


def check(node: Node, folder: Path) -> None:
    node.store(HERE / "ticket.yaml")
    subscribe([node])
    with crane.sync.Client(node.url) as client:
        for number in range(TICKETS):
            run = node.send({"id": f"T-{number}", "email": f"c{number}@example.com", "text": "Where is my teapot?"})
            next(event for event in client.events(run) if (event.type, event.step) == ("step_waiting", "approval"))
            client.approve(run, "approval")
            assert client.wait(run).status == "completed"
    eventually(lambda: company.chat, holds=lambda chat: len(chat) >= TICKETS)
    assert len(company.mails) == TICKETS and {"company", "model"} == set(requests)
    requests.clear()

    code, result = evaluate(node, HERE / "ticket.yaml")
    assert (code, result["counts"]["same"], requests) == (0, TICKETS, []), (result, requests)

    edited = folder / "edited.yaml"
    edited.write_text((HERE / "ticket.yaml").read_text().replace(" Check the parcel and the handbook first.", ""))
    code, result = evaluate(node, edited)
    helpful = result["scores"]["helpful"]
    assert (code, helpful["before"], helpful["after"], helpful["worse"]) == (1, 1, 0, TICKETS), result
    assert requests == ["model"] * TICKETS, requests
    print(f"evaluation: the edit makes {TICKETS} answers worse, and only the model was asked")


company = Company(show=lambda _: None)
serve(web.COMPANY_PORT, "company", company.respond)
serve(web.MODEL_PORT, "model", model.respond)
with tempfile.TemporaryDirectory() as data:
    nodes = [Node(0, Path(data))]
    try:
        start(nodes)
        check(nodes[0], Path(data))
    finally:
        stop(nodes)
