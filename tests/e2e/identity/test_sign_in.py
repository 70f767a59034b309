"""The node's part of a sign-in: it lists the providers, and exchanges the code that a page has got."""

import pytest
from jwts import claims_of
from kit import eventually
from providers import SECRET, Mock, OidcProvider

PAGE = "http://127.0.0.1:9/"


@pytest.fixture(scope="module")
def entries(stack, nodejs, oidc, mock):
    """The provider, the client and the secret of each entry. A registered client of the mock has a real secret."""
    registered = mock.http.post(mock.endpoints["registration_endpoint"], json={"redirect_uris": [PAGE]}).json()
    return {
        "public": (oidc, "crane", None),
        "basic": (OidcProvider(stack, nodejs, ["client_secret_basic"], oidc), "confidential", SECRET),
        "post": (OidcProvider(stack, nodejs, ["client_secret_post"], oidc), "confidential", SECRET),
        "mock": (mock, registered["client_id"], registered["client_secret"]),
        "wrong-oidc": (oidc, "confidential", "HIDDEN-wrong"),
        "wrong-mock": (mock, registered["client_id"], "HIDDEN-wrong"),
        "none-oidc": (oidc, "confidential", None),
        "none-mock": (mock, registered["client_id"], None),
        "fails": (Mock(stack, like=mock), "crane", SECRET),
        "down": (Mock(stack, like=mock), "crane", SECRET),
    }


@pytest.fixture(scope="module")
def site(start_site, entries, oidc):
    settings = oidc.settings("services", 'roles.read = ["services"]')
    for name, (provider, client, secret) in entries.items():
        settings += provider.settings(name, f'client_id = "{client}"\nroles.submit = ["finance"]')
        settings += f'client_secret = "{secret}"\n' if secret else ""
        settings += 'scopes = ["openid", "groups"]\n' if name == "post" else ""
    entries["down"][0].down()
    site = start_site(settings)
    eventually(lambda: sum("scope" in entry for entry in site.get(None, "/sign-in").json()) == len(entries) - 1)
    yield site
    assert "HIDDEN" not in site.log


@pytest.fixture
def code(site, entries):
    """Signs in at the provider of an entry, as the node's list tells a page to."""

    def code(name, groups=("finance",)):
        [entry] = [entry for entry in site.get(None, "/sign-in").json() if entry["name"] == name]
        provider = entries[name][0]
        provider.account("ada", {"email": "ada@example.com", "groups": groups})
        return provider.code("ada", entry["client_id"], PAGE, entry["scope"])

    return code


def exchange(site, name, body):
    response = site.post(None, f"/sign-in/{name}", body)
    assert "HIDDEN" not in response.text
    assert ("eyJ" in response.text) == response.is_success, response.text
    return response


def test_the_list_needs_no_token_and_shows_no_secret(site, entries, oidc):
    response = site.get(None, "/sign-in")
    listed = {entry["name"]: entry for entry in response.json()}
    assert {name: entry["client_id"] for name, entry in listed.items()} == {name: entries[name][1] for name in entries}
    assert [secret for *_, secret in entries.values() if secret and secret in response.text] == []
    assert listed["public"]["authorization_endpoint"] == oidc.endpoints["authorization_endpoint"]
    assert set(listed["public"]["scope"].split()) == {"openid", "email", "profile", "groups"}
    assert set(listed["mock"]["scope"].split()) == {"openid", "email", "profile"}
    assert listed["post"]["scope"] == "openid groups"
    assert not {"authorization_endpoint", "scope"} & set(listed["down"])


@pytest.mark.parametrize("name", ["public", "basic", "post", "mock"])
def test_a_code_gives_an_id_token_once(site, entries, code, name):
    body = code(name)
    response = exchange(site, name, body)
    assert (response.status_code, list(response.json())) == (200, ["id_token"]), response.text
    assert "no-store" in response.headers.get("cache-control", "")
    assert "set-cookie" not in response.headers
    token = response.json()["id_token"]
    assert claims_of(token)["iss"] == entries[name][0].url
    assert site.get(token, "/me").json()["role"] == "submit"
    assert exchange(site, name, body).status_code == 401
    assert [text for text in (token, body["code"], body["code_verifier"]) if text in site.log] == []


@pytest.mark.parametrize("name", ["wrong-oidc", "wrong-mock", "none-oidc", "none-mock"])
def test_a_wrong_or_missing_secret_is_named(site, code, name):
    response = exchange(site, name, code(name))
    assert response.is_error
    assert "invalid_client" in response.json()["detail"]


@pytest.mark.parametrize("name", ["public", "mock"])
def test_each_part_of_the_exchange_has_to_fit(site, code, name):
    wrong = [{"code": "other"}, {"nonce": "other"}, {"nonce": ""}, {"redirect_uri": f"{PAGE}other"}]
    # The mock does not know PKCE.
    wrong += [{"code_verifier": "x" * 43}] if name == "public" else []
    for change in wrong:
        assert exchange(site, name, code(name) | change).is_client_error, change
    assert exchange(site, name, code(name)).is_success


@pytest.mark.parametrize("name", ["public", "mock"])
def test_a_person_without_a_role_gets_no_token(site, code, name):
    response = exchange(site, name, code(name, ["staff"]))
    assert (response.status_code, "groups" in response.json()["detail"]) == (403, True)


def test_bad_requests_do_not_reach_the_provider(site, oidc, code):
    body = code("public")
    oidc.requests.clear()
    assert [exchange(site, name, body).status_code for name in ("unknown", "services")] == [404, 404]
    for member in body:
        assert exchange(site, "public", {name: body[name] for name in body if name != member}).status_code in (400, 422)
    assert exchange(site, "public", body | {"code": "x" * 1_000_000}).is_client_error
    assert oidc.requests == []
    assert (exchange(site, "public", body).is_success, oidc.requests) == (True, ["/token"])


def test_the_node_checks_what_the_provider_answers(site, entries, code, oidc):
    provider, path = entries["fails"][0], "/oauth2/token"
    body = code("fails")
    token = exchange(site, "fails", body).json()["id_token"]
    provider.answer(path, {"id_token": provider.altered(token)})
    assert exchange(site, "fails", body).is_success
    wrong = [provider.altered(token, **change) for change in ({"nonce": None}, {"aud": "other"}, {"exp": 1})]
    wrong += [provider.altered(token, {"kid": provider.key.kid}, oidc.key), oidc.altered(token, iss=oidc.url)]
    for other in wrong:
        provider.answer(path, {"id_token": other})
        assert exchange(site, "fails", body).status_code == 401, claims_of(other)

    oidc.requests.clear()
    elsewhere = (307, [("location", oidc.endpoints["token_endpoint"])], b"")
    for answer in [(200, [], b"{}"), (200, [], b"<h1>Maintenance</h1>"), (500, [], b""), elsewhere]:
        provider.answers[path] = answer
        assert exchange(site, "fails", body).is_error, answer
    assert oidc.requests == [], "the code and the secret go only to the token endpoint"
    provider.down()
    assert [exchange(site, name, body).status_code for name in ("fails", "down")] == [503, 503]
