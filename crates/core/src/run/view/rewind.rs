//! Shows users that a run was *rewound*: its latest events may be lost, as happens when a backup is restored. The run's
//! view says so, and its questions warn that they may have been answered before.

use std::sync::Arc;

use serde::Serialize;

use crate::event::WaitKind;
use crate::ids::StepIndex;
use crate::run::{Extent, Rewound, Run};
use crate::time::Timestamp;

const ANSWERED_BEFORE: &str = "This may have been answered before: the latest records were lost, as happens when a backup is restored.";

/// How a rewind concerns a run.
#[derive(Debug, Serialize)]
pub(super) struct RewoundView {
    marked_at: Timestamp,
    extent: Extent,
    cleared: bool,
}

impl RewoundView {
    pub(super) fn of(run: &Run) -> Option<Self> {
        run.shown_rewind().map(|rewound| Self {
            marked_at: rewound.marked_at,
            extent: rewound.extent,
            cleared: rewound.is_cleared,
        })
    }
}

impl Extent {
    /// Its name, as users read it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Resent => "resent",
            Self::Possible => "possible",
            Self::Certain => "certain",
        }
    }
}

impl Run {
    /// The rewind that views show. There is none for a run that was only submitted after the rewind, with a key that a
    /// lost run may have had, since this run lost nothing.
    pub fn shown_rewind(&self) -> Option<&Rewound> {
        self.rewound().filter(|it| it.extent != Extent::Resent)
    }

    /// What a person should know before answering the question of a step. Clearing a rewind brings no answer back, so
    /// the warning stays.
    pub fn question_warning(&self, step: StepIndex) -> Option<&'static str> {
        (self.rewind_for(step)?.extent == Extent::Certain).then_some(ANSWERED_BEFORE)
    }

    /// The question of a step with the rewind warning below it, for views that have no separate member for a warning.
    pub fn warned_question(&self, step: StepIndex) -> Option<Arc<str>> {
        let text = self.step(step)?.question.clone()?;
        // The text of a wait for a signal is the signal's name, which must stay as it is.
        let is_name = (self.wait(step)).is_some_and(|wait| wait.kind() == WaitKind::Signal);
        Some(match self.question_warning(step).filter(|_| !is_name) {
            Some(warning) => format!("{text}\n{warning}").into(),
            None => text,
        })
    }
}
