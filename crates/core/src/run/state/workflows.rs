//! The state of a run's workflows. Each has a *record*: the calls that its function made and the values that it
//! recorded, from which the function is replayed. The function sends its calls and results in *entries*, and the live
//! actor tracks the answers that it still owes to them.
//!
//! A *local* call runs in the function's own process. The *guard* holds a function for a person if its replay might
//! repeat an effect or skip an approval.
//!
//! A *note* is a fact that the node itself adds to the record. A *round* is one try of the whole run, so each retry
//! begins a new one.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use super::proxy::Proxy;
use super::storage::Unused;
use super::subjects::Subjects;
use super::versions::Versions;
use crate::event::{CallSite, Divergence, ErrorDetail, RecordedCall};
use crate::ids::{Address, Attempt, Seq, StepIndex, ToolName};
use crate::json::Json;
use crate::run::threads::{Inbox, NextLook};
use crate::workflow::{AnswerStatus, Caller, OverReason};

/// The workflows of a run that have begun.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Workflows {
    pub(in crate::run) all: BTreeMap<StepIndex, Box<Workflow>>,
    /// The exceptions of the functions and calls that have failed.
    pub(in crate::run) details: BTreeMap<StepIndex, ErrorDetail>,
    /// How many of the running calls of the run are functions.
    pub(in crate::run) running: usize,
    /// The tools and models that functions use without a step.
    pub(in crate::run) unrecorded: BTreeSet<Arc<str>>,
    pub(in crate::run) inbox: Inbox,
    /// The function in the parent run that waits for the workflow of this run.
    pub(in crate::run) caller: Option<Caller>,
}

impl Unused for Workflows {
    fn unused() -> &'static Self {
        static UNUSED: Workflows = Workflows {
            all: BTreeMap::new(),
            details: BTreeMap::new(),
            running: 0,
            unrecorded: BTreeSet::new(),
            inbox: Inbox::EMPTY,
            caller: None,
        };
        &UNUSED
    }
}

/// One workflow. It keeps its record over all attempts and rounds, unless it is undone as a whole.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::run) struct Workflow {
    /// The step of its function. In a fork it is added after the calls that are copied from the source.
    pub(in crate::run) code: Option<StepIndex>,
    /// Whether an attempt of that step runs.
    pub(in crate::run) is_running: bool,
    /// What each id stands for.
    pub(in crate::run) ids: HashMap<Arc<str>, Slot>,
    pub(in crate::run) calls: BTreeMap<StepIndex, CallState>,
    pub(in crate::run) values: Vec<DrawnValue>,
    /// The notes that a fork takes over, in the form in which it copies them.
    pub(in crate::run) notes: Vec<DrawnValue>,
    /// The calls and values, ordered by the event of their latest change, so that the answer to an entry reads only
    /// what changed.
    pub(in crate::run) changes: BTreeSet<(Seq, Slot)>,
    /// The highest number used after each address prefix.
    pub(in crate::run) numbers: HashMap<Box<str>, u32>,
    /// The ids of the local calls in which others were made.
    pub(in crate::run) parents: HashSet<Arc<str>>,
    /// How many calls can end or become ready without the function.
    pub(in crate::run) open: u32,
    /// The latest event that the function had read when it made a call.
    pub(in crate::run) acted_on: Seq,
    /// The local calls that run in the current attempt of the function.
    pub(in crate::run) running: BTreeSet<StepIndex>,
    /// The local calls that still run although the function's attempt has ended, each with whether it was lost.
    pub(in crate::run) orphans: BTreeMap<StepIndex, bool>,
    /// The calls with an unknown outcome, by their target.
    pub(in crate::run) unknown: BTreeSet<(ToolName, StepIndex)>,
    /// The ids of the local calls that do not wake the suspended function.
    pub(in crate::run) ignored: HashSet<Arc<str>>,
    pub(in crate::run) holds: Holds,
    /// The recorded calls that the guard protects, and that the function ended without making again.
    pub(in crate::run) unmatched: Vec<Address>,
    /// In a fork: the `call_remembered` event that it takes over next.
    pub(in crate::run) inherits: Option<Seq>,
    /// Its proxied model calls, once it has needed the proxy.
    pub(in crate::run) proxy: Option<Box<Proxy>>,
    pub(in crate::run) versions: Versions,
    pub(in crate::run) subjects: Subjects,
}

