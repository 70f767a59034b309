//! Reads the settings from the layers of the configuration.
//!
//! `sections` reads each setting once, with its name, default and range. That one line determines its
//! value, its origin and how it is shown. It also makes the name known: after everything is read, all
//! other names in the layers are errors (`unknown.rs`).

mod unknown;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use serde_json::Value as Json;

use super::file::File;
use super::origin::{Finding, Origin};
use super::value::{Value, duration_text, size_text};

/// The prefix of the environment variables for settings.
pub(super) const PREFIX: &str = "CRANE__";

/// What a table is called where a value is expected.
const TABLE: &str = "table";

/// The sources of settings; a later one wins.
#[derive(Clone, Debug, Default)]
pub(super) struct Layers {
    pub(super) file: File,
    /// Variables with [`PREFIX`], by name.
    pub(super) environment: BTreeMap<String, String>,
    /// By setting: another environment variable for it, and its value.
    pub(super) other: BTreeMap<&'static str, (String, Value)>,
    /// By setting: an environment variable that other programs use as well, and its value. The file takes precedence
    /// over these variables.
    pub(super) ambient: BTreeMap<&'static str, (String, Value)>,
    /// By setting: the flag and its value.
    pub(super) flags: BTreeMap<&'static str, (Origin, String)>,
}

/// The effective value of a setting.
#[derive(Clone, Debug, PartialEq)]
pub struct Setting {
    /// Section and key, such as `api.listen`.
    pub name: String,
    /// Its value: a string, number, boolean or list, possibly of tables; null if it is not set; masked if it is secret.
    pub value: Json,
    /// Where it was set.
    pub origin: Origin,
}

/// Reads settings, and collects all errors on the way.
#[derive(Debug)]
pub(super) struct Reader {
    layers: Layers,
    settings: Vec<Setting>,
    /// Settings whose value equals the default, whether it is set or not.
    at_default: BTreeSet<String>,
    findings: Vec<Finding>,
}

/// The settings below one name.
#[derive(Debug)]
pub(super) struct Section<'r> {
    reader: &'r mut Reader,
    name: String,
}

impl Reader {
    pub(super) fn new(layers: Layers) -> Self {
        Self {
            layers,
            settings: Vec::new(),
            at_default: BTreeSet::new(),
            findings: Vec::new(),
        }
    }

