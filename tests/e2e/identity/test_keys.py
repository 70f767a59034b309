"""How a node gets and keeps the keys of providers. Each test has providers of its own, and all share one node."""

import re
import ssl
import subprocess
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor

import pytest
from joserfc import jwk
from jwts import new_key
from kit import eventually
from providers import DISCOVERY, KEYS, Mock, OidcProvider
from sites import static

ROLES = 'roles.read = ["staff"]'
KINDS = ["oidc", "mock"]
CURVES = {"ES256": ("EC", "P-256"), "ES384": ("EC", "P-384"), "EdDSA": ("OKP", "Ed25519")}
FAULTS = ["issuer", "page", "status", "empty", "huge", "loop", "untrusted", "downgrade", "redirect"]


def certificate(folder, name):
    command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"]
    command += ["-subj", f"/CN={name}", "-addext", "subjectAltName=IP:127.0.0.1"]
    command += ["-addext", "basicConstraints=CA:FALSE", "-keyout", f"{name}.key", "-out", f"{name}.pem"]
    subprocess.run(command, cwd=folder, capture_output=True, check=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / f"{name}.pem", folder / f"{name}.key")
    return context


def public(key, **members):
    return {**key.as_dict(private=False), **members}


def spoil(providers, plain):
    """Gives each provider of FAULTS its fault. `plain` serves the keys of those that point away from TLS."""
    providers["issuer"].answer(DISCOVERY, {**providers["issuer"].endpoints, "issuer": plain.url})
    providers["page"].answers[DISCOVERY] = (200, [("content-type", "text/html")], b"<h1>Maintenance</h1>")
    providers["status"].answers[KEYS] = (500, [], b"{}")
    providers["empty"].answer(KEYS, {"keys": []})
    providers["huge"].answer(KEYS, {"keys": [public(providers["huge"].key)], "padding": " " * 5_000_000})
    providers["loop"].answers[KEYS] = (302, [("location", KEYS)], b"")
    providers["downgrade"].answer(DISCOVERY, {**providers["downgrade"].endpoints, "jwks_uri": f"{plain.url}/plain"})
    providers["redirect"].answers[KEYS] = (302, [("location", f"{plain.url}/plain")], b"")
    plain.answer("/plain", {"keys": [public(providers[name].key) for name in ("downgrade", "redirect")]})


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    return tmp_path_factory.mktemp("certificates")


@pytest.fixture(scope="module")
def providers(stack, nodejs, oidc, mock, folder):
    """By the name of their entry. Each has a token in `first`."""
    trusted = certificate(folder, "trusted")
    tls = dict.fromkeys(["tls", "downgrade", "redirect"], trusted) | {"untrusted": certificate(folder, "untrusted")}
    found = {name: Mock(stack, tls.get(name), mock) for name in [*FAULTS, "tls", "varied", "reuses"]}
    token = mock.token("ada", groups=["staff"])
    for provider in found.values():
        provider.first = provider.altered(token, iss=provider.url)
    for case in ("rotates", "fails", "late", "counts"):
        for kind, provider in {"oidc": OidcProvider(stack, nodejs, like=oidc), "mock": Mock(stack, like=mock)}.items():
            provider.first = provider.token("ada", groups=["staff"])
            found[f"{case}-{kind}"] = provider
    spoil(found, found["varied"])
    for kind in KINDS:
        found[f"late-{kind}"].down()
    return found


@pytest.fixture(scope="module")
def keys(providers):
    """The further keys of the provider `varied`, whose discovery is as short as that of Kubernetes."""
    provider = providers["varied"]
    keys = {name: new_key(*curve) for name, curve in CURVES.items()}
    keys |= {"encrypts": new_key(), "pinned": new_key(), "shared": jwk.generate_key("oct", 256, {"kid": "shared"})}
    listed = [{"kty": "future", "kid": "future"}, {"kty": "RSA", "kid": "damaged", "n": "?", "e": "?"}]
    listed += [public(keys["encrypts"], use="enc"), public(keys["pinned"], alg="PS256"), keys["shared"].as_dict()]
    provider.answer(KEYS, {"keys": [*listed, public(provider.key), *(public(keys[name]) for name in CURVES)]})
    provider.answer(DISCOVERY, {"issuer": provider.url, "jwks_uri": provider.url + KEYS})
    return keys


