"""Workflows with a hook, a tenant and approvers. They are in apps/customers.py and its twin."""

import hashlib
import hmac
import json
import subprocess
from collections.abc import Iterator
from contextlib import closing
from functools import cache
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import pytest

import crane
from workflows.sites import Case, Site, ask, until

pytestmark = pytest.mark.server_rule

SECRET = "what the shop signs with"
TOKENS = {"admin": 'role = "admin"', "boss": 'role = "operate"', "clerk": 'role = "submit"\ngroups = ["finance"]'}


def token(name: str) -> str:
    return f"the-token-of-the-{name}"


@cache
def tokens() -> str:
    config = ""
    for name, rights in TOKENS.items():
        command = [crane.testing.binary(), "config", "token", "--stdin"]
        digest = subprocess.check_output(command, input=token(name), text=True).partition("blake3:")[2][:64]
        config += f'[api.tokens.{name}]\nhash = "blake3:{digest}"\n{rights}\n'
    return config


@pytest.fixture
def shop(language: str, tmp_path: Path) -> Iterator[Site]:
    (tmp_path / "secret").write_text(SECRET)
    config = f'[tenants]\nlabel = "customer"\n[secrets.SHOP]\nfile = "{tmp_path}/secret"\nhooks = ["shop"]\n{tokens()}'
    with (
        crane.testing.server(config=config) as server,
        closing(Site(language, tmp_path, server, token("admin"))) as site,
    ):
        site.spawn("shop", app="customers")
        yield site


def send(site: Site, secret: str = SECRET, **event: str) -> tuple[int, Any]:
    body = json.dumps({"id": "1", "type": "paid", "customer": "acme", "text": "${run.id}", **event}).encode()
    signature = hmac.new(secret.encode(), body, hashlib.sha256).hexdigest()
    with closing(HTTPConnection(site.server.url.removeprefix("http://"))) as connection:
        connection.request("POST", "/hooks/shop", body, {"content-type": "application/json", "x-signature": signature})
        response = connection.getresponse()
        return response.status, json.load(response)


def case_of(site: Site, run_id: str, flow: str) -> Case:
    return Case(site, site.api("GET", f"/runs/{run_id}"), flow)


def test_starts_one_run_for_tenant_when_hook_is_signed(shop: Site):
    assert send(shop, "another secret")[0] == 401
    assert send(shop, type="viewed") == (200, {"ignored": True})
    assert shop.api("GET", "/runs") == []

    status, first = send(shop)
    assert status == 202
    assert case_of(shop, first["run_id"], "shop").result() == {"tenant": "acme", "text": "${run.id} of acme"}

    # The hook is part of the declaration, so it outlives the worker and the node.
    shop.kill()
    shop.restart_node()
    assert send(shop, text="again") == (200, {**first, "duplicate": True})
    status, second = send(shop, id="2", customer="globex", text="late")
    assert status == 202
    shop.revive("shop")
    assert case_of(shop, second["run_id"], "shop").result() == {"tenant": "globex", "text": "late of globex"}
    assert len(shop.api("GET", "/runs")) == 2


def test_lets_only_approvers_decide(shop: Site):
    case = case_of(shop, shop.api("POST", "/runs", {"workflow": "shop_refund"})["run_id"], "shop_refund")

    def approve(step: str, name: str) -> int:
        until(lambda: f"shop_refund.{step}" in [wait["step"] for wait in shop.api("GET", "/waits")], case.describe)
        return ask(shop.server.url, "POST", f"{case.path}/steps/shop_refund.{step}/approve", {}, token(name))[0]

    assert approve("approval.1", "admin") == 403
    assert approve("approval.1", "boss") < 300
    assert (approve("refund.1", "admin"), approve("refund.1", "boss"), case.effects()) == (403, 403, [])
    assert approve("refund.1", "clerk") < 300
    assert (case.result(), case.effects()) == (["boss", 5], ["refund:5"])
