//! The option `approve`, which makes a call wait for a person. `ApprovalTerms` describe the approval of one call: its
//! question, arguments, approvers and timeout. An `ApprovalRule` computes such terms from any input of a tool.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::approvers::Approvers;
use crate::concurrency::OnlyRequest;
use crate::expr::{Compiler, Condition, Known, Scope, StepRef, Template, Uses};
use crate::file::FileRef;
use crate::json::{Json, kind};
use crate::plan::findings::{Findings, Place};
use crate::plan::parse_duration;

/// The terms on which a call asks for its approval. It is stored as it stands here.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ApprovalTerms {
    /// The question, if its author has written one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<Arc<str>>,
    /// What the person should know about an earlier call.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<Arc<str>>,
    /// The arguments by name, as the person sees them.
    pub arguments: Map<String, Value>,
    /// The size of the call's input.
    pub input_bytes: usize,
    /// The hash of the original input, if `arguments` are the result of a worker's validation of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validated_from: Option<Arc<str>>,
    /// The values of the files that are shown with the question.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<Value>,
    /// Who may decide; `None` means every operator.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub approvers: Option<Approvers>,
    /// How long the call waits, such as `3d`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<String>,
    /// Whether the tool demands the approval, and not only its caller.
    pub declared: bool,
    /// Whether it was written in a short form, such as `approve: true`. Such terms are not recorded, their approval is
    /// valid for all retries of the run, and a timeout counts as a rejection.
    #[serde(skip)]
    pub(crate) is_short: bool,
}

impl ApprovalTerms {
    /// The terms of a short form.
    pub(crate) fn short(approvers: Option<Approvers>) -> Self {
        Self {
            approvers,
            is_short: true,
            ..Self::default()
        }
    }

    /// Reads the option of one call, in which nothing is an expression.
    pub(crate) fn read(written: &Value) -> Result<Self, String> {
        let mut terms = Self::read_common(written, "arguments")?;
        terms.files = file_values(&written["files"]);
        if !written["files"].is_null()
            && written["files"].as_array().map(Vec::len) != Some(terms.files.len())
        {
            return Err("\"files\" must be a list of files".to_owned());
        }
        match &written["arguments"] {
            Value::Null => {}
            Value::Object(arguments) => terms.arguments.clone_from(arguments),
            other => {
                return Err(format!(
                    "\"arguments\" must be an object, not {}",
                    kind(other)
                ));
            }
        }
        Ok(terms)
    }

    /// Reads the fields that calls and rules share. `own` names one further allowed field, which the caller of this
    /// function reads.
    fn read_common(written: &Value, own: &str) -> Result<Self, String> {
        let Some(fields) = written.as_object() else {
            return Err(format!(
                "must be true or an object such as {{groups: [finance]}}, not {}",
                kind(written)
            ));
        };
        let known = [own, "text", "files", "groups", "not_submitter", "timeout"];
        if let Some(field) = fields.keys().find(|field| !known.contains(&field.as_str())) {
            return Err(format!(
                "unknown field \"{field:.64}\" (known are {})",
                known.join(", ")
            ));
        }
        let string = |field: &str| match &written[field] {
            Value::Null => Ok(None),
            Value::String(text) => Ok(Some(text.as_str())),
            other => Err(format!("\"{field}\" must be a string, not {}", kind(other))),
        };
        let timeout = string("timeout")?;
        let time = timeout.map(parse_duration).transpose();
        if time
            .map_err(|problem| format!("timeout: {problem}"))?
            .is_some_and(|time| time.is_zero())
        {
            return Err(
                "\"timeout\" must be longer than 0: leave it out to wait without end".to_owned(),
            );
        }
        let (groups, not_submitter) = (&written["groups"], &written["not_submitter"]);
        let is_open = groups.is_null() && matches!(not_submitter, Value::Null | Value::Bool(false));
        let named = (!is_open).then(|| json!({ "groups": groups, "not_submitter": not_submitter }));
        Ok(Self {
            text: string("text")?
                .filter(|text| !text.is_empty())
                .map(Arc::from),
            approvers: named.as_ref().map(Approvers::read).transpose()?,
            timeout: timeout.map(str::to_owned),
            ..Self::default()
        })
    }

    fn groups(&self) -> &[Arc<str>] {
        self.approvers.as_ref().map_or(&[], |named| &named.groups)
    }

    /// Whether everybody who may decide on these terms is in one of the groups that `other` names, if it names any.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        let (own, wanted) = (self.groups(), other.groups());
        wanted.is_empty() || !own.is_empty() && own.iter().all(|group| wanted.contains(group))
    }

    /// Merges `other` into these terms. The result never lets somebody decide who could not before.
    pub(crate) fn with(mut self, other: &Self) -> Self {
        if other
            .approvers
            .as_ref()
            .is_some_and(|named| named.not_submitter)
        {
            self.approvers.get_or_insert_default().not_submitter = true;
        }
        self.text = self.text.or_else(|| other.text.clone());
        self.files.retain(|file| !other.files.contains(file));
        self.files.extend_from_slice(&other.files);
        let timeouts = self.timeout.into_iter().chain(other.timeout.clone());
        self.timeout = timeouts.min_by_key(|time| parse_duration(time).ok());
        self
    }
}

