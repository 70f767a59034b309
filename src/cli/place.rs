//! The command-line options that select a data directory and a configuration file (`--data`, `--config`), and the
//! loading of that configuration.

use std::path::{Path, PathBuf};

use clap::Args;

use super::failure::Failure;
use crate::config::{Config, Loaded, Origin, Purpose, Refused, Sources};
use crate::output;

/// The hint that a command read a data directory, and how to ask a running node instead.
pub(super) const NO_NODE: &str = "no node was asked; to ask one, add --server URL (such as http://127.0.0.1:8080) or set CRANE_SERVER";

/// The environment variable for `--log`.
pub(super) const LOG_VARIABLE: &str = "CRANE_LOG";

/// The configuration file.
#[derive(Clone, Debug, Default, Args)]
pub(super) struct ConfigFile {
    /// Configuration file [default: ./crane.toml if it is there]
    #[arg(long = "config", value_name = "FILE", env = CONFIG_VARIABLE)]
    file: Option<PathBuf>,
}

/// The variable that is as good as `--config`.
const CONFIG_VARIABLE: &str = "CRANE_CONFIG";

impl ConfigFile {
    /// The file, if one was named.
    pub(super) fn file(&self) -> Option<&Path> {
        self.file.as_deref()
    }

    /// Whether it was named on the command line.
    pub(super) fn is_typed(&self) -> bool {
        let variable = std::env::var_os(CONFIG_VARIABLE);
        self.file.is_some() && self.file != variable.map(PathBuf::from)
    }

    /// The configuration for work on data that no other process uses.
    pub(super) fn load(&self) -> Result<Config, Failure> {
        let sources = Sources {
            file: self.file.clone(),
            ..Sources::default()
        };
        Ok(Config::load(sources)?.config)
    }
}

/// Where the runs are.
#[derive(Clone, Debug, Default, Args)]
pub(super) struct Data {
    /// Directory that holds the runs [default: ./crane-data]
    #[arg(long = "data", alias = "data-dir", value_name = "DIR")]
    directory: Option<PathBuf>,

    #[command(flatten)]
    config: ConfigFile,
}

impl Data {
    /// A directory that the command has chosen, not the user.
    pub(super) fn at(path: PathBuf, config: ConfigFile) -> Self {
        let directory = Some(path);
        Self { directory, config }
    }

    /// A directory that the user may have named by another option than `--data`.
    pub(super) fn named(directory: Option<PathBuf>, config: ConfigFile) -> Self {
        Self { directory, config }
    }

    /// Whether a directory, or the configuration that names one, was typed.
    pub(super) fn is_given(&self) -> bool {
        self.directory.is_some() || self.config.is_typed()
    }

    /// Tells the user that no running node was asked, in case an empty result surprises them. Says nothing if the user
    /// chose this directory.
    pub(super) fn note_no_node(&self) {
        if !self.is_given() {
            output::note(&format!("note: {NO_NODE}"));
        }
    }

    /// The configuration for this directory, with the directory as its `node.data`.
    pub(super) fn find(&self) -> Result<Config, Failure> {
        Ok(self.loaded()?.config)
    }

    /// The configuration for this directory, with its origins and warnings.
    pub(super) fn loaded(&self) -> Result<Loaded, Refused> {
        self.load(Vec::new(), Purpose::Work)
    }

    fn load(
        &self,
        mut flags: Vec<(&'static str, Origin, String)>,
        purpose: Purpose,
    ) -> Result<Loaded, Refused> {
        if let Some(path) = &self.directory {
            let text = path.display().to_string();
            flags.push(("node.data", Origin::Flag("--data"), text));
        }
        let mut loaded = Config::load(Sources {
            file: self.config.file.clone(),
            flags,
            purpose,
        })?;
        if let Some(path) = &self.directory {
            // Settings are UTF-8, but a directory's name need not be, so set the exact path again.
            loaded.config.node.data.clone_from(path);
        }
        Ok(loaded)
    }

    /// The options that another command needs to use the same data.
    pub(super) fn option(&self) -> String {
        let option = |name: &str, path: &Option<PathBuf>| {
            let path = path.as_deref()?;
            Some(format!(" {name} {}", quoted(path)))
        };
        let data = option("--data", &self.directory);
        let config = option("--config", &self.config.file);
        [data, config].into_iter().flatten().collect()
    }
}

/// Options of a server.
#[derive(Clone, Debug, Args)]
pub(super) struct Service {
    /// Address to listen on; port 0 takes any free one [default: 127.0.0.1:8080]
    #[arg(long, value_name = "ADDR")]
    listen: Option<String>,

