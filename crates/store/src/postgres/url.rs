//! Parses a PostgreSQL connection string, with the options of libpq.
//!
//! `syntax` turns either form, URL or `key=value`, into a list of options. Here each option is passed to
//! tokio-postgres, kept for TLS, ignored because it changes nothing for Crane, or refused because Crane cannot do what
//! it demands.

pub(super) mod passfile;
mod syntax;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use tokio_postgres::Config;
use tokio_postgres::config::{ChannelBinding, Host, SslMode};

use super::tls::TlsOptions;
use crate::Error;

/// Options that tokio-postgres reads as libpq does.
const PASSED: &[&str] = &[
    "application_name",
    "channel_binding",
    "connect_timeout",
    "dbname",
    "host",
    "hostaddr",
    "keepalives",
    "keepalives_idle",
    "keepalives_interval",
    "keepalives_retries",
    "load_balance_hosts",
    "options",
    "port",
    "sslnegotiation",
    "user",
];
/// Options that are read here.
const OWN: &[&str] = &[
    "gssencmode",
    "passfile",
    "password",
    "requiressl",
    "ssl",
    "ssl_max_protocol_version",
    "ssl_min_protocol_version",
    "sslcert",
    "sslcertmode",
    "sslcrl",
    "sslkey",
    "sslmode",
    "sslrootcert",
    "sslsni",
    "target_session_attrs",
    "tcp_user_timeout",
];
/// Options that have no effect: Crane always uses UTF-8, names its own connections, and derives their keepalive probes
/// from its lease.
const IGNORED: &[&str] = &[
    "client_encoding",
    "fallback_application_name",
    "gssdelegation",
    "gsslib",
    "keepalives_count",
    "krbsrvname",
    "sslcompression",
    "sslpassword",
];
/// Options that must not be ignored, each with what to do instead.
const UNSUPPORTED: &[(&str, &str)] = &[
    ("replication", "leave it out"),
    ("require_auth", "channel_binding=require demands SCRAM"),
    ("requirepeer", "protect the socket by its directory"),
    ("service", "write out the options of the service"),
    ("sslcrldir", "put the lists into one file for sslcrl"),
];

/// The parts of a connection string.
pub(crate) struct Target {
    /// How to connect.
    pub(crate) config: Config,
    /// How to connect to each of the hosts alone.
    pub(crate) hosts: Vec<Config>,
    /// The TLS mode of a second attempt, if the server or its certificate does not suit the mode in `config`.
    pub(crate) fallback: Option<SslMode>,
    /// Its options for TLS.
    pub(crate) tls: TlsOptions,
    /// The password file, if the connection string has no password.
    pub(crate) passfile: Option<PathBuf>,
}

/// Reads a URL or libpq's `key=value` form. No file is read.
pub(crate) fn parse(url: &str) -> Result<Target, Error> {
    let given = syntax::pairs(url, is_option).and_then(Given::new);
    given.and_then(|given| given.target()).map_err(|cause| {
        // The URL itself is not repeated: it may hold a password.
        let text = format!(
            "the database's URL cannot be read: {cause}; it looks like \
             postgres://user:password@host:5432/database"
        );
        Error::Unsuitable(text.into())
    })
}

fn is_option(key: &str) -> bool {
    let is_listed = |list: &&[&str]| list.contains(&key);
    [PASSED, OWN, IGNORED].iter().any(is_listed)
}

/// The options that have a value. If an option is repeated, the last value counts, but hosts and ports accumulate.
#[derive(Clone)]
struct Given {
    values: BTreeMap<String, String>,
    password: Option<Vec<u8>>,
}

