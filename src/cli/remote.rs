//! Connects a command to a server: the options `--server`, `--token-file` and `--ca-cert`, the client built from them,
//! and the conversion of its errors.

use std::path::{Path, PathBuf};

use clap::Args;
use crane_api_types::ErrorType;
use crane_client::{Client, Error, Options, StatusCode};
use crane_core::plan::Finding;

use super::endpoint::Contact;
use super::failure::Failure;
use super::folder::Folder;
use super::interrupt::Interrupt;
use super::place::{Data, quoted, quoted_word};
use super::request::errors;
use crate::config::Hidden;
use crate::output;

/// Names the server when no option does.
pub(super) const SERVER_VARIABLE: &str = "CRANE_SERVER";
/// Holds the token that the server asks for.
pub(super) const TOKEN_VARIABLE: &str = "CRANE_TOKEN";
/// Names a file with the token, for when that variable is not set.
pub(super) const TOKEN_FILE_VARIABLE: &str = "CRANE_TOKEN_FILE";

/// A server, if one is named.
#[derive(Clone, Debug, Args)]
pub(super) struct ServerOptions {
    /// Server that has the runs, such as http://127.0.0.1:8080, or several nodes separated by commas
    /// [env: CRANE_SERVER]; its token is taken from CRANE_TOKEN
    #[arg(long, value_name = "URL")]
    server: Option<String>,

    /// File with the server's token, in place of CRANE_TOKEN; it is read again for each request
    /// [env: CRANE_TOKEN_FILE, unless CRANE_TOKEN is set]
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,

    /// File with the certificate authority of an https server, in place of the system's
    #[arg(long, value_name = "FILE")]
    ca_cert: Option<PathBuf>,
}

/// A server to talk to.
#[derive(Debug)]
pub(super) struct Remote {
    pub(super) client: Client,
    /// The token of the client, for workers that a command starts, unless they find it through CRANE_TOKEN_FILE.
    pub(super) token: Option<Hidden>,
    /// The options that another command needs to use the same server.
    pub(super) option: String,
}

impl Remote {
    /// The node of another process that has this data directory open, if it can be reached.
    pub(super) fn at_work_on(data: &Data) -> Result<Option<Self>, Failure> {
        let path = data.find()?.node.data;
        // This fails, harmlessly, if no script ever started a node in this directory.
        let hold = Folder::of(&path).hold_node();
        let Some(contact) = Contact::find(&path) else {
            return Ok(None);
        };
        // Keep the lock, so that a node that scripts started stays until this process ends.
        std::mem::forget(hold);
        let client = Client::new(Options {
            token: Some(contact.token.clone()),
            notify: output::note,
            ..Options::new(contact.address)
        })?;
        let option = data.option();
        let token = Some(Hidden::new(contact.token));
        Ok(Some(Self {
            client,
            token,
            option,
        }))
    }
}

impl ServerOptions {
    /// Whether a server was named on the command line.
    pub(super) fn is_typed(&self) -> bool {
        self.server.is_some()
    }

    /// The server, if there is one; `data_is_given` is true when a data directory was typed.
    pub(super) fn find(self, data_is_given: bool) -> Result<Option<Remote>, Failure> {
        if self.server.is_some() && data_is_given {
            return Err(Failure::usage(
                "--server cannot be used with --data or --config; leave out one of them",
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

    /// The server at this address, with the token and the certificates of the options.
    pub(super) fn remote(self, server: &str, was_typed: bool) -> Result<Remote, Failure> {
        let (file, token) = self.token()?;
        let mut options = String::new();
        for (name, path) in [
            ("--token-file", &self.token_file),
            ("--ca-cert", &self.ca_cert),
        ] {
            if let Some(path) = path {
                options.push_str(&format!(" {name} {}", quoted(path)));
            }
        }
        let settings = Options {
            token: token.clone(),
            ca_cert: self.ca_cert,
            notify: output::note,
            ..Options::new(server)
        };
        // A pipe can be read only once.
        let renewed = file.filter(|path| path.is_file());
        let is_inherited = renewed.is_some() && self.token_file.is_none();
        let client = match renewed {
            Some(path) => Client::with_token_file(settings, path)?,
            None => Client::new(settings)?,
        };
        let option = match was_typed {
            true => format!(" --server {}{options}", quoted_word(client.servers())),
            false => options,
        };
        let token = token.filter(|_| !is_inherited).map(Hidden::new);
        Ok(Remote {
            client,
            token,
            option,
        })
    }

    /// The file that has the token, if one does, and the token.
    fn token(&self) -> Result<(Option<PathBuf>, Option<String>), Failure> {
        if let Some(path) = &self.token_file {
            let token = token_in(path)
                .map_err(|problem| Failure::usage(format!("{}: {problem}", path.display())))?;
            return Ok((Some(path.clone()), Some(token)));
        }
        if let Some(token) = variable(TOKEN_VARIABLE)? {
            return Ok((None, Some(token)));
        }
        let Some(path) = variable(TOKEN_FILE_VARIABLE)?.map(PathBuf::from) else {
            return Ok((None, None));
        };
        // The value is not shown, since it may be the token itself.
        let token = token_in(&path).map_err(|problem| {
            Failure::usage(format!(
                "{TOKEN_FILE_VARIABLE} must name a file with a token: {problem}"
            ))
        })?;
        Ok((Some(path), Some(token)))
    }
}

/// The text of a file with a token, or what is wrong with the file.
fn token_in(path: &Path) -> Result<String, String> {
    match std::fs::read(path).and_then(crane_core::text::decode) {
        Ok(text) if text.trim().is_empty() => Err("the token is empty".to_owned()),
        Ok(text) => Ok(text),
        Err(error) => Err(error.to_string()),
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
        let missing = error.detail::<String>("run_id");
        if let Some(id) = missing.filter(|_| error.is(ErrorType::RunNotFound)) {
            return Self::Failed(format!(
                "run not found: {id}; `crane runs list` shows those there are"
            ));
        }
        match &error {
            Error::Address { .. } | Error::Token(_) | Error::Certificates(_) => {
                Self::Usage(error.to_string())
            }
            Error::Refused(refusal) => match refusal.status {
                StatusCode::UNAUTHORIZED => Self::Failed(format!(
                    "{error}; the token comes from the first of --token-file, CRANE_TOKEN and CRANE_TOKEN_FILE"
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
