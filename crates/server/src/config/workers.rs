//! `[workers.NAME]`: the workers that a node starts, and how a command is split into words.

use crane_core::limits;

use super::cluster::SECRET_VARIABLE;
use super::names::{NAME_CHARS, is_name};
use super::reader::{PREFIX, Reader};
use super::value::Value;

const MISSING: &str = "missing command; write it like \"python shop.py\"";

/// A worker that the node starts, watches and restarts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkerConfig {
    /// Its name in the log.
    pub name: String,
    /// The program.
    pub program: String,
    /// The arguments of the program.
    pub arguments: Vec<String>,
    /// How many processes run.
    pub instances: usize,
}

impl WorkerConfig {
    /// One instance of a command line, named after its script or else its program.
    ///
    /// # Errors
    /// A line that is empty, has an open quote, or needs a shell.
    pub fn of_line(line: &str) -> Result<Self, String> {
        let words = split(line)?;
        let (program, arguments) = words.split_first().ok_or(MISSING)?;
        let script = arguments
            .first()
            .filter(|word| word.contains('.') && !word.starts_with('-'));
        let name = script.unwrap_or(program).rsplit('/').next();
        Ok(Self {
            name: name.unwrap_or_default().to_owned(),
            program: program.clone(),
            arguments: arguments.to_vec(),
            instances: 1,
        })
    }
}

/// Whether an environment variable configures a node, so that its workers must not get it.
pub fn is_node_variable(name: &str) -> bool {
    name.starts_with(PREFIX) || [SECRET_VARIABLE, "CRANE_CONFIG"].contains(&name)
}

pub(super) fn read(reader: &mut Reader) -> Vec<WorkerConfig> {
    let mut workers = Vec::new();
    for name in reader.tables("workers") {
        let place = format!("workers.{name}");
        if !is_name(&name) {
            let problem =
                format!("invalid name of a worker; use 1 to {NAME_CHARS} letters, digits, _ and -");
            reader.complain(&place, problem);
        }
        let mut section = reader.section(&place);
        let words = section.read("command", Vec::new(), command, |words| words.clone().into());
        let instances = section.count("instances", 1, 1..=limits::WORKER_INSTANCES);
        if !reader.is_set(&format!("{place}.command")) {
            reader.complain(&place, MISSING);
        }
        if let Some((program, arguments)) = words.split_first() {
            workers.push(WorkerConfig {
                name,
                program: program.clone(),
                arguments: arguments.to_vec(),
                instances,
            });
        }
    }
    workers
}

pub(super) fn command(value: &Value) -> Result<Vec<String>, String> {
    let words = match value {
        Value::List(_) => value.list()?,
        other => split(other.text()?)?,
    };
    match words.is_empty() {
        true => Err(MISSING.to_owned()),
        false => Ok(words),
    }
}

/// The words of a line, with the quotes and backslashes of a shell. Nothing is expanded.
fn split(line: &str) -> Result<Vec<String>, String> {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
    let mut rest = line.chars().peekable();
    while let Some(next) = rest.next() {
        match (quote, next) {
            (Some(open), _) if open == next => quote = None,
            (None | Some('"'), '\\') => {
                let escaped = rest.next_if(|c| quote.is_none() || "\"\\$`".contains(*c));
                word.get_or_insert_default().push(escaped.unwrap_or(next));
            }
            (None, '"' | '\'') => {
                quote = Some(next);
                word.get_or_insert_default();
            }
            (None, '|' | '&' | ';' | '<' | '>' | '$' | '`') => {
                return Err(format!(
                    "{next:?} needs a shell; write sh -c '...', or put it in quotes"
                ));
            }
            (None, _) if next.is_whitespace() => words.extend(word.take()),
            _ => word.get_or_insert_default().push(next),
        }
    }
    words.extend(word);
    match quote {
        Some(open) => Err(format!("missing closing {open}")),
        None => Ok(words),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_words_as_a_shell_does() {
        let words = split(r#" a  'b $c'd "" e\ f "\"\n" "#).unwrap();
        assert_eq!(words, ["a", "b $cd", "", "e f", "\"\\n"]);
        for line in [" ", "a 'b", "a && b"] {
            assert!(WorkerConfig::of_line(line).is_err(), "{line}");
        }
    }
}