impl Given {
    fn new(pairs: syntax::Pairs) -> Result<Self, String> {
        let (mut values, mut password) = (BTreeMap::<String, String>::new(), None);
        let mut last_ports = None;
        for (key, value) in pairs.into_iter().filter(|(_, value)| !value.is_empty()) {
            if let Some((_, advice)) = UNSUPPORTED.iter().find(|(name, _)| *name == key) {
                return Err(format!("the option `{key}` is not supported ({advice})"));
            }
            if !is_option(&key) {
                return Err(format!("unknown option `{key}`"));
            }
            if key == "password" {
                password = Some(value);
                continue;
            }
            let value = String::from_utf8(value).map_err(|_| format!("`{key}` is not UTF-8"))?;
            if key == "port" {
                last_ports = Some(value.clone());
            }
            match values.get_mut(&key) {
                Some(list) if ["host", "hostaddr", "port"].contains(&key.as_str()) => {
                    list.extend([",", &value]);
                }
                _ => drop(values.insert(key, value)),
            }
        }
        let hosts = values.get("host").or(values.get("hostaddr"));
        let hosts = hosts.ok_or("it names no host")?.clone();
        // As in `postgres://db/crane?port=6432`.
        if let Some(ports) = last_ports
            && values["port"].split(',').count() != hosts.split(',').count()
        {
            values.insert("port".to_owned(), ports);
        }
        // TLS needs a name, and an address serves as one.
        values.insert("host".to_owned(), hosts);
        Ok(Self { values, password })
    }

    fn get(&self, key: &str) -> Option<&str> {
        self.values.get(key).map(String::as_str)
    }

    fn path(&self, key: &str) -> Option<PathBuf> {
        self.get(key).map(PathBuf::from)
    }

    /// The value of an option that takes one of these words.
    fn word(&self, key: &str, words: &[&str]) -> Result<Option<&str>, String> {
        match self.get(key) {
            Some(word) if !words.contains(&word) => Err(format!(
                "invalid value for option `{key}` (use {})",
                words.join(", ")
            )),
            word => Ok(word),
        }
    }

    fn target(&self) -> Result<Target, String> {
        let mut config = self.config()?;
        let mode = self.ssl_mode()?;
        let tls = self.tls(mode)?;
        let is_socket = |host: &Host| matches!(host, Host::Unix(_));
        let has_sockets_only =
            config.get_hosts().iter().all(is_socket) && config.get_hostaddrs().is_empty();
        let (first, fallback) = match mode {
            // PostgreSQL has no TLS on a Unix socket.
            _ if has_sockets_only => (SslMode::Disable, None),
            "disable" => (SslMode::Disable, None),
            "require" | "verify-ca" | "verify-full" => (SslMode::Require, None),
            _ if config.get_channel_binding() == ChannelBinding::Require => {
                (SslMode::Require, None)
            }
            _ if !is_local(&config) => (SslMode::Prefer, None),
            _ if tls.ca.is_some() || tls.cert.is_some() => {
                (SslMode::Prefer, Some(SslMode::Disable))
            }
            _ => (SslMode::Disable, Some(SslMode::Prefer)),
        };
        config.ssl_mode(first);
        Ok(Target {
            hosts: self.each_host(config.get_hosts().len(), first)?,
            config,
            fallback,
            tls,
            passfile: self.path("passfile").filter(|_| self.password.is_none()),
        })
    }

    fn each_host(&self, hosts: usize, mode: SslMode) -> Result<Vec<Config>, String> {
        let mut each = vec![self.clone(); hosts];
        for key in ["host", "hostaddr", "port"] {
            let Some(list) = self.get(key) else { continue };
            let count = list.split(',').count();
            if count != hosts && (key, count) != ("port", 1) {
                return Err(format!(
                    "it has {hosts} hosts, and {count} values of `{key}`"
                ));
            }
            for (one, value) in each.iter_mut().zip(list.split(',')) {
                one.values.insert(key.to_owned(), value.to_owned());
            }
        }
        let config = |one: &Self| {
            let mut config = one.config()?;
            config.ssl_mode(mode);
            Ok(config)
        };
        each.iter().map(config).collect()
    }

