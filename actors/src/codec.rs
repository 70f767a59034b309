//! Packs and unpacks what must keep its bytes on disk or between versions.

pub(crate) mod definitions;
mod text_cursor;
