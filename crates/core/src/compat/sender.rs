//! The released methods by which a [`Sender`] carries the rest of an [`IdentifiedSender`].

use std::sync::Arc;

use crate::approvers::{IdentifiedSender, Sender};

impl Sender {
    /// Adds the sender's aliases for [`People::include`](crate::approvers::People::include), and whether it owns an
    /// embedded node.
    #[must_use]
    pub fn with_marks(self, aliases: &[Arc<str>], is_owner: bool) -> Self {
        let identified = IdentifiedSender {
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
