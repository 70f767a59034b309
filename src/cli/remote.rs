//! Where a command's runs are: in a data directory of this machine, or at a server.
//!
//! ```text
//!   --server ──> server        --data, --config ──> data directory
//!        otherwise: CRANE_SERVER ──> server, else ./crane-data
//!   data directory that another process has open ──> the node of that process
//! ```
//!
//! Options take precedence over the environment, so that a command on a data directory works without
//! unsetting a variable.

use std::path::PathBuf;

use clap::Args;
use crane_client::{Client, Error, Options, StatusCode};
use crane_core::RunId;
use crane_core::plan::Finding;

use super::door::Contact;
use super::failure::Failure;
use super::interrupt::Interrupt;
use super::place::{ConfigFile, Data, quoted, quoted_word};
use super::request::errors;
use crate::config::{Config, Hidden, PostgresConfig};
use crate::output;

/// Names the server when no option does.
pub(super) const SERVER_VARIABLE: &str = "CRANE_SERVER";
/// Holds the token that the server asks for.
pub(super) const TOKEN_VARIABLE: &str = "CRANE_TOKEN";

/// A server, if one is named.
#[derive(Clone, Debug, Args)]
pub(super) struct ServerOptions {
    /// Server that has the runs, such as http://127.0.0.1:8080, or several nodes separated by commas
    /// [env: CRANE_SERVER]; its token is taken from CRANE_TOKEN
    #[arg(long, value_name = "URL")]
    server: Option<String>,

    /// File with the server's token, in place of CRANE_TOKEN
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,

    /// File with the certificate authority of an https server, in place of the system's
    #[arg(long, value_name = "FILE")]
    ca_cert: Option<PathBuf>,
}

/// Where the runs are.
#[derive(Clone, Debug, Args)]
pub(super) struct Place {
    #[command(flatten)]
    server: ServerOptions,

    #[command(flatten)]
    data: Data,
}

/// Where the runs are, for commands whose `--data` is what they send.
#[derive(Clone, Debug, Args)]
pub(super) struct SenderPlace {
    #[command(flatten)]
    server: ServerOptions,

    /// Directory that holds the runs, which is `--data` in other commands [default: ./crane-data]
    #[arg(long = "data-dir", value_name = "DIR")]
    directory: Option<PathBuf>,

    #[command(flatten)]
    config: ConfigFile,
}

impl SenderPlace {
    /// As [`Place::find`].
    pub(super) fn find(self) -> Result<Found, Failure> {
        if self.server.server.is_some() && self.directory.is_some() {
            return Err(Failure::usage("--server cannot be used with --data-dir"));
        }
        let place = Place {
            server: self.server,
            data: Data::named(self.directory, self.config),
        };
        place.find()
    }
}

/// A place that was found.
#[derive(Debug)]
pub(super) enum Found {
    /// On this machine; only this process executes anything there.
    Data(Data),
    /// At a server.
    Server(Remote),
}

impl Found {
    /// The options that another command needs to use the same data directory or server.
    pub(super) fn option(&self) -> String {
        match self {
            Self::Data(data) => data.option(),
            Self::Server(server) => server.option.clone(),
        }
    }
}

/// A server to talk to.
#[derive(Debug)]
pub(super) struct Remote {
    pub(super) client: Client,
    /// The options that another command needs to use the same server.
    pub(super) option: String,
}

impl Place {
    /// The place, and for a server a client of it. A data directory that another process has open is reached
    /// through the node of that process.
    pub(super) fn find(self) -> Result<Found, Failure> {
        let data = match self.named()? {
            Found::Data(data) => data,
            server @ Found::Server(_) => return Ok(server),
        };
        Ok(match Remote::at_work_on(&data)? {
            Some(remote) => Found::Server(remote),
            None => Found::Data(data),
        })
    }

    /// A client for commands that need a running node. If nothing names one, it is at the address where
    /// `crane serve` would listen.
    pub(super) fn running_node(self) -> Result<Client, Failure> {
        let options = self.server.clone();
        let data = match self.find()? {
            Found::Server(remote) => return Ok(remote.client),
            Found::Data(data) => data,
        };
        let config = data.find()?;
        if data.is_given() {
            return Err(Failure::failed(format!(
                "no node listens for {}; start `crane serve{}`, or name a node with --server URL",
                config.node.data.display(),
                data.option()
            )));
        }
        Ok(options
            .remote(&config.api.url(config.api.listen), false)?
            .client)
    }

    /// The configuration for work in this process.
    pub(super) fn config(&self) -> Result<Config, Failure> {
        self.data.find()
    }

    /// The place that was named, also if a data directory is in use.
    pub(super) fn named(self) -> Result<Found, Failure> {
        match self.server.find(self.data.is_given())? {
            Some(server) => Ok(Found::Server(server)),
            None => Ok(Found::Data(self.data)),
        }
    }

    /// The database at `url`, with the other settings of databases from the configuration.
    pub(super) fn database(self, url: String) -> Result<PostgresConfig, Failure> {
        let configured = self.data.find()?.store.postgres;
        let url = Hidden::new(url);
        Ok(match configured {
            Some(configured) => PostgresConfig { url, ..configured },
            None => PostgresConfig::at(url),
        })
    }

