//! Packs a [`ToolDefinition`], the settings that a worker declares for a tool, into a [`Declaration`], which is the
//! form that is stored and sent to other nodes. That form has no field for the *safeguards*, such as the rules for
//! approving and reconciling calls.
//!
//! An earlier release drops the members of a declaration that it does not know, but stores and relays `output_schema` as
//! it is. A schema is never a list, so a definition with safeguards has the pair `[schema, safeguards]` in that member,
//! with `null` for a missing schema. A definition without safeguards has its schema there.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Value, json};

use crate::tasks::declaration::{Declaration, Safeguards};
use crate::tasks::definition::ToolDefinition;

/// The schema of the output in a packed definition.
pub(crate) fn output_schema_of(packed: &Declaration) -> Option<&Value> {
    let member = packed.output_schema.as_ref()?;
    Some(member.get(0).unwrap_or(member)).filter(|schema| !schema.is_null())
}

/// The safeguards in a packed definition, as far as this release can read them.
pub(crate) fn safeguards_of(packed: &Declaration) -> Safeguards {
    written_safeguards(packed)
        .and_then(|written| Safeguards::deserialize(written).ok())
        .unwrap_or_default()
}

fn written_safeguards(packed: &Declaration) -> Option<&Value> {
    packed.output_schema.as_ref()?.get(1)
}

/// The second half of the pair; `None` if no pair is needed.
fn write_safeguards(safeguards: &Safeguards) -> Option<Value> {
    (*safeguards != Safeguards::default()).then(|| json!(safeguards))
}

#[doc(hidden)]
impl From<ToolDefinition> for Declaration {
    fn from(definition: ToolDefinition) -> Self {
        let safeguards = definition
            .foreign_safeguards
            .or_else(|| write_safeguards(&definition.safeguards));
        let output_schema = match safeguards {
            Some(safeguards) => Some(json!([definition.output_schema, safeguards])),
            None => definition.output_schema,
        };
        Self {
            description: definition.description,
            output_schema,
            timeout: definition.timeout,
            pure: definition.pure,
            idempotent: definition.idempotent,
            lease: definition.lease,
            max_parallel: definition.max_parallel,
            rate_limit: definition.rate_limit,
            breaker: definition.breaker,
            workflow: definition.workflow,
        }
    }
}

#[doc(hidden)]
impl From<Declaration> for ToolDefinition {
    fn from(packed: Declaration) -> Self {
        let output_schema = output_schema_of(&packed).cloned();
        let safeguards = safeguards_of(&packed);
        // Whatever would not be written back as it was read comes from another release, and must not get lost here.
        let rewritten = write_safeguards(&safeguards);
        let foreign_safeguards = written_safeguards(&packed)
            .filter(|written| Some(*written) != rewritten.as_ref())
            .cloned();
        Self {
            description: packed.description,
            output_schema,
            timeout: packed.timeout,
            pure: packed.pure,
            idempotent: packed.idempotent,
            lease: packed.lease,
            max_parallel: packed.max_parallel,
            rate_limit: packed.rate_limit,
            breaker: packed.breaker,
            workflow: packed.workflow,
            safeguards,
            foreign_safeguards,
        }
    }
}

impl Serialize for ToolDefinition {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Declaration::from(self.clone()).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for ToolDefinition {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Declaration::deserialize(deserializer).map(Self::from)
    }
}

#[cfg(test)]
mod tests {
    use crane_core::breaker::BreakerPolicy;

    use super::*;

    /// Unpacks a definition with this text as its `output_schema`, and checks that it is packed to the same bytes.
    #[track_caller]
    fn unpack(output_schema: &str) -> ToolDefinition {
        let breaker = serde_json::to_string(&BreakerPolicy::default()).unwrap();
        let packed = format!(
            concat!(
                r#"{{"description":"","output_schema":{},"timeout":{{"secs":1,"nanos":0}},"#,
                r#""pure":false,"idempotent":false,"lease":{{"secs":9,"nanos":0}},"#,
                r#""max_parallel":null,"rate_limit":null,"breaker":{}}}"#
            ),
            output_schema, breaker
        );
        let definition: ToolDefinition = serde_json::from_str(&packed).unwrap();
        assert_eq!(serde_json::to_string(&definition).unwrap(), packed);
        definition
    }

    #[test]
    fn a_definition_without_safeguards_has_no_pair() {
        assert_eq!(unpack("null").output_schema, None);
        let definition = unpack(r#"{"type":"object"}"#);
        assert_eq!(definition.output_schema, Some(json!({ "type": "object" })));
        assert_eq!(definition.safeguards, Safeguards::default());
    }

    #[test]
    fn safeguards_stand_beside_the_schema() {
        let tool = unpack(r#"[{"type":"object"},{"approve":true,"reconcile":"ask"}]"#);
        assert_eq!(tool.output_schema, Some(json!({ "type": "object" })));
        assert_eq!(tool.safeguards.approve, Some(json!(true)));
        assert_eq!(tool.safeguards.reconcile, Some(json!("ask")));
        assert_eq!(tool.foreign_safeguards, None);

        let workflow = unpack(r#"[null,{"outage":"15m"}]"#);
        assert_eq!(workflow.output_schema, None);
        assert_eq!(workflow.safeguards.outage.as_deref(), Some("15m"));
    }

    #[test]
    fn unknown_safeguards_last_until_the_next_declaration() {
        let definition = unpack(r#"[null,{"reconcile":"ask","unknown":1}]"#);
        assert!(definition.safeguards.reconciles());
        let declared = Declaration::from(definition.replacing(None));
        let expected = json!([null, { "reconcile": "ask" }]);
        assert_eq!(declared.output_schema, Some(expected));
    }
}
