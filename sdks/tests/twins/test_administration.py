"""The client with tenants, caps, subscriptions, hooks, follow links and erasing, and with nodes that lack them."""

from typing import Any

import kit
import pytest

from twins.remote import api, app, native, raises
from twins.sdk import Sdk

pytestmark = pytest.mark.short_with(way=["undisturbed"])

ECHO = {"steps": [{"id": "a", "tool": "echo", "input": {"text": "hi"}}]}


def test_asks_for_no_total_until_a_node_refuses_that(sdk: Sdk):
    def refusal(parameter: str) -> kit.Response:
        error = {"error_type": "bad_request", "detail": "unknown parameter", "details": {"parameter": parameter}}
        return kit.Response.json(error, 400)

    empty = kit.Response.json([])
    responses = [empty, refusal("status"), refusal("total"), empty, empty]
    with kit.Server(lambda _: responses.pop(0)) as older:
        client = sdk.client_of(older.url)
        assert client.list() == []
        with raises(status=400):
            client.list(status="lost")
        assert client.list() == client.list() == []
    assert [request.path.endswith("&total=false") for request in older.requests] == [True, True, True, False, False]


def test_gives_runs_a_priority(sdk: Sdk):
    client = sdk.client
    client.put_plan("echo", ECHO)
    run = client.submit(plan=ECHO, priority="high", wait="60s")
    runs = [run, client.fork(run, priority="low"), client.run_plan("echo", priority="low"), client.submit(plan=ECHO)]
    assert [run.priority for run in runs] == ["high", "low", "low", None]


def test_keeps_a_file_for_its_tenant_and_follows_the_run(sdk: Sdk):
    of_acme = sdk.read.options(labels={"customer": "acme"}, priority="low")
    handle = of_acme.start(letter=api.File.from_bytes(app.encode("Dear Acme"), "letter.txt", tenant="acme"))
    assert (handle.result(), handle.get().priority) == ("Dear Acme", "low")
    with raises(match="404"):
        of_acme.run(letter=app.client.upload(app.encode("Dear Globex"), name="a.txt", tenant="globex"))

    link = handle.follow_link(ttl=native("60", "60_000"))
    assert link.expires_at < sdk.client.follow_link(handle, ttl="2h", answer=True, steps=["read"]).expires_at
    assert b"Dear Acme" in kit.fetch(link.url).body


def test_weighs_and_erases_tenants(sdk: Sdk):
    client, name = sdk.client, "a/b & c"
    labels = {"customer": name}
    assert client.put_tenant(name, weight=3).weight == client.tenant(name).weight == 3
    assert (name, 3) in [(tenant.name, tenant.weight) for tenant in client.tenants(sort="cost", limit=50)]
    first, second = (client.submit(plan=ECHO, labels=labels, key=key, wait="60s") for key in "12")
    assert client.wait(client.erase(first)).result["runs"] == 1
    assert [run.run_id for run in client.list(labels=labels)] == [second.run_id]
    with raises(match="410 gone", status=410):
        client.submit(plan=ECHO, labels=labels, key="1")
    assert client.wait(client.erase_tenant(name)).status == "completed"
    assert client.list(labels=labels) == []


def test_stores_and_removes_caps(sdk: Sdk):
    client = sdk.client
    limits = {"per": "tenant", "parallel": 2, "rate": "5/1m", "burst": 3, "tokens": "900/1m", "token_burst": 70}
    assert client.put_cap("smart", on="model:*", **limits).items() >= {"on": ["model:*"], **limits}.items()
    assert [cap.name for cap in client.caps()] == [client.cap("smart").name] == ["smart"]
    client.delete_cap("smart")
    assert client.caps() == []


def test_manages_a_subscription(sdk: Sdk):
    client = sdk.client
    with kit.Server(lambda _: kit.Response.json({})) as receiver:
        url = f"{receiver.url}/in"
        made = client.put_subscription("ops", url=url, events="wait.opened", labels={"a": "b"}, links=True)
        assert (made.events, made.labels, made.links, made.secret[:6]) == (["wait.opened"], {"a": "b"}, True, "whsec_")
        assert client.rotate_subscription("ops").secret not in (None, made.secret)
        assert client.subscriptions() == [stored := client.subscription("ops")] and stored.secret is None
        delivery = client.test_subscription("ops", wait="60s")
        assert (delivery.status, [request.path for request in receiver.requests]) == ("completed", ["/in"])
    assert [run.run_id for run in client.list(labels={"subscription": "ops"})] == [delivery.run_id]
    client.delete_subscription("ops")
    assert client.subscriptions() == []


def test_tries_a_hook_and_lists_refusals(sdk: Sdk):
    client = sdk.client
    hook = {"verify": {"hmac": "x-signature"}, "secrets": ["SHOP"], "input": {"n": "${body.n}"}}
    client.put_plan("order", {"hook": hook, **ECHO})
    assert client.wait(client.try_hook("order", {"n": 7}).run_id).input == {"n": 7}
    assert [kit.fetch(f"{sdk.url}/hooks/order", {"n": n}).status for n in range(2)] == [401, 401]
    assert [one.reason for one in client.refused_hooks(hook="order", limit=1)] == ["no_signature"]
    assert client.refused_hooks(hook="other") == []


def test_refuses_approvers_that_restrict_nothing_and_passes_the_others_to_agents(sdk: Sdk):
    mistakes: list[Any] = [{}, {"groups": []}, {"groups": "finance"}, {"group": ["a"]}, ["finance"]]
    for approvers in mistakes + [{"notSubmitter": True}, None] * (sdk.language == "typescript"):
        with raises("TypeError", "approvers"):
            sdk.new_step(approvers=approvers)
    finance = {"groups": ["finance"]}
    with raises(match="needs no approval"):
        sdk.new_step(approvers=finance).options(approve=False)
    tools = [app.for_agent(app.look, approvers=finance)]
    tools += [app.look.options(approvers=finance)] * (sdk.language == "python")
    entries = sdk.crane.agent_step("a", prompt="", tools=tools).input.tools
    assert [entry.approvers for entry in entries] == [finance] * len(tools)
