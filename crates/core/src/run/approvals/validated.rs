//! Checks again whether a call needs approval, after the worker's input validation has changed an argument that the
//! approval's `when` condition reads.
//!
//! Suppose that refunds above 100 need approval, a model sends 90, and the tool's validator converts that to 120 in
//! another currency. The node saw only 90, and let the call start. So the worker sends the validated input back before
//! it runs the tool's body, and the run decides here whether it may go on:
//!
//! ```text
//!   step_started ──> the validated input ─┬─ needs no approval, or has it ──> the attempt goes on, without an event
//!        ^                                └─ step_attempt_failed ──> step_waiting, approval_asked ──┐
//!        └───────────────────────────────────────── step_released <─────────────────────────────────┘
//! ```
//!
//! The tool's body has not begun, so the ended attempt does not count as a failure, and cannot have had an effect. The
//! next attempt has a new number, since a worker that missed the answer must not act on it. That attempt gets the
//! original input, so the worker applies each transform only once, and the call keeps its reference, the id by which
//! outside services know it.

use serde_json::{Map, Value};

use super::arguments::{by_name, excerpt, hash_of};
use super::state::Granted;
use super::terms::Demands;
use crate::event::Event;
use crate::ids::StepIndex;
use crate::json::Json;
use crate::limits::QUESTION_BYTES;
use crate::model::grant::Grant;
use crate::number::Decimal;
use crate::run::machine::context::Context;
use crate::run::machine::report::cancelled;
use crate::run::{Phase, Rejected, Run, ValidatedInput};
use crate::tool::{ApprovalRule, ApprovalTerms, ErrorKind, ToolError, cut_each};

impl Run {
    /// The paths of the arguments that the `when` conditions of a call's approvals read. `declared` is the rule of its
    /// tool.
    #[doc(hidden)]
    pub fn condition_reads(
        &self,
        step: StepIndex,
        declared: Option<&ApprovalRule>,
    ) -> Vec<Vec<String>> {
        let reads = self.paths_read(step, declared);
        // This read is outside of any decision, so forget the missing payloads: no decision has to wait for them.
        self.live.payloads.forget_reads();
        reads
    }

    fn paths_read(&self, step: StepIndex, declared: Option<&ApprovalRule>) -> Vec<Vec<String>> {
        let mut reads = declared.map_or_else(Vec::new, ApprovalRule::reads);
        // The call of an agent can have a second rule, in the agent's entry for that tool (its grant).
        if self.facts.graph.call(step).is_some() {
            let paths_of = |grant: &Grant| Some(grant.rule().map(|rule| rule.reads()));
            match self.read_grant(step, paths_of) {
                Some(paths) => reads.extend(paths.unwrap_or_default()),
                // The agent's grant may be in a payload that is not loaded. Its rule could read anything, so the empty
                // path stands for the whole input.
                None => reads.push(Vec::new()),
            }
        }
        reads.sort();
        reads.dedup();
        reads
    }

