//! `JournalEvent`, the decoded form of a stored event, which the run machine checks and folds. It is an ordinary event,
//! an event of a kind that was added after the release, or a *note*: the node's own bookkeeping among the recorded
//! calls and values of a workflow (its *record*).

use super::{AddedEvent, Event, Note};
use crate::workflow::RecordedValue;

/// What a stored [`Event`] means. [`Event::unpack`] makes it.
///
/// Code that only stores, counts or forwards an event takes it as it is stored.
#[derive(Debug, PartialEq)]
pub(crate) enum JournalEvent<'a> {
    /// An event that means what its variant says. Nearly all do, so it is only borrowed.
    Plain(&'a Event),
    /// An event that was added after [`Event`] was released.
    Added(AddedEvent),
    /// A note in the record of a workflow.
    Note(StoredNote),
}

/// A note as it is read from the journal.
#[derive(Debug, PartialEq)]
pub(crate) struct StoredNote {
    /// The note; `None` if only a later release can read it.
    pub(crate) note: Option<Note>,
    /// What a fork copies into its own record to take the note over.
    pub(crate) copy: RecordedValue,
}
