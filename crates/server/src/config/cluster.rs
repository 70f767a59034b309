//! The settings that connect nodes: the shared database (`[store] url`) and `[cluster]`.
//!
//! ```text
//!   store.url   cluster.listen
//!      no            no         one node, its own store; nothing of [cluster] has an effect
//!      yes           yes        nodes share runs, and take over from each other
//!      yes           no         one node; another one on the database stands by until it is gone
//!      no            yes        the same without a database: each node has a copy of all runs
//! ```

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use crane_cluster::secret::SECRET_BYTES;
use crane_store::{leases, postgres};

use super::hidden;
use super::names::{NAME_CHARS, is_name};
use super::reader::{Reader, Section};
use super::sections::address;
use super::{ClusterConfig, ClusterTls, Config, DEFAULT_SCHEMA, PostgresConfig};
use crate::token::hidden::Hidden;

/// An environment variable with the secret of the cluster.
pub(super) const SECRET_VARIABLE: &str = "CRANE_CLUSTER_SECRET";

const SHORTEST_LEASE: Duration = Duration::from_millis(500);
const LONGEST_LEASE: Duration = Duration::from_secs(60);
/// Longest name of a schema (NAMEDATALEN of PostgreSQL, without its zero).
const SCHEMA_BYTES: usize = 63;

/// Settings of the embedded store.
const EMBEDDED: [&str; 5] = [
    "node.data",
    "store.disk_reserve",
    "store.retention_bytes",
    "store.export_bytes",
    "store.accept_corruption",
];
/// Settings of the replicated store.
const REPLICATED: [&str; 2] = ["store.log_bytes", "store.copy_rate"];
/// Settings of the store in PostgreSQL, except its URL.
const POSTGRES: [&str; 5] = [
    "store.schema",
    "store.ca",
    "store.durable_without_fsync",
    "store.allow_unsafe",
    "store.sql_views",
];
/// Settings that have no effect unless other nodes can reach this one.
const REACHED: [&str; 10] = [
    "cluster.id",
    "cluster.advertise",
    "cluster.seeds",
    "cluster.secrets",
    "cluster.secrets_file",
    "cluster.api_advertise",
    "cluster.tls_cert",
    "cluster.tls_key",
    "cluster.tls_ca",
    "cluster.zone",
];
const TLS: [&str; 3] = ["cluster.tls_cert", "cluster.tls_key", "cluster.tls_ca"];

/// The settings of the database, and the errors found in its files.
pub(super) fn postgres(store: &mut Section<'_>) -> (Option<PostgresConfig>, Vec<Complaint>) {
    let mut complaints = Vec::new();
    let url = store.optional("url", database, |url| hidden::url(url.reveal()));
    let url_file = store.optional_path("url_file");
    let from_file = url_file.as_deref().and_then(|path| {
        let text = read(path).and_then(|text| Ok(database(text.trim())?.with_file(path)));
        text.map_err(|problem| complaints.push(("store.url_file", problem)))
            .ok()
    });
    if url.is_some() && url_file.is_some() {
        complaints.push((
            "store.url_file",
            "has no effect together with store.url; remove one of them".to_owned(),
        ));
    }
    let schema = store.text("schema", DEFAULT_SCHEMA.to_owned(), schema);
    let ca = store.optional_path("ca");
    let is_durable = store.boolean("durable_without_fsync", false);
    let allow_unsafe = store.boolean("allow_unsafe", false);
    let sql_views = store.boolean("sql_views", true);
    let config = url.or(from_file).map(|url| PostgresConfig {
        url,
        schema,
        ca,
        allow_unsafe,
        sql_views,
    });
    let config = config.map(|config| config.with_durable_without_fsync(is_durable));
    (config, complaints)
}

