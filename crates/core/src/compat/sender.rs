//! The released methods that store the extra fields of an [`IdentifiedSender`] (its *marks*) inside a [`Sender`], which
//! cannot get new fields. A sender is the caller that decides an approval or answers a question, and its marks are its
//! aliases and whether it owns an embedded node.

use std::sync::Arc;

use crate::approvers::{IdentifiedSender, Sender};

impl Sender {
    /// Adds the sender's aliases for [`People::include`](crate::approvers::People::include), and whether it owns an
    /// embedded node.
    #[must_use]
    pub fn with_marks(self, aliases: &[Arc<str>], is_owner: bool) -> Self {
        let identified = IdentifiedSender {
            changed_value: None,
            classes: None,
            sender: self,
            aliases: aliases.to_vec(),
            is_owner,
        };
        identified.pack()
    }

    /// Removes what [`Sender::with_marks`] has added, and returns it.
    pub fn take_marks(&mut self) -> (Vec<Arc<str>>, bool) {
        let identified = IdentifiedSender::unpack(std::mem::take(self));
        *self = identified.sender;
        (identified.aliases, identified.is_owner)
    }
}