    fn config(&self) -> Result<Config, String> {
        let passed = PASSED.iter().filter_map(|key| {
            let value = self.get(key)?.replace('\\', "\\\\").replace('\'', "\\'");
            Some(format!("{key}='{value}' "))
        });
        let mut passed: String = passed.collect();
        let servers = ["any", "read-write", "primary", "read-only"];
        if let Some(server) = self.word("target_session_attrs", &servers)? {
            let server = server.replace("primary", "read-write");
            passed.extend(["target_session_attrs=", &server]);
        }
        let mut config: Config = passed.parse().map_err(|error: tokio_postgres::Error| {
            std::error::Error::source(&error).map_or(error.to_string(), ToString::to_string)
        })?;
        if let Some(password) = &self.password {
            config.password(password);
        }
        if let Some(text) = self.get("tcp_user_timeout") {
            let problem = "invalid value for option `tcp_user_timeout` (use milliseconds)";
            let milliseconds: i64 = text.parse().map_err(|_| problem)?;
            if milliseconds > 0 {
                // With less than a second, one lost packet could end a connection.
                let milliseconds = milliseconds.unsigned_abs().max(1_000);
                config.tcp_user_timeout(Duration::from_millis(milliseconds));
            }
        }
        self.word("gssencmode", &["disable", "prefer"])?;
        Ok(config)
    }

    fn ssl_mode(&self) -> Result<&str, String> {
        let modes = [
            "disable",
            "allow",
            "prefer",
            "require",
            "verify-ca",
            "verify-full",
        ];
        let is_required = self.word("ssl", &["true"])?.is_some()
            || self.word("requiressl", &["0", "1"])? == Some("1")
            || self.get("sslrootcert") == Some("system");
        let default = if is_required { "require" } else { "prefer" };
        Ok(self.word("sslmode", &modes)?.unwrap_or(default))
    }

    fn tls(&self, mode: &str) -> Result<TlsOptions, String> {
        let versions = ["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"];
        let oldest = self.word("ssl_min_protocol_version", &versions)?;
        let newest = self.word("ssl_max_protocol_version", &versions[2..])?;
        let has_cert = self.word("sslcertmode", &["allow", "disable"])? != Some("disable");
        if self.get("sslkey").is_some() && self.get("sslcert").is_none() {
            return Err("`sslkey` needs `sslcert`, the certificate of that key".to_owned());
        }
        Ok(TlsOptions {
            ca: self
                .path("sslrootcert")
                .filter(|path| path.as_os_str() != "system"),
            crl: self.path("sslcrl"),
            cert: self.path("sslcert").filter(|_| has_cert),
            key: self.path("sslkey"),
            checks_name: mode != "verify-ca",
            sends_name: self.word("sslsni", &["0", "1"])? != Some("0"),
            allows_tls12: oldest != Some("TLSv1.3"),
            allows_tls13: newest != Some("TLSv1.2"),
        })
    }
}

/// Describes the connection for messages: user, host and database, but never the password.
pub(crate) fn describe(config: &Config) -> String {
    let user = config.get_user().unwrap_or("(default user)");
    let database = config.get_dbname().unwrap_or(user);
    format!("database {database} at {} as {user}", hosts(config))
}

/// Its hosts with their ports, for messages.
pub(crate) fn hosts(config: &Config) -> String {
    let servers = servers(config).into_iter();
    Vec::from_iter(servers.map(|(host, port)| format!("{host}:{port}"))).join(",")
}

/// Each host with its port. A single port is that of all hosts.
fn servers(config: &Config) -> Vec<(String, u16)> {
    let ports = config.get_ports();
    let server = |(index, host): (usize, &Host)| {
        let host = match host {
            Host::Tcp(name) => name.clone(),
            Host::Unix(path) => path.display().to_string(),
        };
        (host, *ports.get(index).or(ports.first()).unwrap_or(&5432))
    };
    config.get_hosts().iter().enumerate().map(server).collect()
}

