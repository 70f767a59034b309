"""Subscriptions of real nodes. `standardwebhooks` checks every signature."""

import json
import os
import re
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
from kit import ROOT, Node, Request, cluster, eventually, reserve_port, run_crane
from receivers import ALLOW, Receivers
from standardwebhooks import Webhook, WebhookVerificationError

APPROVAL = {"id": "pay", "wait": {"approval": "Pay 41 €?"}}
JSON = {"content-type": "application/json"}


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with Node(tmp_path_factory.mktemp("node"), ALLOW) as node:
        yield node


@pytest.fixture
def server() -> Iterator[Receivers]:
    with Receivers() as server:
        yield server


def subscribe(node: Node, server: Receivers, name: str, *events: str, **more: object) -> Webhook:
    """Subscribes the path /NAME to the runs with the label case=NAME."""
    body = {"url": f"{server.url}/{name}", "events": events, "labels": {"case": name}, **more}
    return Webhook(node.api("PUT", f"/subscriptions/{name}", body)["secret"])


def start(node: Node, name: str, *steps: object, **more: object) -> str:
    return node.api("POST", "/runs", {"plan": {"steps": steps, **more}, "labels": {"case": name}})["run_id"]


def verified(webhook: Webhook, request: Request) -> Any:
    return webhook.verify(request.body, request.headers)


def click(node: Node, link: str, body: object) -> int:
    return node.send("POST", link.removeprefix(node.url), json.dumps(body), JSON).status


def everything_about(node: Node, run: str) -> str:
    return "".join(node.ask("GET", f"/runs/{run}{part}").text for part in ("", "/events", "/input"))


def test_an_approval_is_reported_and_its_link_answers_it(node: Node, server: Receivers) -> None:
    webhook = subscribe(node, server, "approval", "wait.opened", "wait.closed", "run.completed", links=True)
    start(node, "another", APPROVAL)
    run = start(node, "approval", APPROVAL)
    [request] = server.at("/approval", 1)
    opened = verified(webhook, request)
    data = opened["data"]
    assert (opened["type"], data["run_id"], data["step"], data["text"]) == ("wait.opened", run, "pay", "Pay 41 €?")
    with pytest.raises(WebhookVerificationError):
        webhook.verify(request.body.replace(b"41", b"14"), request.headers)

    assert "Pay 41 €?" in node.send("GET", data["link"].removeprefix(node.url)).text
    assert click(node, data["link"], {"approved": "perhaps"}) == 422
    assert click(node, data["link"], {"approved": True}) == 200
    assert click(node, data["link"], {"approved": False}) == 409
    assert "This was approved" in node.send("GET", data["link"].removeprefix(node.url)).text
    later = [verified(webhook, one) for one in server.at("/approval", 3)[1:]]
    later.sort(key=lambda message: message["data"]["seq"])
    outline = [(message["type"], message["data"]["reason"]) for message in later]
    assert outline == [("wait.closed", "approved"), ("run.completed", None)]


def test_no_run_shows_a_link_or_a_secret_even_if_the_receiver_echoes_it(node: Node, server: Receivers) -> None:
    subscribe(node, server, "echoed", "wait.opened", links=True)
    server.statuses["/echoed"] = [400]
    start(node, "echoed", APPROVAL)
    [first] = server.at("/echoed", 1)
    delivery = first.headers["webhook-id"]
    node.until(delivery, "waiting")
    node.crane("runs", "try-now", delivery)
    node.until(delivery, "completed")
    assert [(one.headers["webhook-id"], one.body) for one in server.at("/echoed")] == [(delivery, first.body)] * 2
    shown = everything_about(node, delivery) + node.ask("GET", "/subscriptions").text + node.log
    assert "responded with 400" in shown and "answer://" in shown
    assert first.json["data"]["link"][-32:] not in shown and "whsec_" not in shown


def test_waits_of_children_are_reported_and_their_ends_are_not(node: Node, server: Receivers) -> None:
    subscribe(node, server, "family", "wait.opened", "run.completed", links=True)
    child = {"steps": [{"id": "colour", "wait": {"ask": "Which?"}}]}
    parent = start(node, "family", {"id": "c", "plan": "asks", "child_runs": True}, plans={"asks": child})
    data = server.at("/family", 1)[0].json["data"]
    assert (data["parent_id"], data["kind"]) == (parent, "ask")
    assert click(node, data["link"], "red") == 200
    assert server.at("/family", 2)[1].json["data"]["run_id"] == parent
    assert len(node.api("GET", "/runs?label=subscription=family")) == 2


