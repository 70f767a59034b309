//! `[planner]`: the models that turn prompts into plans.

use std::sync::Arc;

use crane_actors::planner::ModelPlanner;

use super::reader::Reader;
use crate::plan_file;

/// The settings that decide whether a model or the rule-based planner turns a prompt into a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannerConfig {
    /// The models, in the order of failover. If there are none, only the rule-based planner is used.
    pub models: Vec<Arc<str>>,
    /// Whether they are asked before the rules.
    pub prefers_model: bool,
}

impl PlannerConfig {
    /// What the runtime needs, if models make plans.
    pub fn options(&self) -> Option<ModelPlanner> {
        (!self.models.is_empty()).then(|| ModelPlanner {
            models: self.models.clone(),
            is_preferred: self.prefers_model,
            parse: plan_file::from_answer,
        })
    }
}

pub(super) fn read(reader: &mut Reader) -> PlannerConfig {
    let known = reader.tables("models");
    let model = |name: &str| match known.iter().any(|known| known == name) {
        true => Ok(Arc::<str>::from(name)),
        false => Err(format!("unknown model \"{name}\"; add [models.{name}]")),
    };
    let mut section = reader.section("planner");
    let models = section.list("model", model, ToString::to_string);
    let default = if models.is_empty() { "rules" } else { "model" };
    let prefer = section.text("prefer", default, |text| {
        let way = ["rules", "model"].into_iter().find(|way| *way == text);
        way.ok_or_else(|| format!("unknown planner \"{text}\"; use \"rules\" or \"model\""))
    });
    let prefers_model = prefer == "model";
    if prefers_model && models.is_empty() {
        reader.complain(
            "planner.prefer",
            "has no effect without a model; set planner.model",
        );
    }
    PlannerConfig {
        models,
        prefers_model,
    }
}
