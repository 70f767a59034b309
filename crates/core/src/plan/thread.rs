//! Parses the `thread` option of a workflow's declaration, and computes from a run's input which thread the run belongs
//! to. A thread queues its runs like a concurrency key, whose settings are called `line` here. A *message* is a run
//! that is submitted to a thread.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Map, Value, json};

use super::fields::{duration, given, must_be, unknown_fields};
use super::findings::{Findings, Place};
use super::{Finding, Plan};
use crate::concurrency::Concurrency;
use crate::concurrency::thread::Thread;
use crate::expr::InputNames;
use crate::json::Json;
use crate::limits;

/// The `thread` of a workflow.
#[derive(Clone, Debug)]
pub struct ThreadSpec {
    name: Arc<str>,
    line: Concurrency,
    /// What the key reads of the input.
    inputs: InputNames,
    keep: Duration,
    confirm: Vec<Arc<str>>,
}

impl ThreadSpec {
    /// Reads the `thread` of the workflow with this name.
    ///
    /// # Errors
    /// What is wrong with it, at paths that begin with `thread`.
    pub fn read(workflow: &str, written: &Value) -> Result<Self, Vec<Finding>> {
        let (mut findings, place) = (Findings::default(), Place::ROOT.key("thread"));
        let Some(fields) = written.as_object() else {
            findings.add(&place, must_be("an object with \"key\"", written));
            return Err(findings.into_list());
        };
        let known = ["key", "name", "keep", "overflow", "confirm"];
        unknown_fields(fields, &known, &place, &mut findings);
        let name = given(fields, "name").map_or(workflow, |name| name.as_str().unwrap_or_default());
        if let Err(problem) = Thread::check_name(name) {
            findings.add(&place.key("name"), problem);
        }
        let keep = duration(fields, "keep", &place, &mut findings).unwrap_or(limits::THREAD_KEEP);
        let confirm = confirm(fields, &place, &mut findings);
        if findings.count() > 0 {
            return Err(findings.into_list());
        }
        let (line, inputs) = line(fields)?;
        Ok(Self {
            name: name.into(),
            line,
            inputs,
            keep,
            confirm,
        })
    }

    /// Whether its key may depend on this member of the input.
    pub fn key_reads(&self, name: &str) -> bool {
        self.inputs.may_use(name)
    }

    /// The approvals that a chat page may be allowed to answer.
    pub fn confirm(&self) -> &[Arc<str>] {
        &self.confirm
    }

    /// The thread of a message with this input and this value of `run.tenant`.
    ///
    /// # Errors
    /// Why the input gives no valid key.
    pub fn thread_of(&self, input: &Json, tenant: Option<&str>) -> Result<Thread, String> {
        let key = self.line.claim_of(input, tenant)?.key;
        Thread::check_key(&key)?;
        Ok(Thread {
            keep_us: u64::try_from(self.keep.as_micros()).unwrap_or(u64::MAX),
            confirm: self.confirm.clone(),
            overflow: self.line.overflow,
            ..Thread::named(&self.name, &key, tenant)
        })
    }
}

/// Parses the thread's `key` and `overflow`. They mean the same as for a concurrency key, so they are compiled as the
/// `concurrency` of a dummy plan.
fn line(fields: &Map<String, Value>) -> Result<(Concurrency, InputNames), Vec<Finding>> {
    let plan = json!({
        "concurrency": { "key": fields.get("key"), "overflow": fields.get("overflow") },
        "steps": [{ "id": "turn", "tool": "echo" }],
    });
    let rename = |found: Finding| Finding {
        path: found.path.replacen("concurrency", "thread", 1),
        ..found
    };
    match Plan::load(&Json::from_value(&plan)) {
        Ok(plan) => Ok((*plan.concurrency.ok_or_else(Vec::new)?, plan.inputs)),
        Err(findings) => Err(findings.into_iter().map(rename).collect()),
    }
}

fn confirm(
    fields: &Map<String, Value>,
    place: &Place<'_>,
    findings: &mut Findings,
) -> Vec<Arc<str>> {
    let Some(written) = given(fields, "confirm") else {
        return Vec::new();
    };
    let (most, longest) = (limits::THREAD_CONFIRMS, limits::STEP_ID_BYTES);
    let fits = |names: &Vec<Arc<str>>| {
        names.len() <= most && names.iter().all(|name| (1..=longest).contains(&name.len()))
    };
    let names = serde_json::from_value(written.clone()).ok().filter(fits);
    names.unwrap_or_else(|| {
        let problem =
            format!("must be a list of at most {most} names, each of 1 to {longest} bytes");
        findings.add(&place.key("confirm"), problem);
        Vec::new()
    })
}
