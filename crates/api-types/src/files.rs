//! Files: the value that stands for one in inputs and outputs.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A stored file. This value can stand anywhere in an input or output.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FileValue {
    /// Which file it is.
    #[serde(rename = "$file")]
    pub file: FileInfo,
}

/// What a value says of its file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FileInfo {
    /// 32 hexadecimal digits.
    pub id: String,
    /// Its name for people.
    #[schema(example = "scan.pdf")]
    pub name: String,
    /// Its media type.
    #[serde(rename = "type")]
    #[schema(example = "application/pdf")]
    pub media_type: String,
    /// The length of its content.
    pub bytes: u64,
}
