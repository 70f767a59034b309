//! Recognizes the calls with which a function starts another run, and waits for its result.
//!
//! To the machine both are ordinary local calls. The SDKs give them fixed names, and the id of the run is the output of
//! the one and the input of the other.

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::event::{CallKind, RecordedCall};
use crate::ids::{RunId, StepIndex, ToolName};
use crate::json::Json;
use crate::run::Run;

/// The target of a call that starts a run.
const START: &str = "start_run";
/// The target of a call that waits for the result of a run.
const RESULT: &str = "result_run";

/// Whether a call of this kind and target starts a run.
pub(in crate::run) fn is_start(kind: CallKind, target: &ToolName) -> bool {
    kind == CallKind::Step && target.as_str() == START
}

/// Whether a start with this input has a user's idempotency key, so that an equal one finds the same run.
pub(in crate::run) fn has_key(input: &Json) -> bool {
    #[derive(Deserialize)]
    struct Start {
        key: Option<IgnoredAny>,
    }
    serde_json::from_str::<Start>(input.as_str()).is_ok_and(|start| start.key.is_some())
}

impl Run {
    /// The run that this call has started.
    pub(in crate::run) fn started_run(&self, step: StepIndex) -> Option<RunId> {
        let call = self.recorded_call(step);
        call.filter(|call| is_start(call.kind, &call.target))?;
        let id: &str = serde_json::from_str(self.step(step)?.output.as_ref()?.as_str()).ok()?;
        id.parse().ok()
    }

    /// The run for whose result this call waits.
    pub(in crate::run) fn awaited_run(&self, step: StepIndex) -> Option<RunId> {
        #[derive(Deserialize)]
        struct Wait<'a> {
            run: &'a str,
        }
        let is_wait =
            |call: &&RecordedCall| call.kind == CallKind::Step && call.target.as_str() == RESULT;
        let input = &self.recorded_call(step).filter(is_wait)?.input;
        let wait: Wait<'_> = serde_json::from_str(input.as_str()).ok()?;
        wait.run.parse().ok()
    }
}