/// What is remembered of the times that a function was held for a person.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::run) struct Holds {
    /// Why it was held last.
    pub(in crate::run) last: Option<Arc<Divergence>>,
    /// The ids of the causes of earlier holds that a person waived, so that they do not hold the function again.
    pub(in crate::run) waived: BTreeSet<Arc<str>>,
}

/// What an id in the record refers to: a value or a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::run) enum Slot {
    /// The value at this position.
    Value(usize),
    Call(StepIndex),
}

/// A time or a random value in the record.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct DrawnValue {
    pub(in crate::run) id: Arc<str>,
    pub(in crate::run) parent: Option<Arc<str>>,
    pub(in crate::run) value: Json,
    pub(in crate::run) seq: Seq,
}

/// A call in the record. What it calls is in the graph.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct CallState {
    pub(in crate::run) stage: Stage,
    /// The event that has added it.
    pub(in crate::run) added: Seq,
    /// The event of its latest change.
    pub(in crate::run) changed: Seq,
    /// The event that has ended it last. Functions get the ends in this order.
    pub(in crate::run) ended: Seq,
    /// Whether a fork has taken its outcome from the source.
    pub(in crate::run) is_kept: bool,
    pub(in crate::run) verdict: Option<Box<Verdict>>,
    /// Set if it is a wait for a person, or has asked for its own approval.
    pub(in crate::run) question: Option<Box<Question>>,
    /// What its latest result has changed in its arguments.
    pub(in crate::run) changes: Option<Box<Changes>>,
}

/// What has become of an approval or a question, beside its outcome.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::run) struct Question {
    /// The guard ignores it: its function has cancelled it, or a person has let the function go on without it.
    pub(in crate::run) is_dismissed: bool,
    /// The id of the one that was asked in its place.
    pub(in crate::run) successor: Option<Arc<str>>,
}

/// What a local call has changed in its arguments.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Changes {
    /// The paths of the changes, which is all that people see of them.
    pub(in crate::run) paths: Vec<Arc<str>>,
    /// The list that its SDK has sent.
    pub(in crate::run) value: Json,
}

impl Changes {
    /// The changes that an event records; `None` if it has none.
    pub(in crate::run) fn of(paths: &[Arc<str>], value: &Json) -> Option<Self> {
        (!paths.is_empty()).then(|| Self {
            paths: paths.to_vec(),
            value: value.clone(),
        })
    }
}

/// Where a call stands, as far as its function has to know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::run) enum Stage {
    /// It runs or waits, and ends without the function.
    Open,
    /// A person must approve it.
    Asking,
    /// It is local, and waits for its next attempt or for a budget.
    Blocked,
    /// It is local, and starts when the function sends it.
    Ready,
    /// It was withdrawn or starts over with a retry. Nothing happens unless the function asks for it again.
    Dormant,
    /// It has completed or failed.
    Ended,
}

/// What was decided about a recorded call that conflicted with a new one.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::run) struct Verdict {
    /// The guard ignores it.
    pub(in crate::run) is_lifted: bool,
    /// The new call that takes its result.
    pub(in crate::run) keep_for: Option<CallSite>,
    /// The new calls that the guard lets pass despite this call.
    pub(in crate::run) passes: Vec<CallSite>,
}

impl Stage {
    pub(in crate::run) fn is_open(self) -> bool {
        matches!(self, Self::Open | Self::Asking | Self::Blocked)
    }
}

impl CallState {
    /// The first state of a call that the event `seq` adds, before the state follows the call's step.
    pub(in crate::run) fn new(call: &RecordedCall, seq: Seq, is_kept: bool) -> Self {
        Self {
            stage: Stage::Dormant,
            added: seq,
            changed: seq,
            ended: seq,
            is_kept,
            verdict: None,
            question: call.kind.asks(&call.target).then(Box::default),
            changes: None,
        }
    }

    pub(in crate::run) fn is_lifted(&self) -> bool {
        self.verdict
            .as_ref()
            .is_some_and(|verdict| verdict.is_lifted)
    }
}

impl Workflow {
    /// The call with this id.
    pub(in crate::run) fn find(&self, id: &str) -> Option<(StepIndex, &CallState)> {
        let Slot::Call(step) = *self.ids.get(id)? else {
            return None;
        };
        Some((step, self.calls.get(&step)?))
    }

    /// The call with this id, also if it is a proxied one.
    pub(in crate::run) fn any_call(&self, id: &str) -> Option<StepIndex> {
        let proxied = || self.proxy.as_ref()?.ids.get(id).copied();
        self.find(id).map(|(step, _)| step).or_else(proxied)
    }

