//! The log of everything that happened in a seed, and the report that is printed at its first violation.
//!
//! Nothing here may create a `HashMap`, since each new one shifts the random choices that follow.

use std::fmt::{self, Write as _};
use std::sync::OnceLock;

use tracing::field::Field;
use tracing::level_filters::LevelFilter;
use tracing::{Event, Level, Metadata, Subscriber, span};

use super::scheduler::Process;
use super::{DATABASE, Global, OUTSIDE, now};

/// The maximum number of faults, and of lines about the subject, in a report.
const REPORTED: usize = 20;
const WIDTH: usize = 200;

static OPTIONS: OnceLock<Options> = OnceLock::new();
static LINES: Global<Vec<Line>> = Global::new();

pub(crate) struct Options {
    /// The command that repeats this seed.
    pub(crate) command: String,
    /// Whether to print each line at once, with the nodes' whole logs.
    pub(crate) is_verbose: bool,
}

struct Line {
    text: String,
    is_fault: bool,
}

/// Adds a line to the history.
macro_rules! note {
    ($($text:tt)*) => { $crate::world::history::add(false, format_args!($($text)*)) };
}

/// Ends the seed as failed. The report has the lines that contain `subject`, which is usually the id of a run.
macro_rules! fail {
    ($subject:expr, $($text:tt)*) => { $crate::world::history::report(&$subject, format_args!($($text)*)) };
}

/// Fails unless a condition holds.
macro_rules! ensure {
    ($condition:expr, $subject:expr, $($text:tt)*) => {
        if !$condition {
            $crate::world::fail!($subject, $($text)*)
        }
    };
}

pub(crate) use {ensure, fail, note};

pub(crate) fn install(options: Options) {
    let level = if options.is_verbose {
        Level::DEBUG
    } else {
        Level::WARN
    };
    OPTIONS.get_or_init(|| options);
    tracing::subscriber::set_global_default(Log(level)).expect("there is one log");
}

pub(crate) fn is_verbose() -> bool {
    OPTIONS.wait().is_verbose
}

/// Logs a fault. Reports show faults whatever their subject is.
pub(crate) fn fault(text: fmt::Arguments<'_>) {
    add(true, format_args!("* {text}"));
}

pub(crate) fn add(is_fault: bool, text: fmt::Arguments<'_>) {
    let place = match Process::current().machine {
        OUTSIDE => String::new(),
        node @ ..DATABASE => format!("n{node}"),
        worker => format!("w{worker}"),
    };
    let text = format!("{:3}.{:03} {place:4} {text}", now() / 1_000, now() % 1_000);
    if is_verbose() {
        println!("{text}");
    }
    LINES.with(|lines| lines.push(Line { text, is_fault }));
}

pub(crate) fn report(subject: &dyn fmt::Display, violation: fmt::Arguments<'_>) -> ! {
    let (subject, lines) = (subject.to_string(), LINES.with(std::mem::take));
    let (mut faults, mut others) = (0..REPORTED, 0..REPORTED);
    let is_shown = |line: &&Line| match line.is_fault {
        true => faults.next().is_some(),
        false => line.text.contains(&subject) && others.next().is_some(),
    };
    for line in Vec::from_iter(lines.iter().rev().filter(is_shown))
        .iter()
        .rev()
    {
        println!("{:.WIDTH$}", shorten_ids(&line.text));
    }
    let violation = format!("{subject} {violation}");
    println!(
        "FAILED at {:.3} s: {:.1000}",
        now() as f64 / 1e3,
        violation.trim()
    );
    println!("repeat it with: {}", OPTIONS.wait().command);
    println!("add CRANE_SIM_LOG=1 for the whole history");
    std::process::exit(1)
}

/// Leaves only the last six digits of each UUID.
fn shorten_ids(text: &str) -> String {
    let is_outside = |letter: char| !letter.is_ascii_hexdigit() && letter != '-';
    let shorten = |word: &str| match word.trim_end_matches(is_outside).len() {
        36 => format!("~{}", &word[30..]),
        _ => word.to_owned(),
    };
    text.split_inclusive(is_outside).map(shorten).collect()
}

/// Puts the nodes' log lines into the history.
struct Log(Level);

impl Subscriber for Log {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && *metadata.level() <= self.0 && metadata.target().starts_with("crane")
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(self.0.into())
    }

    fn event(&self, event: &Event<'_>) {
        let mut line = event.metadata().level().to_string();
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            let _ = match field.name() {
                "message" => write!(line, " {value:?}"),
                name => write!(line, " {name}={value:?}"),
            };
        });
        note!("{line}");
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}
