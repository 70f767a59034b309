//! The keys of a [`TextCursor`], which nodes of all releases send each other with each poll of a run's events.
//!
//! The packed form is a map whose keys are numbers. The text of an attempt has the number of its `step_started`, and
//! its reasoning has that number with all bits flipped. No run has so many events that the two could meet.

use std::collections::BTreeMap;

use crane_core::Seq;
use crane_core::delta::Channel;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::mail::follow::TextCursor;

impl Serialize for TextCursor {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let packed = self.0.iter().map(|(key, offset)| (pack(*key), offset));
        BTreeMap::from_iter(packed).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for TextCursor {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let packed = BTreeMap::<u64, _>::deserialize(deserializer)?.into_iter();
        let offsets = packed.map(|(key, offset)| (unpack(key), offset));
        Ok(Self(offsets.collect()))
    }
}

fn pack((started, channel): (Seq, Channel)) -> u64 {
    match channel {
        Channel::Text => started.0,
        Channel::Reasoning => !started.0,
    }
}

fn unpack(key: u64) -> (Seq, Channel) {
    if key > u64::MAX / 2 {
        (Seq(!key), Channel::Reasoning)
    } else {
        (Seq(key), Channel::Text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasoning_is_counted_under_the_complement_of_its_event() {
        let packed = concat!(
            r#"{"3":{"bytes":10,"chars":9,"first":0},"5":{"bytes":30,"chars":30,"first":2},"#,
            r#""18446744073709551612":{"bytes":20,"chars":20,"first":0}}"#
        );
        let cursor: TextCursor = serde_json::from_str(packed).unwrap();
        let keys = [
            (Seq(3), Channel::Text),
            (Seq(3), Channel::Reasoning),
            (Seq(5), Channel::Text),
        ];
        assert_eq!(Vec::from_iter(cursor.0.keys().copied()), keys);
        assert_eq!(serde_json::to_string(&cursor).unwrap(), packed);
    }
}