/// A call that waits for its approval.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CallToApprove {
    /// The step, tool, workflow or plan that is called.
    pub target: String,
    /// The question, if its author has written one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<Arc<str>>,
    /// What to know about an earlier call.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<Arc<str>>,
    /// The arguments by name, without credentials.
    pub arguments: Map<String, Value>,
    /// The names of the arguments that are cut short. `GET /runs/{id}/approvals` has them whole.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cut: Vec<String>,
    /// The values of the files of the question and of the arguments.
    pub files: Vec<Value>,
    /// Whether the approver may change the input.
    pub editable: bool,
}

impl CallToApprove {
    /// The call as lists show it, with each long argument cut by itself.
    #[doc(hidden)]
    #[must_use]
    pub fn for_lists(self) -> Self {
        let (arguments, cut) = super::listed(&self.arguments, &self.cut);
        Self {
            arguments,
            cut,
            ..self
        }
    }
}

/// The values of the files in a value, at any depth.
pub(crate) fn file_values(value: &Value) -> Vec<Value> {
    match (FileRef::of_value(value), value) {
        (Some(Ok(file)), _) => vec![file.to_value()],
        (_, Value::Array(items)) => items.iter().flat_map(file_values).collect(),
        (_, Value::Object(members)) => members.values().flat_map(file_values).collect(),
        _ => Vec::new(),
    }
}

/// The `approve` of a tool's declaration or of an agent's tool. Its expressions know the `input` of the call.
#[derive(Clone, Debug)]
pub struct ApprovalRule {
    when: Option<Condition>,
    text: Template,
    files: Template,
    /// The terms as far as they are the same for all calls.
    pub(crate) fixed: ApprovalTerms,
}

impl ApprovalRule {
    /// Reads a rule as users write it; `true` asks for every call.
    ///
    /// # Errors
    /// The first thing that is wrong.
    pub fn read(written: &Value) -> Result<Self, String> {
        if *written == true {
            return Self::read(&json!({}));
        }
        let fixed = ApprovalTerms::read_common(written, "when")?;
        let (mut uses, mut findings) = (Uses::default(), Findings::default());
        let mut compiler = Compiler::new(&OnlyInput { is_condition: true });
        let when = match &written["when"] {
            Value::Null => None,
            when @ Value::String(_) => compiler.condition(when, &Place::ROOT.key("when"), &mut uses, &mut findings),
            // A plan would have computed it once, from the input of its run.
            _ => return Err("\"when\" must be an expression such as \"input.cents > 500\"; in a plan, write it without ${}".to_owned()),
        };
        let mut compiler = Compiler::new(&OnlyInput {
            is_condition: false,
        });
        let [text, files] = ["text", "files"].map(|field| {
            compiler.template(
                &written[field],
                &Place::ROOT.key(field),
                &mut uses,
                &mut findings,
            )
        });
        match findings.into_list().first() {
            Some(finding) => Err(finding.to_string()),
            None => Ok(Self {
                when,
                text,
                files,
                fixed,
            }),
        }
    }

    /// Whether a call with this input needs an approval. It also does if the condition fails.
    pub fn applies(&self, input: &Json) -> bool {
        let test = |when: &Condition| when.test(&Scope::new(&OnlyRequest(input, None)));
        !matches!(self.when.as_ref().map(test), Some(Ok(false)))
    }

    /// The paths into the input that its condition reads. An empty path stands for all of the input.
    #[doc(hidden)]
    pub fn reads(&self) -> Vec<Vec<String>> {
        self.when
            .as_ref()
            .map_or_else(Vec::new, Condition::input_paths)
    }

    /// The terms for a call with this input, if it needs an approval. If the template of the text fails, the default
    /// question is used.
    pub(crate) fn terms(&self, input: &Json) -> Option<ApprovalTerms> {
        let source = OnlyRequest(input, None);
        let value =
            |template: &Template| template.resolve(&Scope::new(&source)).unwrap_or_default();
        self.applies(input).then(|| ApprovalTerms {
            text: value(&self.text)
                .as_str()
                .filter(|text| !text.is_empty())
                .map(Arc::from),
            files: file_values(&value(&self.files)),
            ..self.fixed.clone()
        })
    }

    /// The JSON Schema of the objects that [`ApprovalRule::read`] takes.
    pub fn schema() -> Value {
        let approvers = &Approvers::schema()["properties"];
        json!({
            "type": "object",
            "additionalProperties": false,
            "properties": {
                "when": { "description": "An expression of the call's input; only false skips the question.", "type": "string" },
                "text": { "description": "The question, with such expressions.", "type": "string" },
                "files": { "description": "The files to show, or expressions that give them." },
                "groups": approvers["groups"],
                "not_submitter": approvers["not_submitter"],
                "timeout": { "description": "How long a call waits; by default without end.", "type": "string" },
            },
        })
    }
}

/// What the expressions of a rule know.
struct OnlyInput {
    is_condition: bool,
}

impl Known for OnlyInput {
    fn find(&self, _: &str) -> Option<StepRef> {
        None
    }

    fn nearest(&self, _: &str) -> String {
        String::new()
    }

    fn is_numeric(&self) -> bool {
        self.is_condition
    }

    fn refusal(&self, name: &str) -> Option<String> {
        (name != "input").then(|| {
            format!("unknown name \"{name}\" (an approval knows only input, as in input.cents)")
        })
    }
}
