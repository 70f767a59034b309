//! Which tools a node has. They may change while it runs.
//!
//! A check of a plan sees one [`ToolSet`] from its beginning to its end. The set has a version, so that
//! a plan that was checked against another one is checked again.
//!
//! A tool named `NAME.*` is a *group*: it stands for a server whose tools come and go. Plans cannot call it. It
//! reserves the names that begin with `NAME.`, and has the breaker and the permits of all these tools.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crane_core::event::Reconcile;
use crane_core::model::{Models, TieredPrice};
use crane_core::tool::{ApprovalRule, ToolCatalog, ToolSpec};
use serde_json::Value;
use tokio::sync::watch;

use super::entry::ToolEntry;
use super::safeguards::Rules;
use super::schema::Schema;
use crate::observe::metrics::models::ModelMetrics;
use crate::ports::model::ModelOptions;
use crate::ports::tool::Tool;
use crate::tools::model::{GATE_PREFIX, ModelEntry, ModelGate};

/// Why a tool cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Two tools have the same name.
    #[error("two tools are named {0:?}; names must be unique")]
    Duplicate(String),
    /// A tool's own schema is not valid.
    #[error("the input schema of tool {tool:?} is not valid: {detail}")]
    Schema {
        /// The tool.
        tool: String,
        /// What is wrong.
        detail: String,
    },
    /// A pure tool was to be replaced by one with effects.
    #[error(
        "tool {0:?} is in use as pure, and running plans rely on that; give a tool with effects another \
         name"
    )]
    Impure(String),
}

/// The tools that a node has at one time, by name.
#[derive(Clone, Debug, Default)]
pub struct ToolSet {
    /// Grows with each change of the node's tools.
    version: u64,
    tools: BTreeMap<String, Arc<ToolEntry>>,
    models: Models,
    model_entries: BTreeMap<Arc<str>, Arc<ModelEntry>>,
    /// The model of a testing kit, which answers for all names without an entry.
    stand_in: Option<Arc<ModelEntry>>,
    /// By their names without `.*`.
    groups: BTreeMap<String, ToolGroup>,
    /// The safeguards of declared tools. A deleted tool keeps them, since steps that need it still start.
    rules: BTreeMap<String, Arc<Rules>>,
}

#[derive(Clone, Debug)]
struct ToolGroup {
    entry: Arc<ToolEntry>,
    /// Whether its tools are known.
    is_listed: bool,
}

impl ToolSet {
    /// A tool, or the group `NAME.*`.
    pub(crate) fn entry(&self, tool: &str) -> Option<&Arc<ToolEntry>> {
        let group = || Some(&self.groups.get(tool.strip_suffix(".*")?)?.entry);
        self.tools.get(tool).or_else(group)
    }

    /// These tools, with compiled schemas. A group comes before its tools.
    ///
    /// # Errors
    /// A name that occurs twice, or an invalid schema.
    pub fn new(tools: impl IntoIterator<Item = Arc<dyn Tool>>) -> Result<Self, Error> {
        let mut set = Self::default();
        for tool in tools {
            let entry = compile(tool, &set)?;
            let name = entry.spec().name.to_string();
            if let Some(group) = name.strip_suffix(".*") {
                let is_listed = false;
                set.groups
                    .insert(group.to_owned(), ToolGroup { entry, is_listed });
                continue;
            }
            if set.tools.contains_key(&name) {
                return Err(Error::Duplicate(name));
            }
            set.tools.insert(name, entry);
        }
        Ok(set)
    }

    /// Adds the models in `options` to this set of tools.
    ///
    /// # Errors
    /// As [`ToolSet::new`].
    pub fn with_models(mut self, options: &ModelOptions) -> Result<Self, Error> {
        let is_scripted = options.stand_in().is_some();
        for (name, (settings, model)) in &options.models {
            let gate = ModelGate {
                name: name.clone(),
                timeout: model.timeout(),
                longest: model.timeout_for(std::time::Duration::MAX),
                is_scripted,
            };
            let gate = compile(Arc::new(gate), &Self::default())?;
            gate.gates
                .limit_per_minute(settings.requests_per_minute, settings.tokens_per_minute);
            let base = settings.spec.price;
            let entry = ModelEntry {
                settings: settings.clone(),
                price: base.map(|base| TieredPrice::new(base, model.price_tiers())),
                model: model.clone(),
                gate,
                metrics: ModelMetrics::new(name),
            };
            self.model_entries.insert(name.clone(), Arc::new(entry));
            self.models
                .specs
                .insert(name.clone(), settings.spec.clone());
        }
        if let Some(name) = options.stand_in() {
            self.stand_in = self.model_entries.get(name).cloned();
        }
        self.models.default.clone_from(&options.default);
        Ok(self)
    }

