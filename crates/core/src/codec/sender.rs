//! Encodes an [`IdentifiedSender`] as a [`Sender`], the type that a signal carries to the node that owns its run.
//!
//! The real groups are followed by `alias:NAME` for each alias, by `owner:` for the owner of an embedded node, by
//! `changed:MESSAGE` for the sender's warning, and by `classes:JSON` for the classes of its data. No real group has a
//! colon, so an older node matches no approvers to these entries.

use std::sync::Arc;

use crate::approvers::{IdentifiedSender, Sender};
use crate::warning::value_classes::ValueClasses;

const ALIAS: &str = "alias:";
const CHANGED: &str = "changed:";
const CLASSES: &str = "classes:";
const OWNER: &str = "owner:";

impl IdentifiedSender {
    /// The form for a signal.
    pub fn pack(self) -> Sender {
        let mut sender = self.sender;
        for name in &self.aliases {
            sender.groups.push(format!("{ALIAS}{name}").into());
        }
        if self.is_owner {
            sender.groups.push(OWNER.into());
        }
        if let Some(message) = self.changed_value {
            sender.groups.push(format!("{CHANGED}{message}").into());
        }
        if let Some(classes) = self.classes {
            let json = serde_json::json!(classes);
            sender.groups.push(format!("{CLASSES}{json}").into());
        }
        sender
    }

    /// Reads the sender of a signal.
    pub fn unpack(mut sender: Sender) -> Self {
        let is_owner = sender.groups.iter().any(|group| &**group == OWNER);
        let aliases = sender.groups.iter().filter_map(|it| it.strip_prefix(ALIAS));
        let aliases = aliases.map(Arc::from).collect();
        let changed = sender.groups.iter().find_map(|it| it.strip_prefix(CHANGED));
        let changed_value = changed.map(Arc::from);
        let classes = sender.groups.iter().find_map(|it| it.strip_prefix(CLASSES));
        let classes = classes.and_then(ValueClasses::parse);
        sender.groups.retain(|group| !group.contains(':'));
        Self {
            sender,
            aliases,
            is_owner,
            changed_value,
            classes,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn aliases_and_ownership_are_sent_as_groups() {
        let identified = IdentifiedSender {
            sender: Sender {
                groups: vec!["finance".into()],
                ..Sender::default()
            },
            aliases: vec!["ada@example.com".into(), "urn:7".into()],
            is_owner: true,
            changed_value: None,
            classes: None,
        };
        let packed = identified.clone().pack();
        assert_eq!(
            json!(packed),
            json!({ "groups": ["finance", "alias:ada@example.com", "alias:urn:7", "owner:"] })
        );
        assert_eq!(IdentifiedSender::unpack(packed), identified);
    }
}
