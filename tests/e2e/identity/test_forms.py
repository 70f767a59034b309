"""The forms of keys and tokens that providers document, each beside the near misses that stay refused."""

import base64
import time
from collections.abc import Callable
from contextlib import ExitStack
from typing import Any

import httpx
import pytest
from jwts import encode, new_key, sign
from kit import Request, Response, Server
from sites import Site

Me = Callable[..., httpx.Response]
RSA, EC = new_key(), new_key("EC", "P-256")
BRANCH = "repo:example@1/shop@2:ref:refs/heads/main"
# Each entry has its name as its audience.
ENTRIES = {
    "plain": 'roles.read = ["staff"]',
    "people": 'client_id = "web"\nroles.submit = ["staff"]',
    "service": 'client_id = "app"\nconsole = false\nroles.work = ["staff"]',
    "words": 'claims = { groups = "scope", split_groups = true }\nroles.read = ["crane/read"]',
    "mail": 'claims = { groups = "email", ignore_case = true }\nroles.read = ["Kim@example.com"]',
    "github": f'claims.groups = "sub"\nroles.submit = ["{BRANCH}"]',
    "bound": 'claims.tenant = "org"\nroles.read = ["staff"]',
    "keyed": 'claims = { tenant = "org", tenant_from_key = true }\nroles.read = ["staff"]',
}


def published() -> list[dict[str, Any]]:
    rsa, ec = RSA.as_dict(private=False), EC.as_dict(private=False)
    modulus = base64.urlsafe_b64decode(rsa["n"] + "==")
    return [
        rsa | {"kid": "usual"},
        rsa | {"kid": "zero", "n": encode(b"\0" + modulus)},
        rsa | {"kid": "padded", "n": rsa["n"] + "=="},
        rsa | {"kid": "longer", "n": encode(b"\1" + modulus)},
        ec | {"kid": "curve", "x": ec["x"] + "=", "y": ec["y"] + "="},
    ]


@pytest.fixture(scope="module")
def issuer(stack: ExitStack) -> str:
    """Like Kubernetes, it offers each document in one media type."""

    def respond(request: Request) -> Response:
        is_keys = request.path == "/keys"
        offered = "application/jwk-set+json" if is_keys else "application/json"
        if offered not in request.headers["accept"].split(", "):
            return Response(406)
        document = {"keys": published()} if is_keys else {"issuer": server.url, "jwks_uri": f"{server.url}/keys"}
        return Response.json(document, headers={"content-type": offered})

    server = stack.enter_context(Server(respond))
    return server.url


@pytest.fixture(scope="module")
def site(start_site: Callable[[str], Site], issuer: str) -> Site:
    tables = (f'[api.issuers.{name}]\nurl = "{issuer}"\naudience = "{name}"\n{more}' for name, more in ENTRIES.items())
    return start_site("\n".join(['tenants.label = "customer"', *tables]))


@pytest.fixture
def me(site: Site, issuer: str) -> Me:
    def ask(aud: object, kid: str = "usual", key: Any = RSA, **claims: object) -> httpx.Response:
        usual = {"iss": issuer, "aud": aud, "sub": "u", "exp": int(time.time()) + 600, "groups": ["staff"]}
        return site.get(sign({"alg": "ES256" if key is EC else "RS256", "kid": kid}, usual | claims, key), "/me")

    return ask


def test_keys_with_padding_or_a_zero_byte(me: Me) -> None:
    stranger = new_key()
    for kid in ("usual", "zero", "padded"):
        assert [me("plain", kid, key).status_code for key in (RSA, stranger)] == [200, 401], kid
    assert me("plain", "curve", EC).status_code == 200
    assert me("plain", "longer").status_code == 401


def test_an_access_token_without_an_audience_needs_the_configured_client(me: Me) -> None:
    access = {"aud": None, "token_use": "access", "client_id": "app"}
    assert me(**access).json().get("role") == "work"
    assert me(**access | {"client_id": "web"}).json()["role"] == "submit"
    misses = {
        "token_use": [None, "id", "Access", ["access"]],
        "client_id": [None, "", "App", "other", "plain", "service", ["app"]],
        "aud": ["other", "", [], 7],
        "exp": [1],
    }
    for claim, values in misses.items():
        for value in values:
            assert me(**access | {claim: value}).status_code == 401, (claim, value)
    assert '"other"' in me(**access | {"client_id": "other"}).json()["detail"]
    assert me(**access, groups=["guests"]).status_code == 403


def test_the_console_does_not_offer_the_client_of_a_service(site: Site) -> None:
    offered = site.get(None, "/sign-in").text
    assert '"people"' in offered
    assert '"service"' not in offered


def test_the_words_of_a_scope_are_groups_only_by_a_setting(me: Me) -> None:
    assert me("words", scope="openid crane/read").status_code == 200
    for scope in ("crane/reader", "openid,crane/read", "Crane/read", ["openid crane/read"]):
        assert me("words", scope=scope).status_code == 403, scope
    assert me("plain", groups="former staff").status_code == 403


def test_case_is_ignored_only_by_a_setting_and_only_in_ascii(me: Me) -> None:
    assert me("mail", email="kim@Example.com").status_code == 200
    assert me("mail", email="kim@Example.com", email_verified=False).status_code == 403
    assert me("mail", email="\N{KELVIN SIGN}im@example.com").status_code == 403
    assert me("plain", groups=["Staff"]).status_code == 403


def test_the_key_of_an_object_is_a_tenant_only_by_a_setting(me: Me) -> None:
    assert me("keyed", org={"acme": {"id": "7"}}).json().get("tenant") == "acme"
    for org in ({}, {"": {}}, {"acme": {}, "globex": {}}, None):
        assert me("keyed", org=org).status_code == 403, org
    refused = me("bound", org={"acme": {}})
    assert (refused.status_code, "tenant_from_key" in refused.text) == (403, True)


def test_a_refusal_names_the_subject_that_has_no_role(me: Me) -> None:
    assert me("github", sub=BRANCH).status_code == 200
    for subject in ("repo:example/shop:ref:refs/heads/main", BRANCH.replace("@2", "@3")):
        refused = me("github", sub=subject)
        assert (refused.status_code, subject in refused.json()["detail"]) == (403, True)
    assert len(me("github", sub="é" * 2000).json()["detail"]) < 600