    /// The model of this name, or else the stand-in of a testing kit.
    fn model(&self, name: &str) -> Option<&Arc<ModelEntry>> {
        self.model_entries.get(name).or(self.stand_in.as_ref())
    }

    /// Whether a testing kit answers for the models.
    pub(crate) fn has_stand_in(&self) -> bool {
        self.stand_in.is_some()
    }

    /// All entries that have their own gate (breaker and limits) and actor: groups, tools outside of groups, and
    /// models.
    pub(crate) fn guarded(&self) -> impl Iterator<Item = &Arc<ToolEntry>> {
        let groups = self.groups.values().map(|group| &group.entry);
        self.entries()
            .filter(|entry| entry.group.is_none())
            .chain(groups)
            .chain(self.model_entries.values().map(|model| &model.gate))
    }

    /// The declarations, by name.
    pub fn specs(&self) -> impl Iterator<Item = &ToolSpec> {
        self.tools.values().map(|entry| entry.spec().as_ref())
    }

    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    fn group(&self, tool: &str) -> Option<&ToolGroup> {
        self.groups.get(tool.split_once('.')?.0)
    }

    /// Whether a group has reserved this name.
    pub(crate) fn is_in_group(&self, tool: &str) -> bool {
        self.group(tool).is_some()
    }

    /// Whether a group has this tool, or may have it once its tools are known.
    pub(super) fn expects(&self, tool: &str) -> bool {
        self.group(tool)
            .is_some_and(|group| !group.is_listed || self.tools.contains_key(tool))
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = &Arc<ToolEntry>> {
        self.tools.values()
    }
}

impl ToolCatalog for ToolSet {
    fn spec(&self, tool: &str) -> Option<&ToolSpec> {
        self.tools.get(tool).map(|entry| entry.spec().as_ref())
    }

    fn names(&self) -> Vec<&str> {
        self.tools.keys().map(String::as_str).collect()
    }

    fn check_input(&self, tool: &str, input: &Value) -> Vec<(String, String)> {
        self.tools
            .get(tool)
            .map(|entry| entry.schema().findings(input))
            .unwrap_or_default()
    }

    fn delivery_since(&self, tool: &str) -> Option<crane_core::Timestamp> {
        self.tools.get(tool)?.delivery_since
    }

    fn approval(&self, tool: &str) -> Option<&ApprovalRule> {
        self.rules.get(tool)?.approve.as_ref()
    }

    fn reconcile(&self, tool: &str) -> Option<Reconcile> {
        self.rules.get(tool)?.reconcile
    }

    fn outage(&self, workflow: &str) -> Option<Duration> {
        self.rules.get(workflow)?.outage
    }

    fn key_warning(&self, workflow: &str) -> Option<&str> {
        self.tools.get(workflow)?.key_warning.as_deref()
    }

    fn models(&self) -> &Models {
        &self.models
    }

    fn price(&self, model: &str) -> Option<TieredPrice> {
        self.model(model)?.price.clone()
    }

    fn check_data(&self, schema: &Value, data: &Value) -> Vec<(String, String)> {
        match Schema::compile(schema) {
            Ok(schema) => schema.findings(data),
            Err(detail) => vec![(String::new(), format!("invalid schema: {detail}"))],
        }
    }

    fn check_schema(&self, schema: &Value) -> Result<(), String> {
        let compiled = Schema::compile(schema);
        compiled.map_err(|detail| format!("is not a valid JSON Schema: {detail}"))?;
        Ok(())
    }
}

fn compile(tool: Arc<dyn Tool>, set: &ToolSet) -> Result<Arc<ToolEntry>, Error> {
    let spec = tool.spec();
    let schema = Schema::compile(&spec.input_schema).map_err(|detail| Error::Schema {
        tool: spec.name.to_string(),
        detail,
    })?;
    let group = set.group(spec.name.as_str());
    let mut entry = ToolEntry::new(spec, schema, tool);
    entry.group = group.map(|group| group.entry.clone());
    Ok(Arc::new(entry))
}

/// The tools of a running node.
#[derive(Debug)]
pub(crate) struct Registry(watch::Sender<Arc<ToolSet>>);

/// A copy of the registry. Reading it writes nothing that other threads use.
#[derive(Debug)]
pub(crate) struct KnownTools {
    pub(crate) set: Arc<ToolSet>,
    changes: watch::Receiver<Arc<ToolSet>>,
}

impl KnownTools {
    /// Takes over the changes of the registry. Returns whether there were any.
    pub(crate) fn refresh(&mut self) -> bool {
        let has_changed = self.changes.has_changed().unwrap_or(false);
        if has_changed {
            self.set = self.changes.borrow_and_update().clone();
        }
        has_changed
    }
}

impl Registry {
    pub(crate) fn new(tools: ToolSet) -> Self {
        Self(watch::Sender::new(Arc::new(tools)))
    }

