//! Identity providers, and tokens that are bound to a tenant.

use super::*;
use crate::token::TokenHash;
use crate::token::role::Role;

const ISSUER: &str =
    "[api.issuers.a]\nurl = \"https://login.example.com/\"\naudience = \"crane\"\n";

fn token(rest: &str) -> String {
    let hash = TokenHash::of(b"t").line();
    format!("[api.tokens.t]\nhash = \"{hash}\"\n{rest}\n")
}

#[test]
fn issuers_are_read_in_the_order_of_the_file_and_count_as_tokens() {
    let text = format!(
        "tenants.label = \"customer\"\napi.listen = \"0.0.0.0:1\"\n\
         [api.issuers.z]\nurl = \"http://[::1]:1\"\naudience = \"x\"\nclient_id = \"console\"\n\
         claims = {{ tenant = \"org\" }}\nroles = {{ submit = [\"a b\"] }}\nstarts = [\"refund\"]\n\
         {ISSUER}roles.work = [\"robots\"]\ntools = [\"charge\"]\n"
    );
    let secret = [("CRANE__API__ISSUERS__Z__CLIENT_SECRET", "s3cret")];
    let loaded = read(&text, &secret, &[]).unwrap();
    let tokens = &loaded.config.api.tokens;
    assert!(!tokens.is_empty());
    assert_eq!(Vec::from_iter(tokens.issuer_names()), ["z", "a"]);
    let (first, second) = (&tokens.issuers()[0], &tokens.issuers()[1]);
    assert_eq!(first.roles, [("a b".to_owned(), Role::Submit)]);
    assert_eq!(first.claims.tenant.as_deref(), Some("org"));
    let client = first.client.clone().unwrap();
    assert_eq!(client.secret.unwrap().reveal(), "s3cret");
    assert_eq!(second.url, "https://login.example.com");
    assert_eq!(
        [&second.claims.name, &second.claims.groups],
        ["email", "groups"]
    );

    let shown = loaded.text();
    let everything = format!("{shown} {} {:?}", loaded.json(), loaded.config);
    assert!(!everything.contains("s3cret"), "{everything}");
    let again = read(&shown, &secret, &[]).unwrap().config;
    assert_eq!(again.api.tokens.issuers(), tokens.issuers());
}

#[test]
fn a_static_token_is_bound_by_its_tenant() {
    let bound = |rest: &str| {
        let text = format!("tenants.label = \"customer\"\n{}", token(rest));
        let tokens = read(&text, &[], &[]).unwrap().config.api.tokens;
        tokens.find(b"t").unwrap().bound.clone()
    };
    assert_eq!(bound("role = \"submit\""), None);
    let acme = bound("role = \"submit\"\ntenant = \"acme\"\nstarts = [\"refund\"]").unwrap();
    assert!(&*acme.tenant == "acme" && acme.may_start("refund"));
    assert!(
        !bound("role = \"submit\"\ntenant = \"acme\"")
            .unwrap()
            .may_start("refund")
    );
}

#[track_caller]
fn refuses(text: &str, problem: &str) {
    let refused = read(text, &[], &[]).unwrap_err();
    let text = refused.to_string();
    assert_eq!(refused.findings.len(), 1, "{text}");
    assert!(
        text.starts_with("crane.toml:") && text.contains(problem),
        "{problem}: {text}"
    );
    assert!(!text.contains("s3cret"), "{text}");
}

#[test]
fn a_bad_issuer_is_refused_with_its_place() {
    let issuer = format!("{ISSUER}roles.read = [\"staff\"]\n");
    for (more, problem) in [
        (
            "client_secret = \"s3cret\"",
            "a.client_secret: has no effect",
        ),
        (
            "client_id = \"c\"\nclient_secret = \"secret://s3cret\"",
            "in the variable",
        ),
        (
            "client_id = \"c\"\nscopes = [\"email\"]",
            "a.scopes: must be a list",
        ),
        ("claims.groups = \"\"", "a.claims.groups: must not be empty"),
        ("claims.tenant = \"org\"", "requires tenants.label"),
        (
            "claims.tenants = \"org\"",
            "did you mean \"api.issuers.a.claims.tenant\"",
        ),
        ("roles.root = [\"x\"]", "unknown setting"),
        ("starts = [\"refund\"]", "a.starts: has no effect"),
        ("tools = [\"charge\"]", "requires roles.work"),
        ("calls = [\"charge\"]", "requires tools"),
    ] {
        refuses(&format!("{issuer}{more}"), problem);
    }
    for (url, problem) in [
        ("http://login.example.com", "only for loopback"),
        ("login.example.com", "a URL with https"),
        ("https://a:s3cret@login.example.com", "a password"),
        (
            "https://a.example/.well-known/openid-configuration",
            "remove",
        ),
    ] {
        refuses(&issuer.replace("https://login.example.com/", url), problem);
    }
    refuses(
        &issuer.replace("audience = \"crane\"\n", ""),
        "missing audience",
    );
    refuses(ISSUER, "gives nobody a role");
    refuses(&format!("{ISSUER}roles.read = \"staff\""), "must be a list");
    refuses("[api.issuers]\nurl = \"x\"", "a section of its own");
    refuses(
        &format!("api.insecure_no_auth = true\n{issuer}"),
        "api.issuers",
    );
}

#[test]
fn a_tenant_needs_the_label_and_a_role_that_can_be_bound() {
    let bound = token("role = \"read\"\ntenant = \"acme\"");
    refuses(
        &format!("tenants.label = \"subscription\"\n{bound}"),
        "another tenants.label",
    );
    refuses(
        &token("role = \"read\"\ntenant = \"acme\""),
        "requires tenants.label",
    );
    for (text, problem) in [
        (
            token("role = \"admin\"\ntenant = \"acme\""),
            "the role admin",
        ),
        (
            token("role = [\"submit\", \"work\"]\ntenant = \"acme\""),
            "the role work",
        ),
        (token("role = \"read\"\ntenant = \"\""), "names no tenant"),
        (
            token("role = \"submit\"\nstarts = [\"a\"]"),
            "requires tenant",
        ),
        (
            token("role = \"submit\"\ntenant = \"a\"\nstarts = [\"*\"]"),
            "whole name",
        ),
        (
            format!("{ISSUER}claims.tenant = \"org\"\nroles.admin = [\"x\"]"),
            "the role admin",
        ),
    ] {
        refuses(&format!("tenants.label = \"customer\"\n{text}"), problem);
    }
}