def test_an_approval_with_approvers_has_no_link(node: Node, server: Receivers) -> None:
    subscribe(node, server, "approvers", "wait.opened", links=True)
    start(node, "approvers", {"id": "pay", "wait": {"approval": "Pay?", "approvers": {"groups": ["finance"]}}})
    assert server.at("/approvers", 1)[0].json["data"]["link"] is None


def test_both_secrets_sign_after_a_rotation(node: Node, server: Receivers) -> None:
    old = subscribe(node, server, "rotated", "run.failed")
    new = Webhook(node.crane("subscriptions", "rotate", "rotated").stdout.strip())
    node.crane("subscriptions", "test", "rotated")
    [request] = server.at("/rotated")
    assert [verified(one, request)["type"] for one in (old, new)] == ["subscription.test"] * 2
    assert "signs until" in node.crane("subscriptions", "show", "rotated").stdout


def test_a_redirect_is_a_failure(node: Node, server: Receivers) -> None:
    subscribe(node, server, "moved", "run.failed")
    server.statuses["/moved"] = [307]
    assert "redirects are not followed" in node.crane("subscriptions", "test", "moved", code=1).stderr
    assert [one.path for one in server.received] == ["/moved"]


def test_a_paused_subscription_is_resumed_and_its_failed_deliveries_are_sent(node: Node, server: Receivers) -> None:
    webhook = subscribe(node, server, "gone", "run.failed")
    server.statuses["/gone"] = [410]
    failed_runs = node.metric('crane_runs_finished_total{outcome="failed"}')
    run = start(node, "gone", {"id": "a", "tool": "calculator", "input": {"expression": "1 / 0"}})
    delivery = server.at("/gone", 1)[0].headers["webhook-id"]
    node.until(delivery, "failed")
    assert re.search(r"gone +paused", node.crane("subscriptions", "list").stdout)
    assert node.metric('crane_subscriptions{state="paused"}') == 1
    assert node.metric('crane_runs_finished_total{outcome="failed"}') == failed_runs + 1
    assert delivery not in node.ask("GET", "/runs?status=failed").text

    options = ["--url", f"{server.url}/back", "--event", "run.failed", "--label", "case=gone"]
    assert node.crane("subscriptions", "put", "gone", *options).stdout == ""
    node.crane("runs", "bulk", "retry", "--label", "subscription=gone", "--status", "failed", "--expect", "1")
    data = verified(webhook, server.at("/back", 1)[0])["data"]
    assert (data["run_id"], data["step"], data["reason"]) == (run, "a", "step_failed")


def test_a_failing_handler_and_its_children_notify_nobody(node: Node) -> None:
    asks = {"steps": [{"id": "w", "wait": {"ask": "?"}, "timeout": "10ms"}]}
    node.api("PUT", "/plans/handler", {"plans": {"p": asks}, "steps": [{"id": "c", "plan": "p", "child_runs": True}]})
    body = {"plan": "handler", "events": ["run.failed", "run.cancelled", "wait.opened"], "labels": {"case": "loop"}}
    assert "secret" not in node.api("PUT", "/subscriptions/loop", body)
    node.api("DELETE", f"/runs/{start(node, 'loop', {'id': 'w', 'wait': {'signal': 's'}})}")
    eventually(lambda: node.api("GET", "/runs?label=subscription=loop&status=failed"))
    assert len(node.api("GET", "/runs?label=subscription=loop")) == 1
    assert node.ask("POST", "/subscriptions/loop/rotate").status == 409


def test_a_run_that_a_handler_starts_is_not_reported_to_its_subscription(tmp_path: Path) -> None:
    (tmp_path / "worker.py").write_text(
        "import crane\nworker = crane.Worker()\n"
        "@worker.workflow\ndef page() -> None: raise ValueError('down')\n"
        "@worker.workflow\ndef handler(type: str, timestamp: str, data: dict) -> None: page.start()\n"
        "worker.run()\n"
    )
    with Node(tmp_path, ALLOW) as node, Receivers() as server:
        environment = {**os.environ, "CRANE_SERVER": node.ready().url}
        with subprocess.Popen([sys.executable, "worker.py"], cwd=tmp_path, env=environment) as worker:
            try:
                eventually(lambda: all(node.ask("GET", f"/tools/{name}").status == 200 for name in ("page", "handler")))
                node.api("PUT", "/subscriptions/a", {"plan": "handler", "events": ["run.failed"]})
                node.api("PUT", "/subscriptions/b", {"url": f"{server.url}/b", "events": ["run.failed"]})
                node.api("POST", "/runs", {"workflow": "page"})
                eventually(lambda: len(node.api("GET", "/runs?label=subscription=b&status=completed")) >= 2)
                handlers = node.api("GET", "/runs?label=subscription=a")
                assert len({run["labels"]["subscription_run"] for run in handlers}) == 1
            finally:
                worker.kill()