fn is_local(config: &Config) -> bool {
    let local = |host: &Host| match host {
        Host::Unix(_) => true,
        Host::Tcp(name) => {
            name == "localhost" || name.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
        }
    };
    config.get_hosts().iter().all(local) && config.get_hostaddrs().iter().all(IpAddr::is_loopback)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mode(url: &str) -> SslMode {
        parse(url).expect("the URL is read").config.get_ssl_mode()
    }

    #[test]
    fn what_libpq_calls_verifying_is_what_we_always_do() {
        let target = parse("postgres://u:p@db/x?sslmode=verify-full&sslrootcert=/etc/ca.pem");
        let target = target.expect("the URL is read");
        assert_eq!(target.config.get_ssl_mode(), SslMode::Require);
        assert_eq!(target.tls.ca, Some(PathBuf::from("/etc/ca.pem")));
        assert_eq!(target.config.get_dbname(), Some("x"));
    }

    #[test]
    fn tls_is_left_out_on_this_machine_alone() {
        assert_eq!(mode("postgres://u@localhost/x"), SslMode::Disable);
        assert_eq!(mode("postgres://u@127.0.0.1/x"), SslMode::Disable);
        assert_eq!(mode("host=/run/postgresql user=u"), SslMode::Disable);
        assert_eq!(
            mode("postgres://u@localhost/x?sslmode=require"),
            SslMode::Require
        );
        assert_eq!(mode("postgres://u@db.example/x"), SslMode::Prefer);
    }

    #[test]
    fn a_message_never_holds_the_password() {
        let target = parse("postgres://u:secret@db:77/x").expect("the URL is read");
        assert_eq!(describe(&target.config), "database x at db:77 as u");
        let error = parse("postgres://u:secret@db/x?color=red").err();
        let text = error.expect("it is refused").to_string();
        assert!(!text.contains("secret"), "{text}");
        assert!(text.contains("color"), "{text}");
        assert!(parse("postgres:///x").is_err());
    }

    #[test]
    fn reads_what_tokio_postgres_reads_in_the_same_way() {
        for text in [
            "postgres://u:p%40%ff@a:1,[::2]:2/d%20b?options=-c%20jit%3Doff&connect_timeout=5",
            "postgresql://u:a/b?c@a:1/d?target_session_attrs=read-write&load_balance_hosts=random",
            "postgres://u@a/d?host=b&port=7&channel_binding=disable&keepalives=0",
            r"host = a,b port=1,2 user=u password='it\'s \\' dbname=a\ b options='-c a=\'b\''",
            "host=a host=b port=1 port=2 sslmode=require sslnegotiation=direct",
        ] {
            let config = parse(text).expect(text).config;
            assert_eq!(config, text.parse().expect(text), "{text}");
        }
    }

    #[test]
    fn options_of_a_url_may_name_its_user_and_port() {
        for (text, place) in [
            ("postgres://a/d?user=u@a&port=7", "d at a:7 as u@a"),
            ("postgres://u@:7/d?host=/run", "d at /run:7 as u"),
            ("host=a,b port=7 user=u dbname=''", "u at a:7,b:7 as u"),
            ("hostaddr=10.0.0.1 user=u", "u at 10.0.0.1:5432 as u"),
        ] {
            let config = parse(text).expect(text).config;
            assert_eq!(describe(&config), format!("database {place}"));
        }
        let config = parse("host=a tcp_user_timeout=2500").expect("read").config;
        let timeout = config.get_tcp_user_timeout();
        assert_eq!(timeout, Some(&Duration::from_millis(2_500)));
    }

    #[test]
    fn each_host_has_its_own_port_or_the_only_one() {
        for (text, each) in [
            ("postgres://u@a:1,b/d", ["a:1", "b:5432"]),
            ("host=a,/run port=7", ["a:7", "/run:7"]),
            ("hostaddr=::1,::2 port=,2", ["::1:5432", "::2:2"]),
        ] {
            let found = parse(text).expect(text).hosts;
            assert_eq!(Vec::from_iter(found.iter().map(hosts)), each);
        }
    }

    #[test]
    fn says_what_is_wrong_without_any_part_of_a_password() {
        for (text, cause) in [
            ("host=a password=my secret", "option 3 is not of the form"),
            ("host=a password='secret", "quote is not closed"),
            ("postgres://u:my@secret@a/d", "%40"),
            ("postgres://u@[::1/d", "IPv6"),
            ("host=a port=secret", "`port`"),
            ("host=a sslmode=on", "verify-full"),
            ("host=a gssencmode=require", "`gssencmode`"),
            ("host=a require_auth=password", "not supported"),
            ("host=a sslkey=k", "needs `sslcert`"),
            ("host=a,b hostaddr=::1", "2 hosts"),
            ("user=u", "names no host"),
        ] {
            let error = parse(text).err().expect(text).to_string();
            assert!(error.contains(cause), "{text}: {error}");
            assert!(!error.contains("secret"), "{error}");
        }
    }
}