    /// Lets the attempt go on, or ends it and asks for the approval that its validated input needs.
    pub(in crate::run) fn judge_validated(
        &self,
        cx: &mut Context<'_>,
        sent: &ValidatedInput,
    ) -> Result<(), Rejected> {
        let ValidatedInput { step, attempt, .. } = *sent;
        self.check_current(step, attempt)?;
        // The worker is waiting to begin the body. In a run that is being cancelled, it must not.
        if self.phase == Phase::Cancelling {
            cx.note(cancelled(step, attempt));
            return Ok(());
        }
        let stored = self.step(step).and_then(|state| state.input.as_ref());
        // If the input is not in memory, the commit notices that, loads it, and refuses the command for now.
        let Some(input) = stored.and_then(|input| self.payload(input)) else {
            return Ok(());
        };
        let mut validated = sent.input.to_value();
        if !self.secrets(step, input).is_empty() {
            keep_secrets(&input.to_value(), &mut validated);
        }
        let Some(terms) = self.terms_for_validated(step, input, &validated) else {
            return Ok(());
        };
        let not_made = |kind, reason: &str| {
            let message = format!("the validated input needs an approval, {reason}");
            ToolError::new(kind, message)
        };
        // The call needs an approval, but nothing new may start here any more, so asking would be pointless.
        if self.phase != Phase::Running || self.part_of(step).is_stopped {
            let reason = "and the call was not made because its run has given it up";
            cx.note(self.failure(step, not_made(ErrorKind::Rejected, reason)));
            return Ok(());
        }
        // The end of the attempt must be recorded before the question. But if the question cannot be asked, the step
        // fails instead. So the question is drafted separately, and appended once it is known to work.
        let mut question = cx.draft();
        match self.ask_validated(&mut question, step, terms, input) {
            Ok(()) => {
                let event = Event::StepAttemptFailed {
                    error: not_made(ErrorKind::Rejected, "so the call has not begun"),
                    retry_at: cx.now,
                    duration_us: 0,
                };
                cx.note(event.of(step, attempt));
                cx.decision.events.append(&mut question.decision.events);
            }
            Err(error) => {
                // The kind `Limit` would say that the call was made.
                let reason = format!("which cannot be asked for: {}", error.message);
                cx.note(self.failure(step, not_made(ErrorKind::Expression, &reason)));
            }
        }
        Ok(())
    }

    /// The approval that a call must ask for before it runs with `validated` in place of `input`, or `None` if it
    /// needs none.
    fn terms_for_validated(
        &self,
        step: StepIndex,
        input: &Json,
        validated: &Value,
    ) -> Option<ApprovalTerms> {
        let rule = self.declared_rule(step);
        let whole = Json::from_value(validated);
        let (caller, caller_has_rule) = self
            .read_grant(step, |grant| {
                Some((grant.terms(validated, false, rule), grant.rule().is_some()))
            })
            .unwrap_or_default();
        let declared = rule.and_then(|rule| rule.terms(&whole));
        // Only a rule depends on the values. A caller's other terms were met before the attempt began.
        if declared.is_none() && !(caller_has_rule && caller.is_some()) {
            return None;
        }
        // An approval covers only the values that the person saw: the validated ones of an earlier question, or else
        // the input. If any value that a condition reads differs from those, the call counts as not approved.
        let seen = self.validated_arguments(step, input);
        let seen = Value::Object(seen.unwrap_or_else(|| by_name(input)));
        let arguments = Value::Object(by_name(&whole));
        let is_unchanged =
            |path: &Vec<String>| is_same(value_at(&seen, path), value_at(&arguments, path));
        let is_as_seen = self.paths_read(step, rule).iter().all(is_unchanged);
        let granted = if is_as_seen {
            self.facts.approvals.granted(step)
        } else {
            Granted::Nothing
        };
        let demands = Demands {
            caller,
            declared,
            declared_earlier: None,
        };
        let mut terms = self.unmet_terms(step, demands, granted)?;
        // The tool's declaration may have changed since its last question, so merge in the terms of that question.
        let earlier = self.approval_terms(step).filter(|it| it.declared);
        if let Some(earlier) = earlier.filter(|_| terms.declared) {
            terms = terms.with(earlier);
        }
        if !is_as_seen && self.is_call_approved(step) {
            let warning = "Warning: the tool's validation has changed the approved arguments.";
            terms.warning = Some(warning.into());
        }
        // These terms must be recorded, and so cannot be a short form. The next attempt will bring the same validated
        // values, and the hash lets it find that they are the ones that were approved.
        terms.arguments = by_name(&whole);
        terms.input_bytes = whole.size();
        terms.is_short = false;
        terms.validated_from = Some(hash_of(input));
        Some(terms)
    }

