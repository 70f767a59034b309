//! A *chat pass* lets a browser page that has no API token chat with one thread for a limited time. The application's
//! backend (the *maker*) requests it with an `Order`, and `Sight` says what the page may see.
//!
//! A pass is not stored. Its token contains all of it, encrypted, since the page must not read its inputs and labels.

use std::sync::Arc;

use crane_core::approvers::People;
use crane_core::concurrency::thread::{Sent, Thread};
use crane_core::event::Labels;
use crane_core::run::view::chat::Sight;
use crane_core::{Json, Run, RunId, Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::threads::marks::EraseMarks;
use crate::mail::submit::{Request, Terms, WorkflowRun};

/// The prefix of the URL paths to which a pass gives access.
pub const PATH: &str = "/chat/";
/// The parameter of a workflow that gets the text of a message.
pub const TEXT: &str = "text";
/// The parameter that gets its files.
pub const FILES: &str = "files";

/// A request for a pass, before it is validated.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Order {
    /// The name of the maker's token, if it has one.
    pub maker: Option<Arc<str>>,
    /// The person for whom it is made.
    pub on_behalf_of: Option<Arc<str>>,
    /// The workflow that gets the messages.
    pub workflow: Arc<str>,
    /// The labels of their runs.
    pub labels: Labels,
    /// What the page sees, and the fixed inputs.
    pub sight: Sight,
    /// Whether the page may have the latest message answered anew.
    pub regenerate: bool,
    /// When the pass expires.
    pub until: Timestamp,
}

impl Order {
    /// An order without a maker, labels or any right beyond the default.
    pub fn new(workflow: Arc<str>, until: Timestamp) -> Self {
        Self {
            maker: None,
            on_behalf_of: None,
            workflow,
            labels: Labels::new(),
            sight: Sight::default(),
            regenerate: false,
            until,
        }
    }
}

/// What a pass allows. Issued tokens contain this struct as it is serialized, so new fields need `#[serde(default)]`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Pass {
    /// Identifies the pass in the journal. It grants no access by itself.
    pub id: Arc<str>,
    /// The name of the token that has made it, which is also the submitter of its runs.
    pub maker: Option<Arc<str>>,
    /// The person for whom its runs are started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_behalf_of: Option<Arc<str>>,
    /// The workflow that gets its messages.
    pub workflow: Arc<str>,
    /// The thread that its inputs and labels lead to.
    pub thread: Thread,
    /// The labels of its runs.
    pub labels: Labels,
    /// What the page sees, and the fixed inputs.
    pub sight: Arc<Sight>,
    /// Whether the page may have the latest message answered anew.
    pub regenerate: bool,
    /// When it expires.
    pub until: Timestamp,
    /// The last erasures of the thread and its tenant when the pass was made. A later erasure revokes the pass.
    pub marks: EraseMarks,
}

/// What the link to one file of a thread allows. Issued links contain this struct as it is serialized.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FileGrant {
    /// The thread that must name the file.
    pub thread: Thread,
    /// When the pass expires for which the link was made.
    pub until: Timestamp,
    /// The erasures that the pass knew of. A later erasure revokes the link.
    pub marks: EraseMarks,
    /// The turn in which a call that the page may see returned the file. If this is set, the thread need not refer to
    /// the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<RunId>,
}

impl Pass {
    /// What its links to the files of messages allow.
    pub(crate) fn file_grant(&self) -> FileGrant {
        FileGrant {
            thread: self.thread.clone(),
            until: self.until,
            marks: self.marks,
            run: None,
        }
    }

    /// The name under which the page's actions, such as an answer or a cancellation, are recorded.
    pub fn name(&self) -> Arc<str> {
        match &self.maker {
            Some(maker) => format!("pass {} of {maker}", self.id).into(),
            None => format!("pass {}", self.id).into(),
        }
    }

    /// Whether a run is a message for its thread and its workflow.
    pub fn covers(&self, run: &Run) -> bool {
        let workflow = run.plan.as_ref().and_then(|plan| plan.same_as_workflow());
        workflow.is_some_and(|name| name.as_str() == &*self.workflow)
            && run.thread().map(Thread::line) == Some(self.thread.line())
    }

    /// The data that the journal records about a message which was sent with this pass.
    pub fn sent(&self, message: &str, replaces: Option<RunId>) -> Sent {
        let mut fixed = Value::Object(self.sight.fixed.clone());
        fixed.sort_all_objects();
        let fixed = Json::from_value(&fixed).fingerprint();
        let mut sent = Sent::new(message, &self.id, fixed, replaces);
        sent.filtered_steps = match self.sight.unstreamed {
            true => Some(Vec::new()),
            false => self.sight.steps.clone(),
        };
        sent
    }

    /// The request for the turn of a message; `files` are values that name files.
    pub fn request(&self, sent: Sent, text: &str, files: Vec<Value>) -> Request {
        let mut input = self.sight.fixed.clone();
        input.insert(TEXT.to_owned(), text.into());
        if !files.is_empty() {
            input.insert(FILES.to_owned(), files.into());
        }
        let id = self.thread.run_of_message(&sent.id, sent.replaces);
        let key = sent.id.to_string();
        let mut people = People::default();
        people.on_behalf_of.clone_from(&self.on_behalf_of);
        let terms = Terms {
            people: (!people.is_empty()).then_some(people),
            message: Some((self.thread.line(), sent)),
            ..Terms::default()
        };
        Request {
            id: Some(id),
            // With an idempotency key, a message that reuses this id with other content is refused.
            key: Some(key),
            by: self.maker.clone(),
            terms: Some(Box::new(terms)),
            ..request(&self.workflow, &self.labels, input.into())
        }
    }
}

/// A request for a run of a workflow.
pub(crate) fn request(workflow: &str, labels: &Labels, input: Value) -> Request {
    let workflow = WorkflowRun {
        name: workflow.to_owned(),
        ..WorkflowRun::default()
    };
    Request {
        workflow: Some(Box::new(workflow)),
        input: Some(input),
        labels: labels.clone(),
        ..Request::default()
    }
}
