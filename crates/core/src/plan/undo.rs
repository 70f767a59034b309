//! Parses the `undo` of a step: a single compensating call. Its expressions can use everything that the step's can,
//! plus the step's `output` and its idempotency `key`.

use serde_json::{Map, Value};

use super::fields::{given, must_be, unknown_fields};
use super::ids::Ids;
use super::known::Here;
use super::step::{Reader, options};
use super::work::Reading;
use super::{Body, BodyKind, Delivery, OnError, Step};
use crate::expr::Uses;
use crate::ids::BodyIndex;
use crate::limits;

/// The fields of an undo.
const FIELDS: &[&str] = &[
    "tool",
    "input",
    "when",
    "timeout",
    "start_within",
    "retry",
    "delivery",
    "tool_name",
    "tool_input",
];

impl Reader<'_> {
    /// Reads the undo of a step, if it has one.
    pub(super) fn undo(
        &self,
        step: &Map<String, Value>,
        reading: &mut Reading<'_, '_, '_>,
    ) -> Option<BodyIndex> {
        let written = given(step, "undo")?;
        let reader = Reader {
            place: self.place.key("undo"),
            ..*self
        };
        let Some(fields) = written.as_object() else {
            reading.findings.add(
                &reader.place,
                must_be("an object with \"tool\" and \"input\"", written),
            );
            return None;
        };
        let here = Here {
            is_undo: true,
            ..*reading.here
        };
        // It runs after all steps, so that its references imply no dependencies.
        let uses = &mut Uses::default();
        let (lists, findings) = (&mut *reading.lists, &mut *reading.findings);
        let mut call = reading.compiler.at(&here, |compiler| {
            reader.undo_call(
                fields,
                &mut Reading {
                    lists,
                    here: &here,
                    compiler,
                    uses,
                    findings,
                },
            )
        });
        if uses.dynamic.is_some() {
            call.see(&here.ids.all(), lists);
        }
        Some(lists.add(Some(Body::new(
            BodyKind::Single,
            vec![call],
            None,
            Ids::default(),
        ))))
    }

    fn undo_call(&self, fields: &Map<String, Value>, reading: &mut Reading<'_, '_, '_>) -> Step {
        unknown_fields(fields, FIELDS, &self.place, reading.findings);
        let mut call = self.call(self.here.ids.id(self.position), fields, reading);
        let (findings, tool) = (&mut *reading.findings, self.place.key("tool"));
        if given(fields, "tool")
            .or(given(fields, "tool_name"))
            .is_none()
        {
            findings.add(&tool, "is missing: name the tool that takes the step back");
        } else if call.is_model_call() || !call.is_call() {
            findings.add(
                &tool,
                "cannot be llm or agent, since no budget limits an undo: name another tool",
            );
        }
        let sets_attempts =
            given(fields, "retry").is_some_and(|retry| !retry["max_attempts"].is_null());
        if !sets_attempts && call.delivery == Delivery::AtLeastOnce {
            call.retry.max_attempts = limits::UNDO_ATTEMPTS;
        }
        let place = self.place.key("when");
        Step {
            when: given(fields, "when").and_then(|when| {
                reading
                    .compiler
                    .condition(when, &place, reading.uses, findings)
            }),
            timeout: self.timeout(fields, findings),
            written_options: options(fields),
            on_error: OnError::Continue,
            ..call
        }
    }
}
