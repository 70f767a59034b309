//! Encodes extra information for a new child run inside the child's plan, which nodes of every release can read.
//!
//! | fact | packed form |
//! |---|---|
//! | the [`Caller`] of a workflow | the `reasoning` of the first step: `called by NAME in the code version V again at event SEQ` |
//! | the options of a replay | the plan is `{"replay": OPTIONS, "of": PLAN}` |
//!
//! Earlier releases accept any `reasoning`, and the plan of the child stores it. They refuse the plan of a replay, and so
//! do not make its calls.

use serde::Deserialize;
use serde_json::{Value, json};

use crate::ids::{Seq, ToolName};
use crate::replay::Options;
use crate::run::NewChild;
use crate::workflow::Caller;

const BY: &str = "called by ";
/// Precedes the code version. Both are omitted if the caller has no version.
const IN: &str = " in the code version ";
/// Precedes the event number. Both are omitted if the call was made only once.
const AGAIN: &str = " again at event ";

impl Caller {
    fn to_sentence(&self) -> String {
        let mut text = format!("{BY}{}", self.workflow);
        if let Some(version) = &self.version {
            text += &format!("{IN}{version}");
        }
        if self.renewed > Seq(0) {
            text += &format!("{AGAIN}{}", self.renewed.0);
        }
        text
    }

    /// The caller that the plan of a child run names.
    pub(crate) fn unpack(plan: &Value) -> Option<Self> {
        let text = plan["steps"][0]["reasoning"].as_str()?.strip_prefix(BY)?;
        let (text, renewed) = text.split_once(AGAIN).unwrap_or((text, "0"));
        let (workflow, version) = text.split_once(IN).unzip();
        Some(Self {
            workflow: ToolName::new(workflow.unwrap_or(text)),
            version: version.map(Into::into),
            renewed: Seq(renewed.parse().ok()?),
        })
    }
}

impl NewChild {
    /// Packs the calling workflow, and the options of a parent that is a replay, into a child's plan.
    pub(crate) fn pack_plan(
        mut plan: Value,
        caller: Option<&Caller>,
        replay: Option<&Options>,
    ) -> Value {
        if let Some(caller) = caller
            && let Some(Value::Object(step)) = plan.pointer_mut("/steps/0")
        {
            step.insert("reasoning".into(), caller.to_sentence().into());
        }
        match replay {
            Some(options) => json!({ "replay": options, "of": plan }),
            None => plan,
        }
    }

    /// If the parent is a replay: the options and the plan of the child. Both stand in place of the plan, so that a node
    /// of an earlier version refuses the child instead of making its calls.
    pub fn replay(&self) -> Option<(Options, &Value)> {
        let options = Options::deserialize(self.plan.get("replay")?).ok()?;
        Some((options, self.plan.get("of")?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caller_is_a_sentence_in_the_first_step() {
        for (version, renewed, sentence) in [
            (None, 0, "called by order"),
            (Some("v2"), 0, "called by order in the code version v2"),
            (None, 9, "called by order again at event 9"),
            (
                Some("v2"),
                9,
                "called by order in the code version v2 again at event 9",
            ),
        ] {
            let caller = Caller {
                workflow: ToolName::new("order"),
                version: version.map(Into::into),
                renewed: Seq(renewed),
            };
            let plan = NewChild::pack_plan(json!({"steps": [{}]}), Some(&caller), None);
            assert_eq!(plan, json!({"steps": [{"reasoning": sentence}]}));
            assert_eq!(Caller::unpack(&plan), Some(caller));
        }
    }

    #[test]
    fn other_reasoning_names_no_caller() {
        let plan = json!({"steps": [{"reasoning": "the order comes first"}]});
        assert_eq!(Caller::unpack(&plan), None);
    }
}
