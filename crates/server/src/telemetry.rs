//! Logging: lines on standard error, pretty on a terminal and JSON elsewhere, panics included. The
//! filter may change while the process runs.
//!
//! A span or an event that the filter leaves out costs a comparison of levels: filters are
//! reloaded as a whole, which updates the level that every place in the code compares with.

use std::fmt;
use std::io::{self, IsTerminal, Write};
use std::str::FromStr;
use std::sync::OnceLock;

use tracing::Subscriber;
use tracing::field::Field;
use tracing_subscriber::field::MakeExt;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::fmt::format::{Writer, debug_fn};
use tracing_subscriber::layer::{Layer, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Registry, reload};

use crate::output::{self, foreign};

/// The default filter: warnings and errors, but not what the live view shows anyway (steps that fail
/// or were lost), and not each stopped actor, which the actor library reports.
pub const DEFAULT_FILTER: &str = "warn,ractor=error,crane_actors::run=error";

/// Longest filter, in bytes.
const FILTER_BYTES: usize = 1_024;
/// What may be logged, from nothing to everything.
const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];
/// Characters of a refused filter that are repeated.
const SHOWN_CHARS: usize = 40;

/// How log lines look.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Format {
    /// Pretty on a terminal, JSON elsewhere.
    #[default]
    Auto,
    /// A JSON object a line.
    Json,
    /// For people.
    Pretty,
}

impl Format {
    /// Whether a line of the log is a JSON object in this process.
    pub fn is_json(self) -> bool {
        match self {
            Self::Auto => !io::stderr().is_terminal(),
            Self::Json => true,
            Self::Pretty => false,
        }
    }
}

impl FromStr for Format {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "auto" => Ok(Self::Auto),
            "json" => Ok(Self::Json),
            "pretty" => Ok(Self::Pretty),
            _ => Err("it must be \"auto\", \"json\" or \"pretty\""),
        }
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Auto => "auto",
            Self::Json => "json",
            Self::Pretty => "pretty",
        })
    }
}

/// Why logging is not as it was asked for.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The text is not a valid filter.
    #[error("{text:?} is not a filter such as \"info,crane=debug\": {reason}")]
    Filter {
        /// What was given.
        text: String,
        /// What is wrong with it.
        reason: String,
    },
    /// Logging was not started in this process.
    #[error("logging was not started")]
    NotStarted,
    /// Logging was started before, by somebody else.
    #[error("logging did not start: {0}")]
    Start(String),
}

/// Replaces the filter of a subscriber.
type Handle = reload::Handle<EnvFilter, Registry>;

/// Puts another filter in place of the present one.
type Reload = Box<dyn Fn(EnvFilter) -> Result<(), Error> + Send + Sync>;

/// Replaces the filter of this process's logging. It is global, as standard error is.
static RELOAD: OnceLock<Reload> = OnceLock::new();

/// Starts logging by a filter (such as `info,crane_actors=debug`).
///
/// # Errors
/// An invalid filter, with the reason.
pub fn start(text: &str, format: Format) -> Result<(), Error> {
    let (lines, handle) = lines(filter(text)?, format);
    lines
        .try_init()
        .map_err(|error| Error::Start(error.to_string()))?;
    let reload = move |filter| handle.reload(filter).map_err(|_| Error::NotStarted);
    // The global subscriber above can be set only once, so this cannot be set yet.
    let _ = RELOAD.set(Box::new(reload));
    log_panics();
    Ok(())
}

/// Writes lines about what passes the filter, which the handle replaces.
fn lines(filter: EnvFilter, format: Format) -> (impl Subscriber + Send + Sync, Handle) {
    let (filter, handle) = reload::Layer::new(filter);
    let lines = tracing_subscriber::fmt::layer();
    let lines = if format.is_json() {
        // The spans are those of libraries, and have nothing that an event lacks.
        let lines = lines.with_writer(Stderr(output::write_stderr));
        let lines = lines.json().flatten_event(true);
        lines.with_current_span(false).with_span_list(false).boxed()
    } else {
        let lines = lines.with_writer(Stderr(output::write_filtered));
        let fields = debug_fn(write_field).delimited(" ");
        lines
            .with_ansi(output::is_colored())
            .fmt_fields(fields)
            .boxed()
    };
    let subscriber = tracing_subscriber::registry().with(filter).with(lines);
    (subscriber, handle)
}

/// A field of the pretty log. Any value may be foreign text, which must neither control the terminal nor add a line.
fn write_field(line: &mut Writer<'_>, field: &Field, value: &dyn fmt::Debug) -> fmt::Result {
    let value = foreign::escaped_line(&format!("{value:?}"));
    match field.name() {
        "message" => line.write_str(&value),
        name => write!(line, "{name}={value}"),
    }
}

/// Whether a text is a filter.
///
/// # Errors
/// What is wrong with it.
pub fn check(text: &str) -> Result<(), Error> {
    filter(text).map(drop)
}

/// Logs by another filter from now on.
///
/// # Errors
/// An invalid filter; the present one stays then.
pub fn set_filter(text: &str) -> Result<(), Error> {
    let filter = filter(text)?;
    let reload = RELOAD.get().ok_or(Error::NotStarted)?;
    reload(filter)
}