    /// Accept requests without a token, also from other machines
    #[arg(long)]
    insecure_no_auth: bool,

    #[command(flatten)]
    data: Data,
}

impl Service {
    /// The configuration of the server; `log` is the filter that was asked for on the command
    /// line or by `CRANE_LOG`.
    pub(super) fn load(&self, log: Option<&str>, purpose: Purpose) -> Result<Loaded, Refused> {
        let mut flags = Vec::new();
        if let Some(listen) = &self.listen {
            flags.push(("api.listen", Origin::Flag("--listen"), listen.clone()));
        }
        if self.insecure_no_auth {
            let flag = Origin::Flag("--insecure-no-auth");
            flags.push(("api.insecure_no_auth", flag, "true".to_owned()));
        }
        if let Some(filter) = log {
            flags.push(("log.filter", log_origin(filter), filter.to_owned()));
        }
        self.data.load(flags, purpose)
    }
}

/// Where a log filter came from: the environment or `--log`.
pub(super) fn log_origin(filter: &str) -> Origin {
    let variable = std::env::var_os(LOG_VARIABLE);
    match variable.is_some_and(|value| value == filter) {
        true => Origin::Environment(LOG_VARIABLE.to_owned()),
        false => Origin::Flag("--log"),
    }
}

/// Rewrites the options of [`Data::option`] for a command that uses `--data` for its payload, and `--data-dir` for the
/// directory.
pub(super) fn sender_option(option: &str) -> String {
    option.replace("--data ", "--data-dir ")
}

/// Quotes a path for a shell.
pub(super) fn quoted(path: &Path) -> String {
    quoted_word(path.display())
}

/// Quotes an argument of a suggested command for a shell: a host, or the name of a tool, step, signal or node.
pub(super) fn quoted_word(word: impl std::fmt::Display) -> String {
    let word = word.to_string();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/._-+:,@%".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        word
    } else {
        format!("'{}'", word.replace('\'', "'\\''"))
    }
}

/// Quotes any text for a shell, in a way that is safe to print. What a terminal would act on or hide is written as bytes
/// in `$'...'`, which bash and zsh read.
pub(super) fn exact_word(word: &str) -> String {
    if output::one_line(word, usize::MAX) == word.trim_matches(' ') {
        return quoted_word(word);
    }
    let escape = |byte: u8| match byte {
        b' '..=b'~' if !matches!(byte, b'\'' | b'\\') => char::from(byte).to_string(),
        _ => format!("\\x{byte:02x}"),
    };
    format!("$'{}'", String::from_iter(word.bytes().map(escape)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exact_word_has_nothing_that_a_terminal_or_a_shell_acts_on() {
        assert_eq!(exact_word("order.paid"), "order.paid");
        assert_eq!(exact_word(" ${x} ü"), "' ${x} ü'");
        assert_eq!(exact_word("a'\u{1b}[2J\n"), r"$'a\x27\x1b[2J\x0a'");
    }

    #[test]
    fn options_are_repeated_only_when_given_and_quoted_when_needed() {
        let option = |data: Option<&str>, config: Option<&str>| {
            let config = ConfigFile {
                file: config.map(PathBuf::from),
            };
            let directory = data.map(PathBuf::from);
            Data { directory, config }.option()
        };
        assert_eq!(option(None, None), "");
        assert_eq!(
            option(Some("/var/lib/crane"), None),
            " --data /var/lib/crane"
        );
        assert_eq!(option(Some("it's here"), None), " --data 'it'\\''s here'");
        assert_eq!(
            option(Some("d"), Some("c.toml")),
            " --data d --config c.toml"
        );
    }
}