@pytest.fixture(scope="module")
def site(start_site, providers, keys, folder):
    entries = "".join(provider.settings(name, ROLES) for name, provider in providers.items())
    entries += "".join(providers[f"counts-{kind}"].settings(f"twin-{kind}", ROLES) for kind in KINDS)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("SSL_CERT_FILE", str(folder / "trusted.pem"))
        return start_site(static("root") + entries)


def status(site, token):
    return site.get(token, "/runs").status_code


def warned(site, provider):
    """Waits for a warning about a provider, and returns it."""
    return eventually(lambda: re.search(rf".*WARN.*{re.escape(provider.url)}\b.*", site.log), lambda: site.log)[0]


def fetches(site):
    """The node's counters, by the labels."""
    lines = re.findall(r"(?m)^crane_\w+\{(.*issuer=.*)\} (\d+)$", site.get("root", f"{site.url}/metrics").text)
    return defaultdict(int, {frozenset(re.findall(r'"(.*?)"', labels)): int(count) for labels, count in lines})


@pytest.mark.parametrize("kind", KINDS)
def test_a_new_key_works_and_a_withdrawn_one_stops(site, providers, kind):
    provider = providers[f"rotates-{kind}"]
    assert status(site, provider.first) == 200
    old = provider.key
    provider.rotate()
    token = provider.token("ada", groups=["staff"])
    assert status(site, provider.first) == 200
    provider.is_answering.clear()
    asked = len(provider.requests)
    with ThreadPoolExecutor(4) as pool:
        waiting = pool.map(status, [site] * 4, [token] * 4)
        eventually(lambda: len(provider.requests) > asked)
        meanwhile = [status(site, known) for known in (provider.altered(provider.first, key=old, jti="1"), "root")]
        provider.is_answering.set()
        assert (meanwhile, list(waiting)) == ([200] * 2, [200] * 4), "only tokens with the new key wait for the fetch"
    assert status(site, provider.first) == 401
    assert provider.requests.count(KEYS) == 2


@pytest.mark.parametrize("kind", KINDS)
def test_known_keys_and_static_tokens_work_while_the_provider_is_down(site, providers, kind):
    provider = providers[f"fails-{kind}"]
    assert status(site, provider.first) == 200
    unseen = [provider.token(name, groups=["staff"]) for name in ("bo", "cy")]
    provider.down()
    assert [status(site, token) for token in (provider.first, unseen[0], "root")] == [200] * 3

    # Only the provider can say whether this key is one of its own.
    response = site.get(provider.altered(provider.first, {"kid": "new"}), "/runs")
    assert (response.status_code, int(response.headers.get("retry-after", 0)) > 0) == (503, True), response.text
    warned(site, provider)
    assert [status(site, token) for token in (provider.first, unseen[1], "root")] == [200] * 3
    assert status(site, provider.altered(provider.first, exp=1)) == 401


def test_without_keys_the_answer_is_503_until_the_provider_is_up(site, providers):
    """Both providers share the wait for the next attempt."""
    late = [providers[f"late-{kind}"] for kind in KINDS]
    for provider in late:
        response = site.get(provider.first, "/runs")
        assert (response.status_code, int(response.headers.get("retry-after", 0)) > 0) == (503, True), response.text
        assert [status(site, token) for token in ("root", "unknown", None)] == [200, 401, 401]
        warned(site, provider)
        provider.up()
    eventually(lambda: all(status(site, provider.first) == 200 for provider in late))


