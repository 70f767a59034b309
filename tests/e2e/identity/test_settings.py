"""What `crane config` says about issuers and bound tokens. No node runs, and no provider is asked."""

import pytest
from kit import run_crane, token_hash

TENANTS = 'tenants.label = "customer"\n'
GOOD = {"url": '"https://127.0.0.1:9/realm"', "audience": '"crane"', "roles": '{ submit = ["finance"] }'}
BINDS = {"claims": '{ tenant = "org" }'}
# The name of an entry, how it differs from a good one, and the setting that its error names.
WRONG_ISSUERS = [
    ("no-url", {"url": None}, "url"),
    ("no-scheme", {"url": '"login.invalid"'}, "url"),
    ("plain", {"url": '"http://login.invalid"'}, "https"),
    ("almost-loopback", {"url": '"http://127.0.0.1.invalid"'}, "https"),
    ("no-audience", {"audience": None}, "audience"),
    ("empty-audience", {"audience": '""'}, "audience"),
    ("misspelled", {"audiences": '["crane"]'}, "audiences"),
    ("unknown-role", {"roles": '{ owner = ["finance"] }'}, "owner"),
    ("unknown-claim", {"claims": '{ group = "roles" }'}, "group"),
    ("empty-claim", {"claims": '{ tenant = "" }'}, "tenant"),
    ("lone", {"client_secret": '"HIDDEN"'}, "client_id"),
    ("unbound", {"starts": '["refund"]'}, "starts"),
    ("bound-a", {**BINDS, "roles": '{ admin = ["platform"] }'}, "admin"),
    ("bound-w", {**BINDS, "roles": '{ submit = ["finance"], work = ["shop"] }'}, "work"),
]
WRONG_TOKENS = [
    ("bound-a", 'role = "admin", tenant = "acme"', "admin"),
    ("bound-w", 'role = ["submit", "work"], tenant = "acme"', "work"),
    ("unbound", 'role = "submit", starts = ["refund"]', "starts"),
    ("empty", 'role = "submit", tenant = ""', "tenant"),
]


def issuer(name, changes):
    members = ", ".join(f"{key} = {value}" for key, value in (GOOD | changes).items() if value)
    return f"api.issuers.{name} = {{ {members} }}\n"


def token(name, members):
    return f'api.tokens.{name} = {{ hash = "{token_hash(name)}", {members} }}\n'


@pytest.fixture
def config(tmp_path):
    def config(command, settings, code=0, **variables):
        (tmp_path / "crane.toml").write_text(settings)
        ended = run_crane(tmp_path, "config", command, code=code, variables=variables)
        assert "HIDDEN" not in ended.stdout + ended.stderr
        return ended.stdout + ended.stderr

    return config


def test_good_settings(config):
    settings = TENANTS + 'api.listen = "0.0.0.0:8080"\n' + issuer("plain", {})
    settings += issuer("local", {"url": '"http://localhost:9"', "client_id": '"crane"', "client_secret": '"HIDDEN"'})
    settings += issuer("bound", {**BINDS, "starts": '["refund"]'})
    config("check", settings + token("acme", 'role = "operate", tenant = "acme", starts = ["refund"]'))


@pytest.mark.parametrize(("name", "changes", "named"), WRONG_ISSUERS, ids=[case[0] for case in WRONG_ISSUERS])
def test_a_wrong_issuer(config, name, changes, named):
    errors = config("check", TENANTS + issuer("good", {}) + issuer(name, changes), code=2)
    assert errors.startswith("error: crane.toml:3: ")
    assert f"api.issuers.{name}" in errors
    assert named in errors.replace(f"api.issuers.{name}", "")
    assert "issuers.good" not in errors


@pytest.mark.parametrize(("name", "members", "named"), WRONG_TOKENS, ids=[case[0] for case in WRONG_TOKENS])
def test_a_wrong_bound_token(config, name, members, named):
    errors = config("check", TENANTS + token(name, members), code=2)
    assert f"crane.toml:2: api.tokens.{name}" in errors
    assert named in errors


def test_binding_needs_the_label_of_tenants(config):
    for entry in (issuer("bound", BINDS), token("acme", 'role = "submit", tenant = "acme"')):
        assert "tenants.label" in config("check", entry, code=2)
        config("check", TENANTS + entry)


def test_a_secret_is_not_shown_wherever_it_is_set(config):
    client = {"client_id": '"console"'}
    assert "client_secret" in config("show", issuer("company", {**client, "client_secret": '"HIDDEN"'}))
    shown = config("show", issuer("company", client), CRANE__API__ISSUERS__COMPANY__CLIENT_SECRET="HIDDEN,1")
    assert "CRANE__API__ISSUERS__COMPANY__CLIENT_SECRET" in shown
    assert "console" in shown
