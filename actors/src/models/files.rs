//! Replaces the references to stored files in a model request with the files' contents, for the duration of the call.
//! Large contents first reserve *room* in the node's memory budget.

use std::collections::HashMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use crane_core::event::Labels;
use crane_core::file::{FileId, essence};
use crane_core::model::{Attachment, FileContent, Message, ModelCall};
use crane_core::tool::ToolError;
use crane_store::Error;

use super::outage;
use crate::support::files::{FileError, FileRecord};
use crate::support::memory::{Hold, is_large};
use crate::tools::services::Services;

/// How many times its size a file takes during a call: as base64 in the request, in its JSON, and in its body.
const COPIES: usize = 4;

/// A file's media type as detected from its content, and that content in base64; or why it cannot be sent to a model.
type Content = Result<(String, Arc<str>), String>;

/// A call whose references to stored files have been replaced with their contents.
pub(crate) struct Loaded {
    pub(crate) call: ModelCall,
    _room: Option<Hold>,
}

fn stored(file: &Attachment) -> Option<FileId> {
    match file.content {
        FileContent::Stored(id) => Some(id),
        FileContent::Base64(_) | FileContent::Url(_) => None,
    }
}

/// Loads the contents of a call's stored files; `None` if it has none. An unusable file in a message is an error. In a
/// tool's result it is not the plan's fault, so the model gets a note instead.
pub(crate) async fn load(
    services: &Services,
    call: &ModelCall,
    labels: &Labels,
) -> Result<Option<Loaded>, ToolError> {
    let ids: Vec<FileId> = call.request.files().filter_map(stored).collect();
    if ids.is_empty() {
        return Ok(None);
    }
    let (store, mut call) = (services.files(), call.clone());
    let (tenant, mut records) = (services.tenants.of(labels), HashMap::new());
    for id in ids {
        match store.record_for(id, &tenant).await {
            Ok(record) => _ = records.insert(id, record),
            Err(FileError::Unknown(_)) => {}
            Err(error) => return Err(failure(&error)),
        }
    }
    for message in &mut call.request.messages {
        if let Message::Tool(_) = message {
            message.retain_files(|file| check(file, &records).is_ok());
        }
        for file in message.files() {
            check(file, &records).map_err(|mut problem| {
                let is_unknown = stored(file).is_some_and(|id| !records.contains_key(&id));
                if is_unknown && services.tenants.label().is_some() {
                    problem.push_str(", for the tenant of this run");
                }
                ToolError::invalid_input(problem)
            })?;
        }
    }
    // The run has already limited the declared sizes, and `check` has confirmed them.
    let bytes: usize = call.request.files().map(|file| file.bytes as usize).sum();
    let room = is_large(bytes).then(|| services.memory.hold());
    if let Some(room) = &room {
        Box::pin(room.cover(COPIES * bytes)).await;
    }
    let mut contents: HashMap<FileId, Content> = HashMap::new();
    let files: Vec<Attachment> = call.request.files().cloned().collect();
    for file in files {
        let Some(record) = stored(&file).and_then(|id| records.remove(&id)) else {
            continue;
        };
        let content = store.read(&record).await.map_err(|error| failure(&error))?;
        let found = file.type_by_content(&content);
        let found = found.map(|media_type| (media_type, STANDARD.encode(content).into()));
        contents.insert(record.id, found);
    }
    for message in &mut call.request.messages {
        if let Message::Tool(_) = message {
            message.retain_files(|file| fill(file, &contents).is_ok());
        }
        for file in message.files_mut() {
            fill(file, &contents).map_err(ToolError::invalid_input)?;
        }
    }
    Ok(Some(Loaded { call, _room: room }))
}

/// Replaces a reference to a stored file with the file's content and detected media type.
fn fill(file: &mut Attachment, contents: &HashMap<FileId, Content>) -> Result<(), String> {
    if let Some(content) = stored(file).and_then(|id| contents.get(&id)) {
        let (media_type, data) = content.clone()?;
        (file.media_type, file.content) = (media_type, FileContent::Base64(data));
    }
    Ok(())
}

/// Checks a file value against the store, since the reservation and the limits of the request have relied on it.
fn check(file: &Attachment, records: &HashMap<FileId, FileRecord>) -> Result<(), String> {
    let Some(id) = stored(file) else {
        return Ok(());
    };
    let record = records.get(&id);
    let record = record.ok_or_else(|| FileError::Unknown(id).to_string())?;
    let (media_type, bytes) = (essence(&record.media_type), record.size());
    if (&media_type, bytes) == (&file.media_type, file.bytes) {
        return Ok(());
    }
    Err(format!(
        "file {id} has {bytes} bytes of {media_type}, but its value says {} bytes of {:.64}; pass the value on as its upload returned it",
        file.bytes, file.media_type
    ))
}

fn failure(error: &FileError) -> ToolError {
    let problem = format!("a file cannot be read: {error}");
    match error {
        FileError::Store(Error::Corrupt { .. })
        | FileError::Unknown(_)
        | FileError::TooLarge(_) => ToolError::permanent(problem),
        FileError::Store(error) => outage::failure(error, problem),
    }
}