    /// The data directory, for what only works there: `refusal` is the error when a server was named.
    pub(super) fn only_data(self, refusal: &str) -> Result<Data, Failure> {
        match self.named()? {
            Found::Data(data) => Ok(data),
            Found::Server(_) => Err(Failure::usage(refusal)),
        }
    }
}

impl Remote {
    /// The node of another process that has this data directory open, if it can be reached.
    pub(super) fn at_work_on(data: &Data) -> Result<Option<Self>, Failure> {
        let Some(contact) = Contact::find(&data.find()?.node.data) else {
            return Ok(None);
        };
        let client = Client::new(Options {
            token: Some(contact.token),
            notify: output::note,
            ..Options::new(contact.address)
        })?;
        let option = data.option();
        Ok(Some(Self { client, option }))
    }

    /// Prints that the run continues on the server, and how to follow or cancel it.
    pub(super) fn note_continues(&self, id: RunId) {
        let (target, option) = (self.client.server(), &self.option);
        output::note(&format!(
            "interrupted; run {id} continues on {target}\n\
             to follow it: crane runs events {id} --follow{option}\n\
             to cancel it: crane runs cancel {id}{option}"
        ));
    }
}

impl ServerOptions {
    /// The server, if there is one; `data_is_given` is true when a data directory was typed.
    pub(super) fn find(self, data_is_given: bool) -> Result<Option<Remote>, Failure> {
        if self.server.is_some() && data_is_given {
            return Err(Failure::usage(
                "--server cannot be used with --data or --config",
            ));
        }
        let (server, was_typed) = match &self.server {
            Some(server) => (Some(server.clone()), true),
            None if data_is_given => (None, false),
            None => (variable(SERVER_VARIABLE)?, false),
        };
        match server {
            Some(server) => Ok(Some(self.remote(&server, was_typed)?)),
            None if self.token_file.is_some() || self.ca_cert.is_some() => Err(Failure::usage(
                "--token-file and --ca-cert require --server",
            )),
            None => Ok(None),
        }
    }

    fn remote(self, server: &str, was_typed: bool) -> Result<Remote, Failure> {
        let token = match &self.token_file {
            Some(path) => {
                let unreadable = |error| Failure::usage(format!("{}: {error}", path.display()));
                let text = std::fs::read(path).and_then(crane_core::text::decode);
                Some(text.map_err(unreadable)?)
            }
            None => variable(TOKEN_VARIABLE)?,
        };
        let mut options = String::new();
        for (name, path) in [
            ("--token-file", &self.token_file),
            ("--ca-cert", &self.ca_cert),
        ] {
            if let Some(path) = path {
                options.push_str(&format!(" {name} {}", quoted(path)));
            }
        }
        let client = Client::new(Options {
            token,
            ca_cert: self.ca_cert,
            notify: output::note,
            ..Options::new(server)
        })?;
        let option = match was_typed {
            true => format!(" --server {}{options}", quoted_word(client.servers())),
            false => options,
        };
        Ok(Remote { client, option })
    }
}

/// A variable that is set to something.
fn variable(name: &str) -> Result<Option<String>, Failure> {
    let Some(value) = std::env::var_os(name).filter(|value| !value.is_empty()) else {
        return Ok(None);
    };
    let text = value.into_string();
    text.map(Some)
        .map_err(|_| Failure::usage(format!("the variable {name} is not UTF-8")))
}

/// Works with a server until the work is done, or until Ctrl-C or a termination signal.
pub(super) fn attend<T>(
    work: impl Future<Output = Result<T, Failure>>,
) -> impl Future<Output = Result<T, Failure>> {
    // Boxed, since it holds whole runs.
    let work = Box::pin(work);
    async {
        let mut interrupt = Interrupt::listen()?;
        tokio::select! {
            outcome = work => outcome,
            () = interrupt.next() => Err(Failure::Interrupted),
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match &error {
            Error::Address { .. } | Error::Token(_) | Error::Certificates(_) => {
                Self::Usage(error.to_string())
            }
            Error::Refused(refusal) => match refusal.status {
                StatusCode::UNAUTHORIZED => Self::Failed(format!(
                    "{error}; give the token in CRANE_TOKEN, or in a file with --token-file"
                )),
                StatusCode::UNPROCESSABLE_ENTITY if !refusal.findings.is_empty() => {
                    let lines = refusal.findings.iter().map(Finding::to_string);
                    Self::Usage(errors(lines))
                }
                StatusCode::BAD_REQUEST
                | StatusCode::PAYLOAD_TOO_LARGE
                | StatusCode::UNSUPPORTED_MEDIA_TYPE
                | StatusCode::UNPROCESSABLE_ENTITY => Self::Usage(error.to_string()),
                _ => Self::Failed(error.to_string()),
            },
            Error::Untrusted { .. } => Self::Failed(format!(
                "{error} (--ca-cert names a file with the authority to trust)"
            )),
            Error::Unreachable { .. }
            | Error::Lost { .. }
            | Error::TimedOut { .. }
            | Error::Invalid { .. }
            | Error::Random(_) => Self::Failed(error.to_string()),
        }
    }
}
