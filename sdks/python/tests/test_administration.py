"""The client with tenants, caps, subscriptions, hooks, follow links and erasing, and with nodes that lack them."""

import json
import threading
from collections.abc import Generator, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.request import ProxyHandler, build_opener

import pytest

import crane
from crane.sync import Client

ECHO = [{"id": "a", "tool": "echo", "input": {"text": "hi"}}]
CONFIG = """
tenants = { label = "customer" }
tools.http.allow = ["127.0.0.1"]
secrets.SHOP = { file = "crane.toml", hooks = ["order"] }
"""

worker = crane.Worker()


@worker.workflow
def read(letter: crane.File) -> str:
    return letter.read().decode()


@pytest.fixture(scope="module")
def client() -> Iterator[Client]:
    with crane.testing.server(worker, config=CONFIG) as server, server.client() as client:
        yield client


@contextmanager
def serving(*responses: tuple[int, object]) -> Generator[tuple[str, list[str]], None, None]:
    """Yields the address of a server that gives these responses, and the paths of its requests."""
    paths: list[str] = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.rfile.read(int(self.headers.get("content-length", 0)))
            status, body = responses[len(paths)]
            paths.append(self.path)
            self.send_response(status)
            self.end_headers()
            self.wfile.write(json.dumps(body).encode())

        do_POST = do_GET

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}", paths
        server.shutdown()


def refusal(parameter: str) -> tuple[int, object]:
    return 400, {"error_type": "bad_request", "detail": "unknown parameter", "details": {"parameter": parameter}}


def test_asks_for_no_total_until_a_node_refuses_that():
    with serving((200, []), refusal("status"), refusal("total"), (200, []), (200, [])) as (url, paths):
        client = Client(url)
        assert client.list() == []
        with pytest.raises(crane.ApiError):
            client.list(status="lost")
        assert client.list() == client.list() == []
    assert [path.endswith("&total=false") for path in paths] == [True, True, True, False, False]


def test_gives_runs_a_priority(client: Client):
    client.put_plan("echo", ECHO)
    run = client.submit(ECHO, priority="high", wait=60)
    runs = [run, client.fork(run, priority="low"), client.run_plan("echo", priority="low"), client.submit(ECHO)]
    assert [run.priority for run in runs] == ["high", "low", "low", None]


def test_keeps_a_file_for_its_tenant_and_follows_the_run(client: Client):
    letter = crane.File.from_bytes(b"Dear Acme", "letter.txt", tenant="acme")
    handle = read.options(labels={"customer": "acme"}, priority="low").start(letter)
    assert (handle.result(), handle.get().priority) == ("Dear Acme", "low")
    with pytest.raises(crane.ApiError, match="404"):
        read.options(labels={"customer": "acme"}).run(client.upload(b"Dear Globex", name="a.txt", tenant="globex"))

    link = handle.follow_link(ttl=60)
    assert link.expires_at < client.follow_link(handle, ttl="2h", answer=True, steps=["read"]).expires_at
    with build_opener(ProxyHandler({})).open(link.url) as stream:
        assert any(b"Dear Acme" in line for line in stream)


def test_weighs_and_erases_tenants(client: Client):
    name = "a/b & c"
    assert client.put_tenant(name, weight=3).weight == client.tenant(name).weight == 3
    assert (name, 3) in [(tenant.name, tenant.weight) for tenant in client.tenants(sort="cost", limit=50)]
    first, second = (client.submit(ECHO, labels={"customer": name}, key=key, wait=60) for key in "12")
    assert client.wait(client.erase(first)).result["runs"] == 1
    assert [run.run_id for run in client.list(labels={"customer": name})] == [second.run_id]
    with pytest.raises(crane.ApiError, match="410 gone"):
        client.submit(ECHO, labels={"customer": name}, key="1")
    assert client.wait(client.erase_tenant(name)).status == "completed"
    assert client.list(labels={"customer": name}) == []


def test_stores_and_removes_caps(client: Client):
    limits: dict[str, Any] = {"parallel": 2, "rate": "5/1m", "burst": 3, "tokens": "900/1m", "token_burst": 70}
    cap = client.put_cap("smart", on="model:*", per="tenant", **limits)
    assert cap.model_dump(include={"on", "per", *limits}) == {"on": ["model:*"], "per": "tenant", **limits}
    assert [cap.name for cap in client.caps()] == [client.cap("smart").name] == ["smart"]
    client.delete_cap("smart")
    assert client.caps() == []


def test_manages_a_subscription(client: Client):
    with serving((200, {})) as (url, paths):
        made = client.put_subscription("ops", url=f"{url}/in", events="wait.opened", labels={"a": "b"}, links=True)
        assert (made.events, made.labels, made.links) == (["wait.opened"], {"a": "b"}, True)
        assert made.secret and client.rotate_subscription("ops").secret not in (None, made.secret)
        assert [one.secret for one in (*client.subscriptions(), client.subscription("ops"))] == [None, None]
        delivery = client.test_subscription("ops", wait=60)
        assert (delivery.status, paths) == ("completed", ["/in"])
    assert [run.run_id for run in client.list(labels={"subscription": "ops"})] == [delivery.run_id]
    client.delete_subscription("ops")
    assert client.subscriptions() == []


def test_tries_a_hook_and_lists_refusals(client: Client):
    hook = {"verify": {"hmac": "x-signature"}, "secrets": ["SHOP"], "input": {"n": "${body.n}"}}
    client.put_plan("order", {"hook": hook, "steps": ECHO})
    run_id = client.try_hook("order", {"n": 7}).run_id
    assert run_id and client.wait(run_id).input == {"n": 7}
    url = client.follow_link(run_id).url.partition("/follow/")[0]
    for _ in range(2):
        with pytest.raises(OSError, match="401"):
            build_opener(ProxyHandler({})).open(f"{url}/hooks/order", b"{}")
    assert [one.reason for one in client.refused_hooks(hook="order", limit=1)] == ["no_signature"]
    assert client.refused_hooks(hook="other") == []


@pytest.mark.parametrize("approvers", [{}, {"groups": []}, {"groups": "finance"}, {"group": ["a"]}, ["finance"]])
def test_refuses_approvers_that_restrict_nothing(approvers: Any):
    with pytest.raises(TypeError, match="approvers"):
        crane.step(approvers=approvers)(lambda: None)


def test_passes_approvers_to_agents_and_keeps_their_approval():
    finance: crane.Approvers = {"groups": ["finance"]}
    tool = crane.Worker().tool(name="pay")(lambda: None)
    step = crane.agent_step("a", prompt="", tools=[tool.options(approvers=finance), tool.for_agent(approvers=finance)])
    assert [entry["approvers"] for entry in step["input"]["tools"]] == [finance, finance]
    with pytest.raises(ValueError, match="needs no approval"):
        tool.options(approvers=finance).options(approve=False)
