//! Where a setting was set, and the errors of a configuration.

use std::fmt;
use std::sync::Arc;

/// Where the value of a setting comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The default: it is not set anywhere.
    Default,
    /// The configuration file.
    File {
        /// The file's path as the user wrote it.
        file: Arc<str>,
        /// The line, from 1.
        line: usize,
    },
    /// The configuration file as a whole.
    WholeFile(Arc<str>),
    /// An environment variable, by name.
    Environment(String),
    /// A flag of the command line, such as `--listen`.
    Flag(&'static str),
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::File { file, line } => write!(f, "{file}:{line}"),
            Self::WholeFile(file) => f.write_str(file),
            Self::Environment(name) => write!(f, "environment variable {name}"),
            Self::Flag(name) => write!(f, "flag {name}"),
        }
    }
}

/// An error in the configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Where the setting was set.
    pub origin: Origin,
    /// The setting, such as `api.listen`; empty if the problem names it, or is about the whole file.
    pub name: String,
    /// What is wrong, and what to do.
    pub problem: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            origin,
            name,
            problem,
        } = self;
        match (origin, name.as_str()) {
            // A setting that is missing has no origin to show.
            (Origin::Default, name) => write!(f, "{name}: {problem}"),
            (origin, "") => write!(f, "{origin}: {problem}"),
            (origin, name) => write!(f, "{origin}: {name}: {problem}"),
        }
    }
}

/// The configuration was refused, with all its errors.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct Refused {
    /// The errors.
    pub findings: Vec<Finding>,
    /// Whether `log.format` could be read, and is `json`.
    pub is_json_log: bool,
}

impl From<Vec<Finding>> for Refused {
    /// For a file that cannot be read at all.
    fn from(findings: Vec<Finding>) -> Self {
        Self {
            findings,
            is_json_log: false,
        }
    }
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (number, finding) in self.findings.iter().enumerate() {
            if number > 0 {
                f.write_str("\n")?;
            }
            finding.fmt(f)?;
        }
        Ok(())
    }
}
