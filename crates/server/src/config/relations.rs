//! Checks settings against each other: pairs that need each other, limits that depend on others, and
//! settings that have no effect together with another.

use std::net::SocketAddr;

use crane_core::limits;
use crane_core::run::RunKind;
use crane_core::tenant::BOUND_LABEL;

use super::reader::Reader;
use super::value::size_text;
use super::{Config, issuers, tokens};

/// The checks for every node.
pub(super) fn check(reader: &mut Reader, config: &Config) {
    let pairs = [
        ("api.tls_cert", "api.tls_key"),
        ("api.tls_key", "api.tls_cert"),
    ];
    for (name, partner) in pairs {
        if reader.is_set(name) && !reader.is_set(partner) {
            reader.complain(name, format!("has no effect without {partner}"));
        }
    }
    if config.api.insecure_no_auth && !config.api.tokens.is_empty() {
        reader.complain(
            "api.insecure_no_auth",
            "has no effect together with api.tokens or api.issuers; remove one of them",
        );
    }
    if !config.api.hosts.is_empty() && !config.api.tokens.is_empty() {
        reader.complain(
            "api.hosts",
            "has no effect beside api.tokens or api.issuers, with which requests may name any host",
        );
    }
    if config.tools.http.allow_private && !config.tools.http.allow.is_empty() {
        reader.complain(
            "tools.http.allow",
            "has no effect together with tools.http.allow_private, which allows every address",
        );
    }
    let origins = &config.api.cors_origins;
    if origins.len() > 1 && origins.iter().any(|origin| origin == "*") {
        reader.complain(
            "api.cors_origins",
            "other origins have no effect together with \"*\"",
        );
    }
    check_tenants(reader, config);
    check_limits(reader, config);
}

/// Checks that `tenants.label` is set if callers are bound. Without it, no run has a tenant to which a caller could be
/// bound.
fn check_tenants(reader: &mut Reader, config: &Config) {
    let problem = match config.tenant_label.as_deref() {
        None => "requires tenants.label; set that to the label whose values are the tenants",
        Some(label) if RunKind::index_of(label).is_some() || label == BOUND_LABEL => {
            "requires another tenants.label, since Crane uses this one for runs of its own"
        }
        Some(_) => return,
    };
    for (section, key) in [
        (tokens::SETTING, "tenant"),
        (issuers::SETTING, "claims.tenant"),
    ] {
        for name in reader.tables(section) {
            let setting = format!("{section}.{name}.{key}");
            if reader.is_set(&setting) {
                reader.complain(&setting, problem);
            }
        }
    }
}

fn check_limits(reader: &mut Reader, config: &Config) {
    let limits = &config.limits;
    let bytes = |bytes: usize| size_text(bytes as u64);
    let (payload, run) = (limits.payload_bytes, limits.run_payload_bytes);
    if payload > run && reader.is_set("limits.payload_bytes") {
        let (payload, run) = (bytes(payload), bytes(run));
        reader.complain(
            "limits.payload_bytes",
            format!("must be at most limits.run_payload_bytes, which is {run}, got {payload}"),
        );
    }
    let (parallel, steps) = (limits.parallel_steps, limits.steps);
    if parallel > steps && reader.is_set("limits.parallel_steps") {
        reader.complain(
            "limits.parallel_steps",
            format!("has no effect above limits.steps, which is {steps}, got {parallel}"),
        );
    }
}

/// Access control: on other interfaces than loopback the API requires tokens, unless the operator turns
/// that off.
pub(super) fn check_exposure(reader: &mut Reader, config: &Config, warnings: &mut Vec<String>) {
    let api = &config.api;
    if is_loopback(api.listen) {
        return;
    }
    let listen = api.listen;
    match (api.tokens.is_empty(), api.insecure_no_auth, &api.tls) {
        (true, false, _) => reader.complain(
            "api.listen",
            format!(
                "other machines can reach {listen}, and no token is set; set api.tokens (`crane \
                 config token` creates one), or allow access without tokens with --insecure-no-auth"
            ),
        ),
        (true, true, _) => warnings.push(format!(
            "anyone who can reach {listen} can use and drain this node (--insecure-no-auth)"
        )),
        (false, _, None) => warnings.push(format!(
            "clients send their tokens to {listen} unencrypted; set api.tls_cert and api.tls_key, or \
             use a proxy with TLS"
        )),
        (false, _, Some(_)) => {}
    }
}

/// A warning if retention can remove a child that its parent may still create.
pub(super) fn short_retention(config: &Config) -> Option<String> {
    (config.store.retention.age < limits::CHILD_CREATION_WINDOW).then(|| {
        "store.retention_age is less than a day, so a crash may make a run with child_runs repeat a child; \
         use at least 1d for such plans"
            .to_owned()
    })
}

fn is_loopback(address: SocketAddr) -> bool {
    address.ip().to_canonical().is_loopback()
}
