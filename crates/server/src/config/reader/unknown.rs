//! Reports the names in the configuration file and the `CRANE__` variables (the *layers*) that belong to no setting,
//! and suggests what was meant.

use std::collections::HashSet;

use super::super::file::Entry;
use super::super::nearest::nearest;
use super::super::origin::{Finding, Origin};
use super::{PREFIX, Reader, is_below, variable};

/// Sections whose members are tables that the user names, and what to write for each.
const TABLES: [(&str, &str); 5] = [
    (
        "mcp",
        "an MCP server needs a section of its own; write [mcp.NAME] with command or url",
    ),
    (
        "workers",
        "a worker needs a section of its own; write [workers.NAME] with command",
    ),
    (
        "secrets",
        "a secret needs a section of its own; write [secrets.NAME] with env or file",
    ),
    (
        "api.tokens",
        "a token needs a section of its own; write [api.tokens.NAME] with hash and role",
    ),
    (
        "api.issuers",
        "an issuer needs a section of its own; write [api.issuers.NAME] with url, audience and roles",
    ),
];

impl Reader {
    /// Reports each name in the layers that no setting has.
    pub(super) fn refuse_unknown(&mut self) {
        let file = std::mem::take(&mut self.layers.file);
        let mut unknown_tables: Vec<&str> = Vec::new();
        for entry in &file.entries {
            let below = |table: &&str| is_below(&entry.name, table);
            if unknown_tables.iter().any(below) || self.is_known(&entry.name) {
                continue;
            }
            let problem = match &entry.value {
                None if self.is_section(&entry.name) => continue,
                None => {
                    unknown_tables.push(&entry.name);
                    self.unknown_section(entry)
                }
                Some(_) if self.is_section(&entry.name) => {
                    format!("{:?} is a section; write it as [{0}]", entry.name)
                }
                Some(_) => self.unknown_setting(&entry.name),
            };
            self.findings.push(Finding {
                origin: file.origin(entry),
                name: String::new(),
                problem,
            });
        }
        for variable in std::mem::take(&mut self.layers.environment).into_keys() {
            let known = self
                .settings
                .iter()
                .map(|known| self::variable(&known.name));
            let meant = known
                .into_iter()
                .find(|known| known.eq_ignore_ascii_case(&variable));
            let problem = match meant {
                Some(meant) if meant == variable => None,
                Some(meant) => Some(format!("unknown variable; write it in upper case: {meant}")),
                None => Some(self.unknown_setting(&setting(&variable))),
            };
            if let Some(problem) = problem {
                self.findings.push(Finding {
                    origin: Origin::Environment(variable),
                    name: String::new(),
                    problem,
                });
            }
        }
    }

    /// Whether this is a setting, or a member of the value of one.
    fn is_known(&self, name: &str) -> bool {
        let mut settings = self.settings.iter();
        settings.any(|setting| setting.name == name || is_below(name, &setting.name))
    }

    fn is_section(&self, name: &str) -> bool {
        let mut settings = self.settings.iter();
        settings.any(|setting| is_below(&setting.name, name))
    }

    /// The error message for a name in the file or in an environment variable that is not a setting. It suggests the
    /// nearest known name, if one is close.
    fn unknown_setting(&self, name: &str) -> String {
        let names = self.settings.iter().map(|setting| setting.name.as_str());
        match nearest(name, names) {
            Some(meant) => format!("unknown setting {name:?}; did you mean {meant:?}?"),
            None => format!("unknown setting {name:?}; `crane config show` lists all settings"),
        }
    }

    fn unknown_section(&self, entry: &Entry) -> String {
        let mut sections: Vec<&str> = self
            .settings
            .iter()
            .filter_map(|setting| Some(setting.name.rsplit_once('.')?.0))
            .collect();
        let mut seen = HashSet::new();
        sections.retain(|section| seen.insert(*section));
        let name = &entry.name;
        if let Some((_, advice)) = TABLES.iter().find(|(table, _)| *table == name) {
            return (*advice).to_owned();
        }
        if is_below(name, "models") {
            return format!(
                "unknown section [{name}]; write [models.NAME] with a name without dots"
            );
        }
        match nearest(name, sections.iter().copied()) {
            Some(meant) => format!("unknown section [{name}]; did you mean [{meant}]?"),
            None => format!(
                "unknown section [{name}]; the sections are {}",
                sections.join(", ")
            ),
        }
    }
}

/// The name of the setting for an environment variable.
fn setting(variable: &str) -> String {
    let name = variable.strip_prefix(PREFIX).unwrap_or(variable);
    name.replace("__", ".").to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_variables_go_both_ways() {
        assert_eq!(variable("tools.http.allow"), "CRANE__TOOLS__HTTP__ALLOW");
        assert_eq!(
            setting("CRANE__API__MAX_CONNECTIONS"),
            "api.max_connections"
        );
    }
}
