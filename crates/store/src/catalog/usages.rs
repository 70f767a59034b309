//! Keeps each run's usage (its plan's name and what it spent on models) and code version, which do not fit into its
//! catalog row. The names of plans, models and versions are interned.

use std::collections::HashSet;
use std::sync::{Arc, LazyLock};

use crane_core::usage::{Consumption, RunUsage};

use super::slots::SlotId;

static EMPTY: LazyLock<RunUsage> = LazyLock::new(RunUsage::default);

/// The usages and code versions of all runs, indexed by slot.
#[derive(Debug, Default)]
pub(super) struct Usages {
    /// The usages, up to the last slot that ever had one.
    all: Vec<RunUsage>,
    /// The code versions, up to the last slot that ever had one.
    versions: Vec<Option<Arc<str>>>,
    names: HashSet<Arc<str>>,
}

impl Usages {
    pub(super) fn of(&self, slot: SlotId) -> &RunUsage {
        self.all.get(slot as usize).unwrap_or(&EMPTY)
    }

    pub(super) fn set(&mut self, slot: SlotId, usage: &RunUsage) {
        if self.of(slot) == usage {
            return;
        }
        let plan = usage.plan.as_ref().map(|name| self.shared(name));
        let models = usage.models.iter();
        let models = models.map(|(name, spent)| (name.as_ref().map(|n| self.shared(n)), *spent));
        let models = models.collect();
        if self.all.len() <= slot as usize {
            self.all.resize_with(slot as usize + 1, RunUsage::default);
        }
        self.all[slot as usize] = RunUsage { plan, models };
    }

    pub(super) fn version(&self, slot: SlotId) -> Option<&Arc<str>> {
        self.versions.get(slot as usize)?.as_ref()
    }

    pub(super) fn set_version(&mut self, slot: SlotId, version: Option<&Arc<str>>) {
        if self.version(slot) == version {
            return;
        }
        if self.versions.len() <= slot as usize {
            self.versions.resize(slot as usize + 1, None);
        }
        self.versions[slot as usize] = version.map(|name| self.shared(name));
    }

    pub(super) fn memory(&self) -> usize {
        let models: usize = self.all.iter().map(|usage| usage.models.len()).sum();
        self.all.capacity() * size_of::<RunUsage>()
            + self.versions.capacity() * size_of::<Option<Arc<str>>>()
            + models * size_of::<(Option<Arc<str>>, Consumption)>()
            + self.names.iter().map(|name| name.len()).sum::<usize>()
    }

    fn shared(&mut self, name: &str) -> Arc<str> {
        if let Some(known) = self.names.get(name) {
            return Arc::clone(known);
        }
        // Before the set grows, drop the names that no run uses any more.
        if self.names.len() == self.names.capacity() {
            self.names.retain(|name| Arc::strong_count(name) > 1);
            self.names.reserve(self.names.len());
        }
        let name: Arc<str> = name.into();
        self.names.insert(Arc::clone(&name));
        name
    }
}
