"""Which tokens of a provider a node accepts. Each wrong token differs from an accepted one in one respect."""

import hmac
import json
import time
from contextlib import ExitStack

import pytest
from jwts import LEEWAY, claims_of, encode, new_key
from kit import bearer
from providers import KEYS, Mock
from sites import static

ROLES = 'roles = { admin = ["platform"], operate = ["support"], submit = ["finance"], read = ["/Audit team"] }'
APPROVAL = {"steps": [{"id": "w", "wait": {"approval": "Refund?"}}]}


@pytest.fixture(scope="module")
def site(start_site, oidc, mock):
    return start_site(static("root") + oidc.settings("oidc", ROLES) + mock.settings("mock", ROLES))


@pytest.fixture(scope="module")
def tokens(oidc, mock):
    return {one: one.token("ada", email="ada@example.com", groups=["finance"]) for one in (oidc, mock)}


@pytest.fixture
def token(site, tokens, provider):
    """The control: the node accepts it, also once it is signed again."""
    token = tokens[provider]
    assert site.get(token, "/me").status_code == 200
    assert site.get(provider.altered(token), "/me").status_code == 200
    return token


@pytest.fixture(scope="module")
def stranger(stack):
    """A provider that the node does not know."""
    return Mock(stack)


def refusal(site, token):
    response = site.get(token, "/me")
    assert (response.status_code, response.json().get("error_type")) == (401, "unauthorized"), response.text
    assert response.headers["www-authenticate"].startswith("Bearer")
    assert token not in response.text + site.log
    return response.json()["detail"]


def test_a_token_becomes_a_caller(site, token):
    me = site.get(token, "/me").json()
    assert (me["role"], me["groups"], me["token_required"]) == ("submit", ["finance"], True)
    assert me["name"].startswith("ada@example.com [")
    assert me["expires_at"].startswith(time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(claims_of(token)["exp"])))
    assert "expires_at" not in site.get("root", "/me").json()
    assert token not in site.log


