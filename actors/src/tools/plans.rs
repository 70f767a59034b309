//! Parsed and compiled plans, kept for the runs that come with the same text again.
//!
//! ```text
//!   text as a client wrote it ──> ParsedPlan ── its compact text ──> Plan, checked against a version of the tools
//! ```

mod cache;

use std::sync::Arc;

use crane_core::plan::{Finding, PlanResolver};
use crane_core::tool::ToolCatalog;
use crane_core::{Json, Limits, Plan};
use serde_json::Value;

use crate::tools::ToolSet;
use cache::TextCache;

/// The size of the largest plan text that is cached in parsed form. All cached texts together may be twice as large.
/// The parsed form takes about ten times as much memory.
const PARSED_BYTES: usize = 512 << 10;

/// A plan as a client has written it, shared by all requests that contain the same text. Cheap to clone.
#[derive(Clone, Debug)]
pub struct ParsedPlan(Arc<Parsed>);

#[derive(Debug)]
struct Parsed {
    value: Value,
    text: Json,
    uses_stored_plans: bool,
}

impl ParsedPlan {
    /// A plan that the node has written itself, and that uses no stored plans.
    pub(crate) fn own(value: Value) -> Self {
        Self(Arc::new(Parsed {
            text: Json::from_value(&value),
            value,
            uses_stored_plans: false,
        }))
    }

    /// The plan as JSON. Nothing of it is checked yet.
    pub fn value(&self) -> &Value {
        &self.0.value
    }

    pub(crate) fn uses_stored_plans(&self) -> bool {
        self.0.uses_stored_plans
    }
}

/// The plans that a node has seen lately.
#[derive(Debug)]
pub(crate) struct PlanCache {
    parsed: TextCache<ParsedPlan>,
    compiled: TextCache<Compiled>,
}

#[derive(Clone, Debug)]
struct Compiled {
    plan: Arc<Plan>,
    /// The version of the node's tools that it was checked against; `None` when it was only compiled as
    /// found in the store.
    checked: Option<u64>,
}

impl Default for PlanCache {
    fn default() -> Self {
        Self {
            parsed: TextCache::new(2 * PARSED_BYTES),
            compiled: TextCache::new(usize::MAX),
        }
    }
}

impl PlanCache {
    /// The plan that was kept for exactly this text.
    pub(crate) fn parsed(&self, written: &str) -> Option<ParsedPlan> {
        self.parsed.get(written)
    }

    /// Keeps `value` as the parsed form of the text `written`.
    pub(crate) fn keep_parsed(&self, written: &str, value: Value) -> ParsedPlan {
        let text = Json::from_value(&value);
        let key = match text.as_str() == written {
            true => text.clone(),
            false => Json::from_trusted(written),
        };
        let resolver = PlanResolver::new(&value);
        let uses_stored_plans = !resolver.finish().is_ok_and(|used| used.is_empty());
        let parsed = ParsedPlan(Arc::new(Parsed {
            value,
            text,
            uses_stored_plans,
        }));
        if written.len() <= PARSED_BYTES {
            self.parsed.put(key, parsed.clone());
        }
        parsed
    }

    /// The compiled form of a plan that comes from a user.
    pub(crate) fn check(
        &self,
        source: &Value,
        tools: &ToolSet,
        limits: &Limits,
    ) -> Result<Arc<Plan>, Vec<Finding>> {
        self.check_text((source, &Json::from_value(source)), tools, limits)
    }

    /// The compiled form of a user's plan that is already parsed, or everything that is wrong with it.
    pub(crate) fn check_parsed(
        &self,
        ParsedPlan(parsed): &ParsedPlan,
        tools: &ToolSet,
        limits: &Limits,
    ) -> Result<Arc<Plan>, Vec<Finding>> {
        self.check_text((&parsed.value, &parsed.text), tools, limits)
    }

    fn check_text(
        &self,
        (source, text): (&Value, &Json),
        tools: &ToolSet,
        limits: &Limits,
    ) -> Result<Arc<Plan>, Vec<Finding>> {
        let version = Some(tools.version());
        let known = self.compiled.get(text.as_str());
        if let Some(known) = known.filter(|known| known.checked == version) {
            return Ok(known.plan);
        }
        let plan = Arc::new(Plan::check(source, tools, limits)?);
        if let Some(finding) = plan.lacks_models(tools.models()) {
            return Err(vec![finding]);
        }
        self.keep_compiled(text, &plan, version);
        Ok(plan)
    }

    /// The compiled form of a stored plan; `None` when it does not compile (the fold reports why).
    pub(crate) fn load(&self, source: &Json, tools: &ToolSet) -> Option<Arc<Plan>> {
        if let Some(known) = self.compiled.get(source.as_str()) {
            return Some(known.plan);
        }
        let plan = Arc::new(Plan::load(source).ok()?.with_tools(tools));
        self.keep_compiled(source, &plan, None);
        Some(plan)
    }

    fn keep_compiled(&self, text: &Json, plan: &Arc<Plan>, checked: Option<u64>) {
        let plan = plan.clone();
        self.compiled.put(text.clone(), Compiled { plan, checked });
    }
}
