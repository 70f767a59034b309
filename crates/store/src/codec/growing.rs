//! Reads structures that an older or a newer version of Crane wrote.
//!
//! ```text
//!   written:  a b c        known here:  a b c d      d has its default value (`#[serde(default)]`)
//!   written:  a b c d      known here:  a b c        d is left unread
//! ```
//!
//! So a structure may get new fields at its end, and nothing else. Only the outermost one may grow:
//! the length of those inside it is not stored.

use bincode::error::DecodeError;
use serde::de::{DeserializeSeed, Deserializer, SeqAccess, Visitor};
use serde::forward_to_deserialize_any;

use super::CONFIG;

/// A deserializer over the complete bytes of one structure.
pub(super) struct Growing<'de>(pub(super) &'de [u8]);

impl<'de> Deserializer<'de> for Growing<'de> {
    type Error = DecodeError;

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        visitor.visit_seq(self)
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, DecodeError> {
        Err(DecodeError::Other("only structures can grow"))
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option
        unit unit_struct newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}

impl<'de> SeqAccess<'de> for Growing<'de> {
    type Error = DecodeError;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, DecodeError> {
        if self.0.is_empty() {
            return Ok(None);
        }
        let (value, used) = bincode::serde::seed_decode_from_slice(seed, self.0, CONFIG)?;
        self.0 = &self.0[used..];
        Ok(Some(value))
    }
}