/// A setting, and an error that is not about the form of its value.
pub(super) type Complaint = (&'static str, String);

/// The settings of `[cluster]`, and the errors found in its files.
pub(super) fn cluster(mut cluster: Section<'_>) -> (ClusterConfig, Vec<Complaint>) {
    let mut complaints = Vec::new();
    let id = cluster.text("id", "crane".to_owned(), name);
    let listen = cluster.optional("listen", gossip_address, ToString::to_string);
    let advertise = cluster.optional("advertise", host_and_port, String::clone);
    let seeds = cluster.list("seeds", host_and_port, String::clone);
    let mut secrets = cluster.list("secrets", secret, |_| "***".to_owned());
    let secrets_file = cluster.optional_path("secrets_file");
    if let Some(path) = &secrets_file {
        if secrets.is_empty() {
            match secrets_of(path) {
                Ok(read) => secrets = read,
                Err(problem) => complaints.push(("cluster.secrets_file", problem)),
            }
        } else {
            let problem =
                "has no effect together with cluster.secrets; remove one of them".to_owned();
            complaints.push(("cluster.secrets_file", problem));
        }
    }
    let lease = cluster.duration("lease", leases::LEASE_TTL, SHORTEST_LEASE..=LONGEST_LEASE);
    let api_advertise = cluster.optional("api_advertise", api_url, String::clone);
    let [cert, key, ca] = ["tls_cert", "tls_key", "tls_ca"].map(|key| cluster.optional_path(key));
    let tls = cert.zip(key).zip(ca);
    let tls = tls.map(|((cert, key), ca)| ClusterTls { cert, key, ca });
    let zone = cluster.text("zone", String::new(), |text| match text {
        "" => Ok(String::new()),
        text => name(text),
    });
    let config = ClusterConfig {
        id,
        listen,
        advertise,
        seeds,
        secrets,
        lease,
        api_advertise,
        tls,
        zone,
    };
    (config, complaints)
}

/// Checks how the settings of the store and the cluster fit together, and sets the node's name.
pub(super) fn check(reader: &mut Reader, config: &mut Config, host: Option<String>) {
    // An invalid URL counts, too: otherwise the errors below would be misleading.
    let shared = reader.is_set("store.url") || reader.is_set("store.url_file");
    let listens = reader.is_set("cluster.listen");
    if shared {
        let why = "when runs are stored in PostgreSQL (store.url)";
        refuse(reader, &EMBEDDED, why);
        refuse(reader, &REPLICATED, why);
    } else {
        refuse(reader, &POSTGRES, "without store.url");
    }
    match (shared, listens) {
        (false, false) => {
            let why = "without cluster.listen or store.url";
            refuse(reader, &REACHED, why);
            refuse(reader, &["cluster.lease"], why);
            refuse(reader, &REPLICATED, "without cluster.listen");
        }
        (true, false) => refuse(reader, &REACHED, "without cluster.listen"),
        (_, true) => {}
    }
    for name in TLS {
        for partner in TLS {
            if reader.is_set(partner) {
                continue;
            }
            refuse(reader, &[name], &format!("without {partner}"));
        }
    }
    if let Some(listen) = config.cluster.listen
        && listen.ip().is_unspecified()
        && !reader.is_set("cluster.advertise")
    {
        let problem = format!(
            "other nodes cannot connect to {listen}; set cluster.advertise to the address at which \
             they reach this node"
        );
        reader.complain("cluster.listen", problem);
    }
    if (shared || listens) && !reader.is_set("node.name") {
        match host.filter(|host| is_name(host) && host != "localhost") {
            Some(host) => {
                reader.by_default("node.name", &host);
                config.node.name = host;
            }
            None => reader.complain(
                "node.name",
                "must be set in a cluster, since the host name does not identify this node",
            ),
        }
    }
}

/// Reports each of `names` that is set. A setting with its default value is accepted, so that the
/// output of `crane config show` is a valid configuration.
fn refuse(reader: &mut Reader, names: &[&str], why: &str) {
    for name in names {
        // The variable may be meant for other processes.
        if reader.is_changed(name) && !reader.is_from(name, SECRET_VARIABLE) {
            reader.complain(name, format!("has no effect {why}"));
        }
    }
}

/// On other interfaces than loopback a cluster needs a secret.
pub(super) fn check_exposure(reader: &mut Reader, config: &Config) {
    let cluster = &config.cluster;
    if let Some(listen) = cluster.listen
        && !listen.ip().to_canonical().is_loopback()
        && cluster.secrets.is_empty()
    {
        let problem = format!(
            "other machines can reach {listen}, and without a secret any of them could join the \
             cluster; set cluster.secrets, cluster.secrets_file or {SECRET_VARIABLE}"
        );
        reader.complain("cluster.listen", problem);
    }
}

fn read(path: &Path) -> Result<String, String> {
    std::fs::read(path)
        .and_then(crane_core::text::decode)
        .map_err(|error| format!("cannot read {:?}: {error}", path.display()))
}

/// Checks a URL as the store does. An error does not repeat the URL, which may contain a password.
fn database(text: &str) -> Result<Hidden, String> {
    match postgres::place(text) {
        Ok(_) => Ok(Hidden::new(text)),
        Err(error) => Err(error.to_string()),
    }
}

fn schema(text: &str) -> Result<String, String> {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
    let begins = text.starts_with(|c: char| c.is_ascii_lowercase() || c == '_');
    if begins && text.len() <= SCHEMA_BYTES && text.chars().all(is_plain) {
        return Ok(text.to_owned());
    }
    Err(format!(
        "must be 1 to {SCHEMA_BYTES} lowercase letters, digits and underscores, and not start with a \
         digit, got {text:?}"
    ))
}

/// The name of a node or a zone, or the id of a cluster.
pub(super) fn name(text: &str) -> Result<String, String> {
    if is_name(text) {
        return Ok(text.to_owned());
    }
    Err(format!(
        "must be 1 to {NAME_CHARS} letters, digits, dots, dashes and underscores, got {text:?}"
    ))
}

/// The address of gossip and the gateway; its port must be fixed, since other nodes connect to it.
fn gossip_address(text: &str) -> Result<SocketAddr, String> {
    let address = address(text)?;
    match address.port() {
        0 => Err(format!(
            "must have a fixed port, since other nodes connect to it, got {address}"
        )),
        _ => Ok(address),
    }
}

fn host_and_port(text: &str) -> Result<String, String> {
    let parts = text.rsplit_once(':');
    let is_host = |host: &str| {
        let bracketed = host.starts_with('[') && host.ends_with(']');
        let plain = |b: u8| b.is_ascii_alphanumeric() || b".-_".contains(&b);
        bracketed || (!host.is_empty() && host.bytes().all(plain))
    };
    let is_port = |port: &str| port.parse::<u16>().is_ok_and(|port| port > 0);
    match parts {
        Some((host, port)) if is_host(host) && is_port(port) => Ok(text.to_owned()),
        _ => Err(format!(
            "invalid address {text:?}; use host:port, such as \"node1.example:7946\" or \
             \"10.0.0.1:7946\""
        )),
    }
}

fn api_url(text: &str) -> Result<String, String> {
    let place = ["http://", "https://"]
        .iter()
        .find_map(|scheme| text.strip_prefix(scheme));
    let is_place = |place: &str| {
        let plain = |b: u8| b.is_ascii_alphanumeric() || b".-_:[]".contains(&b);
        !place.is_empty() && place.bytes().all(plain)
    };
    if place.is_some_and(is_place) {
        return Ok(text.to_owned());
    }
    Err(format!(
        "must be the URL at which other nodes reach the API of this node, such as \
         \"http://node1.example:8080\", got {text:?}"
    ))
}

fn secret(text: &str) -> Result<Hidden, String> {
    if text.len() < SECRET_BYTES {
        let length = text.len();
        return Err(format!(
            "a secret of {length} bytes can be guessed; use at least {SECRET_BYTES} bytes"
        ));
    }
    Ok(Hidden::new(text))
}

/// The secrets in a file, one a line.
fn secrets_of(path: &Path) -> Result<Vec<Hidden>, String> {
    let text = read(path)?;
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    let secrets: Vec<Hidden> = lines.map(secret).collect::<Result<_, _>>()?;
    match secrets.is_empty() {
        true => Err(format!("{:?} contains no secret", path.display())),
        false => Ok(secrets),
    }
}
