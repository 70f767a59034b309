//! `[tenants]`: the label whose values are the tenants.

use std::sync::Arc;

use crane_core::limits::LABEL_BYTES;

use super::reader::Reader;

pub(super) fn read(reader: &mut Reader) -> Option<Arc<str>> {
    let label = |text: &str| match (1..=LABEL_BYTES).contains(&text.len()) && !text.contains('=') {
        true => Ok(Arc::<str>::from(text)),
        false => Err(format!(
            "must be the key of a label, such as \"customer\": 1 to {LABEL_BYTES} bytes without \"=\""
        )),
    };
    reader
        .section("tenants")
        .optional("label", label, ToString::to_string)
}