    /// All tools as they are now.
    pub(crate) fn current(&self) -> Arc<ToolSet> {
        self.0.borrow().clone()
    }

    pub(crate) fn get(&self, tool: &str) -> Option<Arc<ToolEntry>> {
        self.0.borrow().entry(tool).cloned()
    }

    /// All tools, for an actor that needs them at every step.
    pub(crate) fn known(&self) -> KnownTools {
        let mut changes = self.0.subscribe();
        let set = changes.borrow_and_update().clone();
        KnownTools { set, changes }
    }

    pub(crate) fn model(&self, name: &str) -> Option<Arc<ModelEntry>> {
        self.0.borrow().model(name).cloned()
    }

    /// The tool or the gate of a model with this name.
    pub(crate) fn guarded(&self, name: &str) -> Option<Arc<ToolEntry>> {
        match name.strip_prefix(GATE_PREFIX) {
            Some(model) => Some(self.model(model)?.gate.clone()),
            None => self.get(name),
        }
    }

    /// Notifies of each change of the tools.
    pub(crate) fn changes(&self) -> watch::Receiver<Arc<ToolSet>> {
        self.0.subscribe()
    }

    /// Adds a tool; one of the same name is replaced. Its calls in progress end as they would have.
    pub(crate) fn put(&self, tool: Arc<dyn Tool>) -> Result<(), Error> {
        let entry = compile(tool, &self.current())?;
        let name = entry.spec().name.to_string();
        let mut result = Ok(());
        self.change(|tools| {
            let was_pure = tools.get(&name).is_some_and(|before| before.spec().pure);
            if was_pure && !entry.spec().pure {
                result = Err(Error::Impure(name));
                return false;
            }
            if let Some(before) = tools.insert(name, entry) {
                before.retire();
            }
            true
        });
        result
    }

    /// Replaces all tools of a group at once. Those that it has already keep their entries.
    pub(crate) fn put_group(&self, group: &str, tools: Vec<Arc<dyn Tool>>) -> Result<(), Error> {
        let (before, prefix) = (self.current(), format!("{group}."));
        let mut entries = Vec::new();
        for tool in tools {
            let name = tool.spec().name.to_string();
            let entry = match before.tools.get(&name) {
                Some(entry) if std::ptr::addr_eq(entry.tool(), tool.as_ref()) => entry.clone(),
                Some(_) | None => compile(tool, &before)?,
            };
            entries.push((name, entry));
        }
        self.0.send_modify(|set| {
            let set = Arc::make_mut(set);
            set.version += 1;
            set.tools.retain(|name, _| !name.starts_with(&prefix));
            set.tools.extend(entries);
            if let Some(group) = set.groups.get_mut(group) {
                group.is_listed = true;
            }
        });
        Ok(())
    }

    /// Adds or replaces a declared tool. No step relies on its being pure: the start of a task is always durable.
    pub(crate) fn replace(&self, entry: Arc<ToolEntry>) {
        self.change(|tools| {
            tools.insert(entry.spec().name.to_string(), entry);
            true
        });
    }

    /// Sets or removes the safeguards of a declared tool.
    pub(crate) fn set_rules(&self, tool: &str, rules: Option<Rules>) {
        self.0.send_if_modified(|set| {
            match rules {
                Some(rules) => Arc::make_mut(set)
                    .rules
                    .insert(tool.to_owned(), Arc::new(rules)),
                None if set.rules.contains_key(tool) => Arc::make_mut(set).rules.remove(tool),
                None => return false,
            };
            true
        });
    }

    /// Removes a tool. Returns whether there was one of that name.
    pub(crate) fn remove(&self, tool: &str) -> bool {
        self.change(|tools| match tools.remove(tool) {
            Some(before) => {
                before.retire();
                true
            }
            None => false,
        })
    }

    fn change(&self, change: impl FnOnce(&mut BTreeMap<String, Arc<ToolEntry>>) -> bool) -> bool {
        self.0.send_if_modified(|current| {
            let mut next = ToolSet::clone(current);
            let changed = change(&mut next.tools);
            if changed {
                next.version += 1;
                *current = Arc::new(next);
            }
            changed
        })
    }
}