fn filter(text: &str) -> Result<EnvFilter, Error> {
    let refused = |reason| Error::Filter {
        text: text.chars().take(SHOWN_CHARS).collect(),
        reason,
    };
    if text.len() > FILTER_BYTES {
        let reason = format!("{} bytes, the limit is {FILTER_BYTES}", text.len());
        return Err(refused(reason));
    }
    text.split(',')
        .try_for_each(check_directive)
        .map_err(refused)?;
    // Users know the modules of this crate as those of `crane`, which exports them.
    let mut here = text.replace("crane::", "crane_server::");
    // Users name the modules of `crane_actors` without their folders, so add a variant of the filter for each folder.
    for folder in [
        "admission",
        "jobs",
        "models",
        "node",
        "observe",
        "ports",
        "support",
        "tools",
        "triggers",
    ] {
        here.push(',');
        here += &text.replace("crane_actors::", &format!("crane_actors::{folder}::"));
    }
    // The MCP library logs whole messages, with the secrets in them.
    let parsed = EnvFilter::builder()
        .with_regex(false)
        .parse(format!("{text},{here},rmcp=off"));
    parsed.map_err(|error| refused(error.to_string()))
}

/// Validates one directive of a filter against the grammar in the API's schema. The filtering library accepts more. It
/// takes any single word for a module name, so a misspelled level would silence everything else.
fn check_directive(directive: &str) -> Result<(), String> {
    let (target, level) = match directive.split_once('=') {
        Some((target, level)) => (Some(target), level),
        None => (None, directive),
    };
    let is_first = |c: char| c.is_ascii_alphabetic() || c == '_';
    let is_later = |c: char| is_first(c) || c.is_ascii_digit() || c == ':' || c == '-';
    let is_target = |target: &str| target.starts_with(is_first) && target.chars().all(is_later);
    if !LEVELS.contains(&level) || !target.is_none_or(is_target) {
        let shown: String = directive.chars().take(SHOWN_CHARS).collect();
        return Err(format!(
            "{shown:?} is not a level ({}), nor a part of the program and its level such as \
             crane_actors=debug",
            LEVELS.join(", ")
        ));
    }
    Ok(())
}

/// Logs panics as ordinary log lines. A panic in a tool or an actor is contained by its supervisor, and does not end
/// the process.
fn log_panics() {
    std::panic::set_hook(Box::new(|panic| {
        let payload = panic.payload();
        let reason = payload
            .downcast_ref::<&str>()
            .copied()
            .or_else(|| payload.downcast_ref::<String>().map(String::as_str))
            .unwrap_or("(no message)");
        let location = panic.location().map(ToString::to_string);
        tracing::error!(reason, location, "panic");
    }));
}

/// Standard error, a line at a time and beside the progress bars.
#[derive(Clone, Copy, Debug)]
struct Stderr(fn(&[u8]) -> io::Result<()>);

impl<'a> MakeWriter<'a> for Stderr {
    type Writer = LineWriter;

    fn make_writer(&'a self) -> LineWriter {
        LineWriter(Vec::new(), *self)
    }
}

/// Collects what one event writes.
struct LineWriter(Vec<u8>, Stderr);

impl Write for LineWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for LineWriter {
    fn drop(&mut self) {
        // A log line that cannot be written is dropped.
        let Stderr(write) = self.1;
        let _ = write(&self.0);
    }
}

#[cfg(test)]
mod tests {
    use tracing::level_filters::LevelFilter;

    use super::*;

    #[test]
    fn hints_at_the_highest_level_also_after_a_change() {
        let (subscriber, handle) = lines(filter(DEFAULT_FILTER).unwrap(), Format::Json);
        // The macros of tracing look at this and at nothing else when it is below their level.
        assert_eq!(subscriber.max_level_hint(), Some(LevelFilter::WARN));
        handle.reload(filter("info,crane=debug").unwrap()).unwrap();
        assert_eq!(subscriber.max_level_hint(), Some(LevelFilter::DEBUG));
        handle.reload(filter("error").unwrap()).unwrap();
        assert_eq!(subscriber.max_level_hint(), Some(LevelFilter::ERROR));
    }

    #[test]
    fn finds_a_module_by_its_path_in_the_crate_crane() {
        let logs_here = |text| {
            let (subscriber, _) = lines(filter(text).unwrap(), Format::Json);
            tracing::subscriber::with_default(subscriber, || {
                tracing::enabled!(tracing::Level::DEBUG)
            })
        };
        assert!(logs_here("warn,crane::telemetry=debug"));
        assert!(!logs_here("warn,crane::api=debug"));
        assert!(!logs_here("crane=debug,crane::telemetry=warn"));
    }

    #[test]
    fn finds_a_module_of_the_actors_without_its_folder() {
        let logs = |text| {
            let (subscriber, _) = lines(filter(text).unwrap(), Format::Json);
            tracing::subscriber::with_default(
                subscriber,
                || tracing::enabled!(target: "crane_actors::triggers::notify", tracing::Level::DEBUG),
            )
        };
        assert!(logs("warn,crane_actors::notify=debug"));
        assert!(!logs("warn,crane_actors::schedules=debug"));
    }

    #[test]
    fn takes_levels_and_targets_with_a_level_and_nothing_else() {
        for text in [
            "info",
            "off,crane=debug",
            "warn,crane_actors::run=trace,a-b=off",
            DEFAULT_FILTER,
        ] {
            assert_eq!(check(text), Ok(()));
        }
        for text in [
            "",
            " ",
            "inof",
            "info,",
            "info, crane=debug",
            "crane",
            "crane=",
            "=info",
            "info,=debug=",
            "crane=louder",
            "[a=",
            "[span]=info",
            &("info,".repeat(400) + "info"),
        ] {
            let error = check(text).unwrap_err();
            assert!(error.to_string().contains("is not a filter"), "{error}");
        }
    }
}
