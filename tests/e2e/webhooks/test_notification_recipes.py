"""The recipes of examples/notifications, against fakes of Slack and of a mail service."""

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from kit import ROOT, Node, Request
from receivers import ALLOW, Receivers
from slack_sdk.models.blocks import Block

RECIPES = ROOT / "examples/notifications"
SECRETS = """
secrets.SLACK_WEBHOOK = { env = "SLACK_WEBHOOK_URL", hosts = ["127.0.0.1"] }
secrets.MAIL_KEY = { env = "RESEND_API_KEY", hosts = ["127.0.0.1"] }
"""
QUESTION = "Refund <!channel> 41 €? answer://pay " + "Very long. " * 400


@contextmanager
def subscribed(folder: Path, recipe: str) -> Iterator[tuple[Node, Receivers]]:
    """A node with a recipe as its page sets it up, but for the address of the service and shorter pauses."""
    with Receivers() as server:
        variables = {"SLACK_WEBHOOK_URL": f"{server.url}/services/T0/B0/token", "RESEND_API_KEY": "re_example"}
        with Node(folder, ALLOW + SECRETS, variables) as node:
            text = (RECIPES / f"{recipe}.yaml").read_text().replace("https://api.resend.com", server.url)
            (folder / "recipe.yaml").write_text(text.replace("initial: 5s", "initial: 10ms"))
            node.ready().crane("plans", "put", recipe, "recipe.yaml")
            node.crane("subscriptions", "put", recipe, "--plan", recipe, "--event", "wait.opened", "--links")
            yield node, server


def approve_through(node: Node, server: Receivers, path: str, link_in: Callable[[Request], str]) -> list[Request]:
    """Lets the service refuse the first request, and approves a run with the link in the second. Returns both."""
    server.statuses[path] = [503]
    run = node.api("POST", "/runs", {"plan": {"steps": [{"id": "pay", "wait": {"approval": QUESTION}}]}})["run_id"]
    requests = server.at(path, 2)
    link = link_in(requests[1])
    form = {"content-type": "application/x-www-form-urlencoded"}
    assert node.send("POST", link.removeprefix(node.url), "approved=true", form).status == 200
    node.until(run, "completed")
    [delivery] = node.api("GET", f"/runs?label=subscription_run={run}&label=subscription={node.folder.name}")
    node.until(delivery["run_id"], "completed")
    assert link[-32:] not in node.ask("GET", f"/runs/{delivery['run_id']}/events").text
    return requests


def slack_link(request: Request) -> str:
    for block in Block.parse_all(request.json["blocks"]):
        block.validate_json()
    return re.findall(r"^<(\S+)\|Open the question>$", request.json["blocks"][1]["text"]["text"])[0]


def test_slack_gets_the_question_as_plain_text_with_its_link(tmp_path: Path) -> None:
    with subscribed(tmp_path / "slack", "slack") as (node, server):
        posted = approve_through(node, server, "/services/T0/B0/token", slack_link)[1].json
        assert posted["blocks"][0]["text"] == {"type": "plain_text", "text": QUESTION[:3000]}
        node.crane("subscriptions", "test", "slack")
        assert slack_link(server.received[-1]) == "https://crane.example"


def test_a_mail_has_the_question_and_its_link_and_is_repeated_with_its_key(tmp_path: Path) -> None:
    with subscribed(tmp_path / "mail", "mail") as (node, server):
        refused, sent = approve_through(node, server, "/emails", lambda mail: mail.json["text"].split()[-1])
        assert sent.headers["authorization"] == "Bearer re_example"
        assert (refused.headers["idempotency-key"], refused.body) == (sent.headers["idempotency-key"], sent.body)
        assert sent.json["to"] == ["team@example.com"] and sent.json["text"].startswith(QUESTION)