    pub(super) fn section(&mut self, name: &str) -> Section<'_> {
        Section {
            name: name.to_owned(),
            reader: self,
        }
    }

    /// The names of the tables directly below a section, which the user chooses.
    pub(super) fn tables(&self, section: &str) -> Vec<String> {
        let entries = self.layers.file.entries.iter();
        let tables = entries.filter(|entry| entry.value.is_none());
        tables
            .filter_map(|entry| entry.name.strip_prefix(section)?.strip_prefix('.'))
            .filter(|name| !name.contains('.'))
            .map(str::to_owned)
            .collect()
    }

    /// The line of a table or a value in the file.
    pub(super) fn line(&self, name: &str) -> Option<usize> {
        let mut entries = self.layers.file.entries.iter();
        Some(entries.find(|entry| entry.name == name)?.line)
    }

    /// The keys of a table whose values the user names. An empty one counts as left out.
    pub(super) fn keys(&mut self, table: &str) -> Vec<String> {
        let entries = &mut self.layers.file.entries;
        entries.retain(|entry| entry.name != table || entry.value.is_some());
        let keys = entries
            .iter()
            .filter_map(|entry| entry.name.strip_prefix(table)?.strip_prefix('.'));
        keys.map(str::to_owned).collect()
    }

    /// What the file has below these keys; null if nothing.
    pub(super) fn json(&self, keys: &[&str]) -> Json {
        let root = &self.layers.file.json;
        keys.iter().fold(root, |json, key| &json[*key]).clone()
    }

    /// Whether the file has a table in place of a value, and no later layer replaces it.
    pub(super) fn is_table(&self, name: &str) -> bool {
        let given = self.given(name).map(|(value, _)| value);
        given == Some(Value::Other(TABLE))
    }

    /// Where a setting was set.
    pub(super) fn origin(&self, name: &str) -> Origin {
        let setting = self.settings.iter().find(|setting| setting.name == name);
        setting.map_or(Origin::Default, |setting| setting.origin.clone())
    }

    /// The value of a setting that was read, if it is a string.
    pub(super) fn string(&self, name: &str) -> Option<String> {
        let setting = self.settings.iter().find(|setting| setting.name == name)?;
        setting.value.as_str().map(str::to_owned)
    }

    /// Whether it is set in any layer.
    pub(super) fn is_set(&self, name: &str) -> bool {
        self.origin(name) != Origin::Default
    }

    /// Whether it is set to another value than the default.
    pub(super) fn is_changed(&self, name: &str) -> bool {
        self.is_set(name) && !self.at_default.contains(name)
    }

    /// Whether this environment variable set it.
    pub(super) fn is_from(&self, name: &str, variable: &str) -> bool {
        matches!(self.origin(name), Origin::Environment(from) if from == variable)
    }

    /// Changes the default of a setting that depends on the environment.
    pub(super) fn by_default(&mut self, name: &str, value: &str) {
        let setting = self
            .settings
            .iter_mut()
            .find(|setting| setting.name == name);
        if let Some(setting) = setting {
            setting.value = Json::from(value);
        }
    }

    /// Reports an error that is not about the form of a single value.
    pub(super) fn complain(&mut self, name: &str, problem: impl Into<String>) {
        let mut origin = self.origin(name);
        let file = &self.layers.file;
        if origin == Origin::Default
            && let Some(table) = file.entries.iter().find(|entry| entry.name == name)
        {
            origin = file.origin(table);
        }
        let finding = Finding {
            origin,
            name: name.to_owned(),
            problem: problem.into(),
        };
        self.findings.push(finding);
    }

    /// The settings in the order in which they were read, or all errors.
    pub(super) fn finish(mut self) -> Result<Vec<Setting>, Vec<Finding>> {
        self.refuse_unknown();
        if self.findings.is_empty() {
            return Ok(self.settings);
        }
        self.findings.sort_by_key(|finding| match &finding.origin {
            Origin::WholeFile(_) => (0, 0),
            Origin::File { line, .. } => (0, *line),
            Origin::Environment(_) => (1, 0),
            Origin::Flag(_) => (2, 0),
            Origin::Default => (3, 0),
        });
        Err(self.findings)
    }

    /// The value from the last layer that has one.
    fn given(&self, name: &str) -> Option<(Value, Origin)> {
        if let Some((origin, text)) = self.layers.flags.get(name) {
            return Some((Value::Words(text.clone()), origin.clone()));
        }
        let variable = variable(name);
        if let Some(text) = self.layers.environment.get(&variable) {
            return Some((Value::Words(text.clone()), Origin::Environment(variable)));
        }
        if let Some((variable, value)) = self.layers.other.get(name) {
            return Some((value.clone(), Origin::Environment(variable.clone())));
        }
        let file = &self.layers.file;
        if let Some(entry) = file.entries.iter().find(|entry| entry.name == name) {
            let value = entry.value.clone().unwrap_or(Value::Other(TABLE));
            return Some((value, file.origin(entry)));
        }
        let (variable, value) = self.layers.ambient.get(name)?;
        Some((value.clone(), Origin::Environment(variable.clone())))
    }
}