def test_a_delivery_does_not_wait_for_a_cap_on_runs(node: Node, server: Receivers) -> None:
    subscribe(node, server, "capped", "wait.opened")
    node.api("PUT", "/caps/starts", {"on": ["runs"], "rate": "1/1h"})
    try:
        run = start(node, "capped", APPROVAL)
        assert server.at("/capped", 1)[0].json["data"]["run_id"] == run
    finally:
        node.api("DELETE", "/caps/starts")


@pytest.mark.parametrize(
    ("change", "advice"),
    [
        ({"url": None}, "neither url nor plan"),
        ({"plan": "p"}, "both url and plan"),
        ({"url": None, "plan": "missing"}, "unknown plan"),
        ({"url": "shop"}, "invalid url"),
        ({"url": "http://127.0.0.2/"}, "private or special address"),
        ({"events": []}, "no event is given"),
        ({"events": ["run.faild"]}, "did you mean"),
        ({"events": ["subscription.test"]}, "unknown event"),
        ({"links": True}, "only wait.opened has a link"),
        ({"labels": {"a=b": "c"}}, "must not be empty or contain"),
        ({"event": "run.failed"}, "unknown field"),
    ],
)
def test_a_wrong_subscription_is_refused_with_advice(node: Node, change: dict[str, object], advice: str) -> None:
    response = node.ask("PUT", "/subscriptions/wrong", {"url": "http://127.0.0.1/", "events": ["run.failed"], **change})
    assert (response.status, advice in response.text) == (422, True), response.text
    assert node.ask("GET", "/subscriptions/wrong").status == 404


def test_the_receiver_of_the_manual_works(node: Node) -> None:
    page = (ROOT / "docs/notifications.md").read_text()
    [source] = [block for block in re.findall(r"(?s)```python\n(.*?)```", page) if "standardwebhooks" in block]
    port = node.resources.enter_context(reserve_port())
    options = ["--url", f"http://127.0.0.1:{port}", "--event", "run.failed", "--label", "case=manual"]
    secret = node.crane("subscriptions", "put", "manual", *options).stdout.strip()
    variables = {**os.environ, "WEBHOOK_SECRET": secret, "PORT": str(port)}

    def listens() -> bool:
        with suppress(OSError), socket.create_connection(("127.0.0.1", port)):
            return True
        return False

    with subprocess.Popen([sys.executable, "-c", source], env=variables, stdout=subprocess.PIPE, text=True) as receiver:
        try:
            eventually(listens)
            node.crane("subscriptions", "test", "manual")
        finally:
            receiver.kill()
        assert receiver.communicate()[0].startswith("subscription.test This is a test")


def test_a_cluster_reports_every_run_although_a_node_is_killed(tmp_path: Path, server: Receivers) -> None:
    with cluster(tmp_path, ALLOW) as nodes:
        webhook = subscribe(nodes[0], server, "all", "run.completed")
        for node in nodes:
            eventually(lambda node=node: node.metric('crane_subscriptions{state="active"}') == 1)
        sleeps = [{"id": "w", "wait": f"{10 * (40 - n)}ms"} for n in range(40)]
        runs = {start(nodes[0], "all", sleep) for sleep in sleeps}
        server.at("/all", 1)
        nodes[2].kill()

        def reported() -> dict[str, str]:
            return {one.headers["webhook-id"]: verified(webhook, one)["data"]["run_id"] for one in server.at("/all")}

        eventually(lambda: set(reported().values()) == runs, lambda: runs - set(reported().values()))
        assert len(reported()) == len(runs)


def test_a_node_sends_what_commands_on_its_directory_have_left(tmp_path: Path, server: Receivers) -> None:
    def crane(*arguments: str) -> str:
        return run_crane(tmp_path, *arguments).stdout

    (tmp_path / "crane.toml").write_text(ALLOW)
    secret = crane("subscriptions", "put", "local", "--url", f"{server.url}/local", "--event", "run.completed")
    crane("run", "--prompt", "calculate 1 + 1")
    with Node(tmp_path, ALLOW):
        assert verified(Webhook(secret.strip()), server.at("/local", 1)[0])["type"] == "run.completed"