def test_groups_give_roles(site, provider):
    run = site.submit("root", plan=APPROVAL)
    site.when("root", run, "waiting")
    requests = [("GET", "/runs", None), ("POST", "/runs", {"plan": APPROVAL})]
    requests += [("POST", f"/runs/{run}/pause", None), ("PUT", "/plans/refund", APPROVAL)]
    for allowed, group in enumerate(["/Audit team", "finance", "support", "platform"], 1):
        token = provider.token("bo", groups=["staff", group])
        statuses = [site.request(token, method, path, json=body).status_code for method, path, body in requests]
        assert [status // 100 for status in statuses[:allowed]] == [2] * allowed, (group, statuses)
        assert statuses[allowed:] == [403] * (4 - allowed), (group, statuses)


def test_signing_in_grants_nothing(site, provider, token):
    wrong = [[], ["Finance"], ["finance "], ["financ"], "finance platform", {"finance": True}, [["finance"]], 7, None]
    for other in [provider.token("cy", groups=["staff"]), *(provider.altered(token, groups=one) for one in wrong)]:
        for path in ("/me", "/runs"):
            response = site.get(other, path)
            assert (response.status_code, "groups" in response.json()["detail"]) == (403, True), claims_of(other)


def test_the_access_token_of_a_service(site, oidc):
    me = site.get(oidc.access_token("crane", groups=["finance"]), "/me").json()
    assert (me["role"], me["name"].split(" [")[0]) == ("submit", "service")
    refusal(site, oidc.access_token("billing", groups=["finance"]))


def test_a_token_with_many_groups(site, provider, token):
    groups = [f"{number:036}" for number in range(200)]
    assert site.get(provider.altered(token, groups=[*groups, "finance"]), "/me").json()["role"] == "submit"


def test_another_audience(site, provider, token):
    assert "aud" in refusal(site, provider.token("ada", client="other", groups=["finance"]))
    for audience in (None, [], "", "Crane", "crane other", ["other"], 7):
        refusal(site, provider.altered(token, aud=audience))
    assert site.get(provider.altered(token, aud=["other", "crane"]), "/me").status_code == 200


def test_another_issuer(site, provider, token, tokens, stranger):
    foreign = stranger.token("ada", groups=["finance"])
    stranger.requests.clear()
    assert "iss" in refusal(site, foreign)
    [neighbor] = set(tokens) - {provider}
    for issuer in (None, "", f"{provider.url}/", f"{provider.url}/realm", [provider.url], stranger.url, neighbor.url):
        refusal(site, provider.altered(token, iss=issuer))
    assert stranger.requests == []


def test_expiry_and_subject_are_required(site, provider, token):
    assert "exp" in refusal(site, provider.altered(token, exp=None))
    assert "sub" in refusal(site, provider.altered(token, sub=None))
    for claims in ({"exp": "never"}, {"exp": -1}, {"exp": 0}, {"sub": ""}):
        refusal(site, provider.altered(token, **claims))


def test_unusual_times_are_read(site, provider, token):
    run = site.submit("root", plan={"steps": [{"id": "a", "tool": "echo"}]})
    assert site.get(provider.altered(token, exp=time.time() + 600.5), "/me").status_code == 200
    for expiry in (253_402_300_800, 2**63 - 1, 2**64 - 1, 1e300):
        distant = provider.altered(token, exp=expiry)
        statuses = {site.get(distant, path).status_code for path in ("/me", f"/runs/{run}/events")}
        assert statuses in ({200}, {401}), expiry


def test_clocks_may_differ_by_a_minute(site, provider, token):
    now = int(time.time())
    assert site.get(provider.altered(token, exp=now - 30, iat=now - 600), "/me").status_code == 200
    assert "expired" in refusal(site, provider.altered(token, exp=now - LEEWAY - 2, iat=now - 600))
    assert site.get(provider.altered(token, nbf=now + LEEWAY - 2, iat=now + LEEWAY - 2), "/me").status_code == 200
    refusal(site, provider.altered(token, nbf=now + LEEWAY + 30))


def test_a_token_without_a_signature(site, provider, token):
    header, claims, signature = token.split(".")
    for algorithm in ("none", "None", "NONE", ""):
        unsigned = f"{encode({'alg': algorithm, 'kid': provider.key.kid})}.{claims}"
        for whole in (unsigned, f"{unsigned}.", f"{unsigned}.{signature}"):
            refusal(site, whole)
    refusal(site, f"{header}.{claims}.")


def test_hmac_with_the_public_key(site, provider, token):
    key = provider.key
    for bits in (256, 384, 512):
        signed = f"{encode({'alg': f'HS{bits}', 'kid': key.kid})}.{token.split('.')[1]}"
        for secret in (key.as_pem(private=False), key.as_der(private=False), b""):
            refusal(site, f"{signed}.{encode(hmac.digest(secret, signed.encode(), f'sha{bits}'))}")


def test_a_known_signature_covers_no_other_claims(site, provider, token):
    header, _, signature = token.split(".")
    refusal(site, f"{header}.{encode({**claims_of(token), 'groups': ['platform']})}.{signature}")
    assert site.get(provider.altered(token, groups=["platform"]), "/me").json()["role"] == "admin"


def test_keys_that_a_header_names_count_for_nothing(site, provider, token, stranger):
    stranger.requests.clear()
    address = stranger.url + KEYS
    for header in ({}, {"jku": address}, {"x5u": address}, {"jwk": stranger.key.as_dict(private=False)}):
        for key_id in (stranger.key.kid, provider.key.kid, None):
            refusal(site, provider.altered(token, {**header, "kid": key_id}, stranger.key))
        assert site.get(provider.altered(token, header), "/me").status_code == 200
    assert stranger.requests == []


def test_a_key_id_is_optional_and_an_unknown_extension_is_refused(site, provider, token):
    assert site.get(provider.altered(token, {"kid": None}), "/me").status_code == 200
    assert site.get(provider.altered(token, {"level": 1}), "/me").status_code == 200
    refusal(site, provider.altered(token, {"level": 1, "crit": ["level"]}))
    refusal(site, provider.altered(token, {"alg": "ES256", "kid": provider.key.kid}, new_key("EC", "P-256")))


def test_text_that_only_resembles_a_token(site, tokens, oidc):
    header, claims, signature = tokens[oidc].split(".")
    parts = [encode(one) for one in (b"\xff\xfe", b"[" * 2000, [], None, {"iss": {}})]
    wrong = [f"{header}.{part}.{signature}" for part in parts] + [f"{part}.{claims}.{signature}" for part in parts]
    for text in [*wrong, "eyJ..", "x.y.z", f"{tokens[oidc]}.x.y", f"{tokens[oidc]}A", tokens[oidc][:-4]]:
        refusal(site, text)


def events(response):
    return (json.loads(line[5:]) for line in response.iter_lines() if line.startswith("data:"))


def test_streams_end_with_their_token_and_resume_with_a_new_one(site, tokens):
    """Both providers share one wait. The streams of the tokens that last are the control."""

    def follow(token, path, **headers):
        return streams.enter_context(site.http.stream("GET", path, headers={**bearer(token), **headers}))

    def begin(provider, seconds):
        brief = provider.expiring(tokens[provider], seconds)
        started = site.post(brief, "/runs", {"plan": APPROVAL})
        if started.is_success:
            run = site.when("root", started.json()["run_id"], "waiting")["run_id"]
            opened = [follow(brief, path) for path in (f"/runs/{run}/events", "/runs/events")]
            if all(stream.is_success for stream in opened):
                return provider, brief, run, *opened, follow(tokens[provider], f"/runs/{run}/events")
        # On a busy machine, a token can expire before its streams are open.
        assert seconds < 48, started.text
        return begin(provider, 4 * seconds)

    with ExitStack() as streams:
        for provider, brief, run, of_run, of_all, lasting in [begin(provider, 3) for provider in tokens]:
            before = list(events(of_run))
            assert time.time() >= claims_of(brief)["exp"] + LEEWAY
            assert "expired" in refusal(site, brief)
            assert of_all.read()[-2:] in (b"", b"\n\n")
            assert before[-1]["type"] == "step_waiting"
            assert site.get("root", f"/runs/{run}").json()["status"] == "waiting"

            renewed = provider.token("ada", groups=["finance"])
            resumed = follow(renewed, f"/runs/{run}/events", **{"last-event-id": str(before[-1]["seq"])})
            assert site.post("root", f"/runs/{run}/steps/w/approve").is_success
            whole = list(events(lasting))
            assert before + list(events(resumed)) == whole
            assert whole[-1]["type"] == "run_completed"