impl Section<'_> {
    /// Reads one setting: its value from the layers, or the default.
    pub(super) fn read<T>(
        &mut self,
        key: &str,
        default: T,
        parse: impl FnOnce(&Value) -> Result<T, String>,
        show: impl Fn(&T) -> Json,
    ) -> T {
        let name = format!("{}.{key}", self.name);
        let unchanged = show(&default);
        let (value, origin) = match self.reader.given(&name) {
            None => (default, Origin::Default),
            Some((given, origin)) => match parse(&given) {
                Ok(value) => (value, origin),
                Err(problem) => {
                    self.reader.findings.push(Finding {
                        origin: origin.clone(),
                        name: name.clone(),
                        problem,
                    });
                    (default, origin)
                }
            },
        };
        let shown = show(&value);
        if shown == unchanged {
            self.reader.at_default.insert(name.clone());
        }
        self.reader.settings.push(Setting {
            name,
            value: shown,
            origin,
        });
        value
    }

    pub(super) fn boolean(&mut self, key: &str, default: bool) -> bool {
        self.read(key, default, Value::boolean, |value| Json::from(*value))
    }

    pub(super) fn count<T>(&mut self, key: &str, default: T, range: RangeInclusive<u64>) -> T
    where
        T: Copy + TryInto<u64> + TryFrom<u64>,
    {
        let widened = default.try_into().unwrap_or(u64::MAX);
        let value = self.read(
            key,
            widened,
            |value| value.count(&range),
            |value| Json::from(*value),
        );
        // The ranges fit the types.
        value.try_into().unwrap_or(default)
    }

    pub(super) fn size<T>(&mut self, key: &str, default: T, range: RangeInclusive<u64>) -> T
    where
        T: Copy + TryInto<u64> + TryFrom<u64>,
    {
        let widened = default.try_into().unwrap_or(u64::MAX);
        let value = self.read(
            key,
            widened,
            |value| value.size(&range),
            |value| Json::from(size_text(*value)),
        );
        value.try_into().unwrap_or(default)
    }

    pub(super) fn duration(
        &mut self,
        key: &str,
        default: Duration,
        range: RangeInclusive<Duration>,
    ) -> Duration {
        self.read(
            key,
            default,
            |value| value.duration(&range),
            |value| Json::from(duration_text(*value)),
        )
    }

    /// A string that is read by `parse` and shown by its `Display`.
    pub(super) fn text<T: ToString>(
        &mut self,
        key: &str,
        default: T,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) -> T {
        self.read(
            key,
            default,
            |value| value.text().and_then(parse),
            |value| Json::from(value.to_string()),
        )
    }

    /// A string without a default, read by `parse` and shown by `show`.
    pub(super) fn optional<T>(
        &mut self,
        key: &str,
        parse: impl FnOnce(&str) -> Result<T, String>,
        show: impl Fn(&T) -> String,
    ) -> Option<T> {
        self.read(
            key,
            None,
            |value| value.text().and_then(parse).map(Some),
            |value| Json::from(value.as_ref().map(&show)),
        )
    }

    pub(super) fn path(&mut self, key: &str, default: PathBuf) -> PathBuf {
        self.read(
            key,
            default,
            |value| value.text().and_then(path),
            |value| Json::from(value.display().to_string()),
        )
    }

    pub(super) fn optional_path(&mut self, key: &str) -> Option<PathBuf> {
        self.optional(key, path, |path| path.display().to_string())
    }

    /// A list whose members are read by `parse` and shown by `show`.
    pub(super) fn list<T>(
        &mut self,
        key: &str,
        parse: impl Fn(&str) -> Result<T, String>,
        show: impl Fn(&T) -> String,
    ) -> Vec<T> {
        self.list_or(key, Vec::new(), parse, show)
    }

    /// Reads a list whose members are read by `parse` and shown by `show`. It is `default` if it is not set.
    pub(super) fn list_or<T>(
        &mut self,
        key: &str,
        default: Vec<T>,
        parse: impl Fn(&str) -> Result<T, String>,
        show: impl Fn(&T) -> String,
    ) -> Vec<T> {
        self.read(
            key,
            default,
            |value| value.list()?.iter().map(|member| parse(member)).collect(),
            |value| Json::from(value.iter().map(&show).collect::<Vec<String>>()),
        )
    }

    /// A list without a default. It cannot be empty: that could mean everything or nothing.
    pub(super) fn optional_list<T>(
        &mut self,
        key: &str,
        parse: impl Fn(&str) -> Result<T, String>,
        show: impl Fn(&T) -> String,
    ) -> Option<Vec<T>> {
        self.read(
            key,
            None,
            |value| match value.list()?.as_slice() {
                [] => Err("must have at least one member; leave it out for no limit".to_owned()),
                members => {
                    let members = members.iter().map(|member| parse(member));
                    members.collect::<Result<Vec<T>, String>>().map(Some)
                }
            },
            |value| {
                let shown = |members: &Vec<T>| members.iter().map(&show).collect::<Vec<String>>();
                Json::from(value.as_ref().map(shown))
            },
        )
    }
}

fn path(text: &str) -> Result<PathBuf, String> {
    match text {
        "" => Err("must be the path of a file or directory, got \"\"".to_owned()),
        text => Ok(PathBuf::from(text)),
    }
}

fn is_below(name: &str, section: &str) -> bool {
    name.strip_prefix(section)
        .is_some_and(|rest| rest.starts_with('.'))
}

/// The environment variable of a setting.
fn variable(name: &str) -> String {
    format!("{PREFIX}{}", name.replace('.', "__").to_ascii_uppercase())
}
