//! The executor of a step says who carries it out. The graph gives each step one when the step comes into the run.
//!
//! Workflows bring in steps that break the usual rules. The step that runs a function, for example, has no timeout and
//! takes no slot, and a call in that function's process is never started by the node. The table below collects these
//! differences, so that the machine can ask a question such as `run.executor(step).has_timeout()`.
//!
//! Architecture Invariant: only the workflows' own modules tell executors apart. All other code asks for a property, so
//! a new executor is a new column in the table below.

use super::CODE;
use crate::event::{CallKind, RecordedCall};
use crate::ids::StepIndex;
use crate::plan::Step;
use crate::run::Run;

/// Who carries a step out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Executor {
    /// The node, as the definition of the step says: by itself, with a step actor, or as a task for a worker.
    Node,
    /// A workflow as a whole, which consists of its function and the calls that the function makes.
    Workflow,
    /// A worker, which runs the function of a workflow.
    Function,
    /// The process of the function that has called it.
    Local,
    /// The proxy, when a function sends it a request to a model.
    Proxied,
}

/// Makes a method of each row. A row must have a cell for each executor.
macro_rules! properties {
    ($($(#[$doc:meta])* [$($cell:tt)*] $vis:vis $name:ident;)*) => {
        impl Executor {$(
            $(#[$doc])*
            #[inline]
            $vis fn $name(self) -> bool {
                let [node, workflow, function, local, proxied] = [$(properties!($cell)),*];
                match self {
                    Self::Node => node,
                    Self::Workflow => workflow,
                    Self::Function => function,
                    Self::Local => local,
                    Self::Proxied => proxied,
                }
            }
        )*}
    };
    (x) => { true };
    (-) => { false };
}

// The columns are Node, Workflow, Function, Local and Proxied. An `x` means true, and "it" is the step.
properties! {
    /// As a call, it queues for one of its run's limited slots for parallel calls.
    [x - - - -] pub(crate) waits_for_a_slot;
    /// The node never starts it: it starts when its function sends it.
    [- - - x x] pub(crate) starts_on_request;
    /// The node can make another attempt. Otherwise it fails without an answer, until its function sends it again.
    [x x x x -] pub(crate) repeats_by_itself;
    /// Its attempts are a part of an attempt of its function. They have no actor and no task, and call no tool.
    [- - - x -] pub is_inline;
    /// Its attempts have a time limit.
    [x x - x x] pub has_timeout;
    /// Budgets count its calls and its time, and can stop it.
    [x x - x x] pub(crate) is_charged;
    /// Its attempts send entries (a function's new calls and results), warnings and requests to the node. They can be
    /// suspended, or held for a person.
    [- - x - -] pub sends_entries;
    /// It gets its arguments as objects, so it can change them, and one of them may be the id of a model's call.
    [- - - x -] pub(crate) shares_arguments;
    /// Its input is the digest of a request to a model, and its output is the provider's response.
    [- - - - x] pub stores_a_request;
    /// As a call of a function, it is recognized by the id that the function gives it, and not by its content.
    [x x x x -] pub(crate) is_matched_by_id;
    /// The steps inside of it are a record of calls and not turns. Retries and undos keep it, and forks take it over.
    [- x - - -] pub keeps_a_record;
    /// What it does depends on code that may have changed since it last ran.
    [- x - - -] pub(crate) depends_on_code;
    /// If it fails its run at a limit, that limit is the reason of the run's failure.
    [- x - - -] pub(crate) shares_limits_with_run;
    /// Its outcome is never kept. It runs again, and only then shows what it calls.
    [- - x - -] pub(crate) always_runs_again;
    /// A replay may run it on a worker, since only its calls have effects.
    [- - x - -] pub runs_in_replays;
    /// It is the body of the step around it, which people see in its place.
    [- - x - -] pub is_body_of_parent;
}

impl Executor {
    /// The executor of a step with this definition. A step that a driver adds has a `name`, and a function's call is
    /// `recorded`.
    pub(super) fn of(step: &Step, name: Option<&str>, recorded: Option<&RecordedCall>) -> Self {
        match recorded {
            Some(call) if call.kind == CallKind::Model => Self::Proxied,
            Some(_) if step.is_local() => Self::Local,
            None if name == Some(CODE) => Self::Function,
            _ if step.is_workflow() => Self::Workflow,
            _ => Self::Node,
        }
    }
}

impl Run {
    /// Who carries the step out.
    #[inline]
    pub fn executor(&self, step: StepIndex) -> Executor {
        self.facts.graph.executor(step)
    }
}
