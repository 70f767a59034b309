//! Turns the connection string, and the files that it names, into the hosts and addresses to connect to. The files can
//! be read again, to pick up new credentials.

use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio_postgres::Config;
use tokio_postgres::config::{Host, LoadBalanceHosts, SslMode};

use crate::Error;
use crate::postgres::problem::Problem;
use crate::postgres::tls::Tls;
use crate::postgres::{Options, url};

/// How to reach the database, as of one reading of the files.
pub(super) struct Source {
    url: String,
    /// A configuration for each host, in the order in which they are tried.
    pub(super) hosts: Vec<Config>,
    /// The TLS mode for a second attempt, if there is one.
    pub(super) fallback: Option<SslMode>,
    pub(super) tls: Tls,
    /// A description of the database, for messages.
    pub(super) place: Arc<str>,
}

impl Source {
    pub(super) fn new(url: &str, options: &Options, application: &str) -> Result<Self, Error> {
        let mut target = url::parse(url)?;
        target.tls.ca = options.ca.clone().or(target.tls.ca);
        let password = password(&target)?;
        // Detect a peer that vanished silently within one lease.
        let lease = options.ttl.max(Duration::from_secs(1));
        for config in &mut target.hosts {
            if let Some(password) = &password {
                config.password(password);
            }
            if config.get_tcp_user_timeout().is_none() {
                config.tcp_user_timeout(lease);
            }
            config.keepalives_idle(lease);
            config.keepalives_interval(Duration::from_secs(1).max(lease / 2));
            config.keepalives_retries(2);
            config.application_name(application);
        }
        if target.config.get_load_balance_hosts() == LoadBalanceHosts::Random {
            let random = RandomState::new();
            (target.hosts).sort_by_cached_key(|host| random.hash_one(url::hosts(host)));
        }
        Ok(Self {
            url: url.to_owned(),
            hosts: target.hosts,
            fallback: target.fallback,
            tls: Tls::new(&target.tls)?,
            place: url::describe(&target.config).into(),
        })
    }

    /// Reads the files of the connection string and of the password again; `None` if neither has changed.
    pub(super) fn reread(
        &self,
        options: &Options,
        application: &str,
    ) -> Result<Option<Self>, Error> {
        let text = match &options.url_file {
            None => self.url.clone(),
            Some(path) => std::fs::read(path)
                .and_then(crane_core::text::decode)
                .map(|text| text.trim().to_owned())
                .map_err(|error| {
                    Error::Unsuitable(format!("cannot read {}: {error}", path.display()).into())
                })?,
        };
        let store = |config: &Config| {
            let database = config.get_dbname().or(config.get_user()).map(str::to_owned);
            (
                url::hosts(config),
                config.get_hostaddrs().to_vec(),
                database,
            )
        };
        // Refuse a changed address, since it may lead to a copy or to another store.
        if store(&url::parse(&text)?.config) != store(&url::parse(&self.url)?.config) {
            let text = "it names other hosts or another database, which takes a restart";
            return Err(Error::Unsuitable(text.into()));
        }
        let known = self.hosts.first().and_then(Config::get_password);
        if text == self.url && password(&url::parse(&text)?)?.as_deref() == known {
            return Ok(None);
        }
        Self::new(&text, options, application).map(Some)
    }
}

fn password(target: &url::Target) -> Result<Option<Vec<u8>>, Error> {
    Ok(match &target.passfile {
        Some(path) => url::passfile::password(path, &target.config)?.map(String::into_bytes),
        None => target.config.get_password().map(<[u8]>::to_vec),
    })
}

/// A configuration for each address of a host, so that each has its own time limit. The address `first` comes first if
/// the host has it.
pub(super) async fn addresses(host: &Config, first: &[IpAddr]) -> Result<Vec<Config>, Problem> {
    let ([Host::Tcp(name)], []) = (host.get_hosts(), host.get_hostaddrs()) else {
        return Ok(vec![host.clone()]);
    };
    let found = tokio::net::lookup_host((name.as_str(), 0)).await;
    let found =
        found.map_err(|error| Problem::Lost(format!("cannot find {name}: {error}").into()))?;
    let mut found = Vec::from_iter(found.map(|address| address.ip()));
    found.sort_by_key(|address| !first.contains(address));
    let at = |address| {
        let mut config = host.clone();
        config.hostaddr(address);
        config
    };
    Ok(found.into_iter().map(at).collect())
}