    /// Asks about validated arguments. The person must see every changed one in full.
    fn ask_validated(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        mut terms: ApprovalTerms,
        input: &Json,
    ) -> Result<(), ToolError> {
        if terms.input_bytes > QUESTION_BYTES {
            cut_unchanged(&mut terms.arguments, input);
            let size = Json::from_value(&terms.arguments.clone().into()).size();
            if size > QUESTION_BYTES {
                let problem = format!(
                    "validation has changed arguments of {size} bytes, and a question has room for \
                     {QUESTION_BYTES}; send them as the tool validates them, or as a file"
                );
                return Err(ToolError::new(ErrorKind::Limit, problem));
            }
        }
        let shown = cut_each(&terms.arguments).into();
        self.ask_approval(cx, step, terms, &shown)
    }

    /// The validated arguments that a call's last question showed, uncut; `None` unless they were validated from this
    /// input.
    pub(in crate::run) fn validated_arguments(
        &self,
        step: StepIndex,
        input: &Json,
    ) -> Option<Map<String, Value>> {
        let terms = self.approval_terms(step)?;
        if *terms.validated_from.as_ref()? != hash_of(input) {
            return None;
        }
        let mut arguments = terms.arguments.clone();
        if terms.input_bytes > QUESTION_BYTES {
            // Restore the unchanged arguments that `cut_unchanged` has cut.
            for (name, sent) in by_name(input) {
                let is_cut = |shown: &&mut Value| **shown == excerpt(&sent);
                if let Some(shown) = arguments.get_mut(&name).filter(is_cut) {
                    *shown = sent;
                }
            }
        }
        Some(arguments)
    }

    /// Whether validation ended the last attempt of a call before its body, and nobody has approved the call since.
    pub(in crate::run) fn was_returned(&self, step: StepIndex) -> bool {
        let terms = self.approval_terms(step);
        terms.is_some_and(|terms| terms.validated_from.is_some()) && !self.is_call_approved(step)
    }
}

/// Shortens the long arguments that validation left unchanged. The input has them in full, so they need not be stored
/// twice.
fn cut_unchanged(arguments: &mut Map<String, Value>, input: &Json) {
    for (name, sent) in by_name(input) {
        if let Some(shown) = arguments.get_mut(&name).filter(|shown| **shown == sent) {
            *shown = excerpt(&sent);
        }
    }
}

/// Replaces the secrets in a validated input with the `secret://` references that were sent. The validated input is
/// recorded and shown, and a secret that a validator has changed would not be recognized and masked.
fn keep_secrets(sent: &Value, validated: &mut Value) {
    match (sent, validated) {
        (Value::String(text), validated) if text.contains("secret://") => *validated = sent.clone(),
        (Value::Array(sent), Value::Array(items)) => {
            std::iter::zip(sent, items).for_each(|(sent, item)| keep_secrets(sent, item));
        }
        (Value::Object(sent), Value::Object(members)) => {
            for (name, member) in members {
                keep_secrets(sent.get(name).unwrap_or(&Value::Null), member);
            }
        }
        _ => {}
    }
}

fn value_at<'a>(value: &'a Value, path: &[String]) -> Option<&'a Value> {
    path.iter().try_fold(value, |value, name| value.get(name))
}

/// Whether two values are the same but for the form of their numbers, such as 6 and the decimal "6.00".
fn is_same(a: Option<&Value>, b: Option<&Value>) -> bool {
    match (a, b) {
        (Some(Value::Array(a)), Some(Value::Array(b))) => {
            a.len() == b.len() && std::iter::zip(a, b).all(|(a, b)| is_same(Some(a), Some(b)))
        }
        (Some(Value::Object(a)), Some(Value::Object(b))) => {
            a.len() == b.len() && a.iter().all(|(name, a)| is_same(Some(a), b.get(name)))
        }
        _ => a == b || decimal(a).is_some_and(|a| Some(a) == decimal(b)),
    }
}

fn decimal(value: Option<&Value>) -> Option<Decimal> {
    match value? {
        Value::Number(number) => Decimal::read(&number.to_string()),
        other => Decimal::read(other.as_str()?),
    }
}