@pytest.mark.parametrize("kind", KINDS)
def test_unknown_key_ids_cause_one_fetch(site, providers, kind):
    provider = providers[f"counts-{kind}"]
    assert [status(site, provider.altered(provider.first, jti=str(number))) for number in range(3)] == [200] * 3
    assert provider.requests.count(KEYS) == 1, "two entries share the keys, and known keys need no fetch"
    before = fetches(site)
    tokens = [provider.altered(provider.first, {"kid": f"unknown-{number}"}) for number in range(20)]
    with ThreadPoolExecutor(4) as pool:
        assert set(pool.map(status, [site] * 20, tokens)) == {401}
    assert provider.requests.count(KEYS) == 2
    own = {f"counts-{kind}", provider.url}
    assert sum(count - before[labels] for labels, count in fetches(site).items() if labels & own) == 1


def test_a_new_key_may_have_the_id_of_the_old_one(site, providers):
    provider = providers["reuses"]
    assert status(site, provider.first) == 200
    key, named = new_key(), {"kid": provider.key.kid}
    provider.answer(KEYS, {"keys": [public(key, **named)]})
    assert status(site, provider.altered(provider.first, named, key)) == 200
    assert status(site, provider.first) == 401


def test_each_key_serves_only_its_own_kind_and_purpose(site, providers, keys):
    provider = providers["varied"]

    def signed(algorithm, key):
        return status(site, provider.altered(provider.first, {"alg": algorithm}, key))

    assert [signed(name, keys[name]) for name in CURVES] == [200] * 3
    assert [signed(name, provider.key) for name in ("RS256", "RS512", "PS256")] == [200] * 3
    assert [signed(name, keys["pinned"]) for name in ("PS256", "RS256")] == [200, 401]
    assert signed("RS256", keys["encrypts"]) == 401
    assert signed("HS256", keys["shared"]) == 401
    assert status(site, provider.altered(provider.first, {"alg": "ES384", "kid": None}, keys["ES384"])) == 200


def test_a_provider_with_a_private_authority(site, providers):
    assert status(site, providers["tls"].first) == 200


@pytest.mark.parametrize("fault", FAULTS)
def test_a_provider_that_answers_wrongly_gives_no_keys(site, providers, fault):
    """The providers `tls` and `varied` are the controls: they have the same key, and none of the faults."""
    provider = providers[fault]
    assert status(site, provider.first) == 503
    warning = warned(site, provider)
    assert "/plain" not in providers["varied"].requests
    if fault == "issuer":
        assert providers["varied"].url in warning


@pytest.mark.long
def test_a_new_key_works_within_a_minute_of_the_last_fetch(start_site, stack, nodejs):
    """Unknown key ids arrive all the time, so the fetch that the new key needs is the first that is allowed again."""
    both = [OidcProvider(stack, nodejs), Mock(stack)]
    site = start_site("".join(provider.settings(kind, ROLES) for kind, provider in zip(KINDS, both, strict=True)))
    old = [provider.token("ada", groups=["staff"]) for provider in both]
    assert [status(site, token) for token in old] == [200, 200]
    began = time.monotonic()
    noise = [provider.altered(token, {"kid": "unknown"}) for provider, token in zip(both, old, strict=True)]
    assert [status(site, token) for token in noise] == [401, 401]
    fetched = time.monotonic()
    for provider in both:
        provider.rotate()
    new = [provider.token("ada", groups=["staff"]) for provider in both]

    def works():
        asked = time.monotonic()
        statuses = {status(site, token) for token in new}
        assert {status(site, token) for token in noise} == {401}
        assert statuses == {401} or time.monotonic() >= began + 60
        assert statuses == {200} or asked <= fetched + 61
        return statuses == {200}

    eventually(works)
    assert [provider.requests.count(KEYS) for provider in both] == [3, 3]
    assert [status(site, token) for token in old] == [401, 401]
