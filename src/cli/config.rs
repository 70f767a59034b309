//! `crane config`: checks and shows the configuration, and creates tokens.

use std::io::Read;

use clap::{Args, Subcommand};
use crane_api_types::Role;
use serde_json::json;

use super::failure::{Failure, USAGE};
use super::format::Shape;
use super::place::Service;
use crate::config::{Loaded, Origin, Purpose};
use crate::output::{self, counted};
use crate::token::{self, TokenHash};

/// Check and show the configuration, create tokens
#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Check the configuration of a server and list all errors
    Check(Question),
    /// Show all settings, each with the place where it was set
    Show(Question),
    /// Create a token for the API, and the lines for crane.toml that accept it
    Token(Token),
}

#[derive(Debug, Args)]
pub(super) struct Question {
    /// How to print it
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Shape,

    #[command(flatten)]
    service: Service,
}

#[derive(Debug, Args)]
pub(super) struct Token {
    /// Read the token from standard input instead of creating one
    #[arg(long)]
    stdin: bool,

    /// How to print it
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Shape,
}

/// Executes one of the commands; `log` is the filter given by `--log` or `CRANE_LOG`.
pub(super) fn run(command: &Command, log: Option<&str>) -> Result<u8, Failure> {
    match command {
        Command::Check(question) => check(question, log),
        Command::Show(question) => show(question, log),
        Command::Token(arguments) => token(arguments),
    }
}

fn check(question: &Question, log: Option<&str>) -> Result<u8, Failure> {
    let loaded = question.service.load(log, Purpose::Serve);
    let loaded = match (loaded.map_err(Failure::from), question.output) {
        (Ok(loaded), _) => loaded,
        (Err(failure), Shape::Text) => return Err(failure),
        (Err(failure), Shape::Json) => {
            let message = failure.message().unwrap_or_default();
            return report(&message, &[]);
        }
    };
    match question.output {
        Shape::Json => report("", &loaded.warnings),
        Shape::Text => {
            warn(&loaded);
            output::print(&format!("the configuration is valid: {}", sources(&loaded)))?;
            Ok(0)
        }
    }
}

/// Prints the verdict for programs; `errors` has one error a line.
fn report(errors: &str, warnings: &[String]) -> Result<u8, Failure> {
    let errors: Vec<&str> = errors
        .lines()
        .map(|line| line.strip_prefix("error: ").unwrap_or(line))
        .collect();
    output::print_json(&json!({
        "valid": errors.is_empty(),
        "errors": errors,
        "warnings": warnings,
    }))?;
    Ok(if errors.is_empty() { 0 } else { USAGE })
}

/// The sources of the configuration: `crane.toml (3 settings), 1 from the environment, 0 from flags`.
fn sources(loaded: &Loaded) -> String {
    let count = |is: fn(&Origin) -> bool| {
        let settings = loaded.settings.iter();
        settings.filter(|setting| is(&setting.origin)).count()
    };
    let file = match &loaded.file {
        Some(path) => path.display().to_string(),
        None => "no file".to_owned(),
    };
    let in_file = count(|origin| matches!(origin, Origin::File { .. }));
    let variables = count(|origin| matches!(origin, Origin::Environment(_)));
    let flags = count(|origin| matches!(origin, Origin::Flag(_)));
    let in_file = counted(in_file, "setting");
    format!("{file} ({in_file}), {variables} from the environment, {flags} from flags")
}

/// Prints a warning for each setting that is allowed but not advisable.
pub(super) fn warn(loaded: &Loaded) {
    for warning in &loaded.warnings {
        output::note(&format!("warning: {warning}"));
    }
}

fn show(question: &Question, log: Option<&str>) -> Result<u8, Failure> {
    let loaded = question.service.load(log, Purpose::Show)?;
    match question.output {
        Shape::Text => output::print_data(&loaded.text())?,
        Shape::Json => output::print_json(&loaded.json())?,
    }
    Ok(0)
}

fn token(arguments: &Token) -> Result<u8, Failure> {
    let token = if arguments.stdin {
        let mut bytes = Vec::new();
        let read = std::io::stdin().lock().read_to_end(&mut bytes);
        let text = read
            .and_then(|_| crane_core::text::decode(bytes))
            .map_err(|error| Failure::failed(format!("cannot read standard input: {error}")))?;
        let token = text.trim().to_owned();
        token::check(&token).map_err(|error| Failure::usage(format!("standard input: {error}")))?;
        if token.len() < token::GUESSED {
            let length = counted(token.len(), "character");
            output::note(&format!(
                "warning: a token of {length} can be guessed; use at least {} characters, or let \
                 `crane config token` create one",
                token::GUESSED
            ));
        }
        token
    } else {
        token::generate().map_err(|error| {
            Failure::failed(format!("the system returned no random numbers: {error}"))
        })?
    };
    let hash = TokenHash::of(token.as_bytes()).line();
    match (arguments.output, arguments.stdin) {
        // A user who supplied the token has it already.
        (Shape::Json, true) => output::print_json(&json!({ "hash": hash }))?,
        (Shape::Json, false) => output::print_json(&json!({ "token": token, "hash": hash }))?,
        (Shape::Text, true) => output::print(&lines(&hash))?,
        (Shape::Text, false) => {
            output::print(&format!(
                "# The token, for clients (CRANE_TOKEN, or the header \"Authorization: Bearer \
                 TOKEN\").\n# It is stored nowhere: copy it now.\n{token}\n\n# For crane.toml, \
                 below [api]:\n{}",
                lines(&hash)
            ))?;
        }
    }
    Ok(0)
}

/// Both ways to accept the token: in a list, and as a comment, in a table with its name and role.
fn lines(hash: &str) -> String {
    let roles = Role::ALL.map(Role::as_str).join(", ");
    format!(
        "tokens = [\"{hash}\"]\n\n# Or, to give the token a name and a role ({roles}, or approve):\n\
         # [api.tokens.NAME]\n# hash = \"{hash}\"\n# role = \"submit\"\n\n\
         # To bind it to one customer on a node with [tenants], add to that table:\n\
         # tenant = \"CUSTOMER\"\n# starts = [\"WORKFLOW\"]"
    )
}