    /// The call whose result the function gets for this one. A retry after undos may have opened either again.
    pub(in crate::run) fn answering(&self, call: StepIndex) -> StepIndex {
        let has_ended = |step| self.calls.get(&step).map(|it| it.stage) == Some(Stage::Ended);
        let kept = self.subjects.kept.get(&call).copied();
        kept.filter(|kept| has_ended(*kept) && has_ended(call))
            .unwrap_or(call)
    }

    /// The values that are not forgotten, with the notes that a fork needs.
    pub(in crate::run) fn standing_values(&self) -> impl Iterator<Item = &DrawnValue> {
        let stands = |(position, drawn): &(usize, &DrawnValue)| {
            self.ids.get(&drawn.id) == Some(&Slot::Value(*position))
        };
        let values = self.values.iter().enumerate();
        let values = values.filter(stands).map(|(_, drawn)| drawn);
        values.chain(&self.notes)
    }

    /// The calls and values whose latest change is behind this event, in the order of those changes.
    pub(in crate::run) fn changed_after(&self, seq: Seq) -> impl Iterator<Item = (Seq, Slot)> {
        let first = (Seq(seq.0.saturating_add(1)), Slot::Value(0));
        self.changes.range(first..).copied()
    }

    /// Notes that a call has changed with this event.
    pub(in crate::run) fn touch(&mut self, step: StepIndex, seq: Seq) {
        if let Some(call) = self.calls.get_mut(&step) {
            self.changes.remove(&(call.changed, Slot::Call(step)));
            self.changes.insert((seq, Slot::Call(step)));
            call.changed = seq;
        }
    }

    /// The question of a call, to change it.
    pub(in crate::run) fn question(&mut self, step: StepIndex) -> Option<&mut Question> {
        self.calls.get_mut(&step)?.question.as_deref_mut()
    }

    /// What was decided about a call, to change it.
    pub(in crate::run) fn verdict(&mut self, step: StepIndex) -> Option<&mut Verdict> {
        Some(self.calls.get_mut(&step)?.verdict.get_or_insert_default())
    }
}

/// What the live actor of a run knows of its functions.
#[derive(Clone, Debug, Default)]
pub(in crate::run) struct Functions {
    /// The workflows whose records have changed since the last turn.
    pub(in crate::run) changed: BTreeSet<StepIndex>,
    /// The highest number of an entry of each function, with its attempt.
    pub(in crate::run) entries: BTreeMap<StepIndex, (Attempt, u64)>,
    /// The entries of this turn.
    pub(in crate::run) unanswered: Vec<Unanswered>,
    /// When each inbox call next polls the thread's queue, once it has polled it.
    pub(in crate::run) looks: BTreeMap<StepIndex, NextLook>,
    /// The waits that the replay of each workflow has passed, if its SDK tells.
    pub(in crate::run) passed: BTreeMap<StepIndex, BTreeSet<StepIndex>>,
    /// The questions that it has reached with none of their results replaced.
    pub(in crate::run) unreplaced: BTreeMap<StepIndex, BTreeSet<StepIndex>>,
    /// The functions whose next entry comes from code that has the workflow of their caller too.
    pub(in crate::run) with_caller: BTreeSet<StepIndex>,
    /// The calls that their functions have given up after their start.
    pub(in crate::run) given_up: BTreeSet<StepIndex>,
}

/// An entry that was decided. It is answered at the end of the turn, when all that follows from it is known.
#[derive(Clone, Debug)]
pub(in crate::run) struct Unanswered {
    pub(in crate::run) code: StepIndex,
    pub(in crate::run) attempt: Attempt,
    /// Whether it is neither a repeat nor overtaken, so that somebody waits for its answer.
    pub(in crate::run) is_new: bool,
    pub(in crate::run) status: AnswerStatus,
    /// Why the attempt was over when the entry was decided.
    pub(in crate::run) over: Option<OverReason>,
    pub(in crate::run) after: Seq,
    pub(in crate::run) room: usize,
    /// The range of the entry's events: after the first number, up to the second.
    pub(in crate::run) events: (Seq, Seq),
    /// The calls whose outputs are stored as the entry has sent them.
    pub(in crate::run) same: BTreeSet<StepIndex>,
    /// The recorded calls that it has sent.
    pub(in crate::run) sent: Vec<StepIndex>,
}
