//! Implements `--file NAME=PATH`: uploads local files, and makes them values of a run's input.

use std::collections::BTreeMap;
use std::path::Path;

use crane_api_types::{ErrorType, NewRun};
use crane_client::{Client, Error};
use crane_core::RunId;
use crane_core::file::{FileId, FileRef};
use serde_json::Value;

use crate::cli::failure::Failure;
use crate::cli::files::Source;
use crate::cli::request;

/// The value of `--file`.
pub(super) fn named_path(text: &str) -> Result<(String, String), &'static str> {
    let named = request::label(text).ok();
    named
        .filter(|(_, path)| !path.is_empty())
        .ok_or("write it as NAME=PATH, such as scan=invoice.pdf")
}

/// The files of a run's input, by the name of their value.
#[derive(Debug)]
pub(super) struct InputFiles(BTreeMap<String, Source>);

impl InputFiles {
    /// Opens the files of `--file`; `inputs` are the values of `--input`.
    pub(super) fn open(
        paths: &[(String, String)],
        inputs: &[(String, Value)],
    ) -> Result<Self, Failure> {
        let mut files = BTreeMap::new();
        for (name, path) in paths {
            if files.contains_key(name) || inputs.iter().any(|(other, _)| other == name) {
                return Err(Failure::usage(format!(
                    "the input {name} is given twice; keep one --file or --input for it"
                )));
            }
            files.insert(name.clone(), Source::open(Path::new(path), None, None)?);
        }
        Ok(Self(files))
    }

    /// Uploads the files, and puts their values into the input of the request.
    pub(super) async fn upload(
        &self,
        client: &Client,
        request: &mut NewRun,
    ) -> Result<(), Failure> {
        let label = match self.0.is_empty() || request.labels.is_empty() {
            true => None,
            false => client.me().await?.tenant_label,
        };
        let tenant = label.and_then(|label| request.labels.get(&label).cloned());
        for (name, source) in &self.0 {
            let file = source.upload(client, tenant.clone()).await?;
            request.input.get_or_insert_default()[name] = file.to_value();
        }
        Ok(())
    }

    /// If the request was refused because a run already has its key, and that run has identical files, returns the
    /// request with that run's files. Each upload has a new id, so without this a repeated command would count as a
    /// different request.
    pub(super) async fn as_before(
        &self,
        client: &Client,
        request: &NewRun,
        refusal: &Error,
    ) -> Result<Option<NewRun>, Error> {
        let is_conflict = refusal.is(ErrorType::Conflict) && !self.0.is_empty();
        let Some(holder) = refusal.detail::<RunId>("run_id").filter(|_| is_conflict) else {
            return Ok(None);
        };
        let (before, mut request) = (client.input(holder).await?.to_value(), request.clone());
        let input = request.input.get_or_insert_default();
        for name in self.0.keys() {
            let file = |input: &Value| FileRef::of_value(&input[name])?.ok();
            let (Some(old), Some(new)) = (file(&before), file(input)) else {
                return Ok(None);
            };
            if old.name != new.name || hash(client, old.id).await? != hash(client, new.id).await? {
                return Ok(None);
            }
            input[name] = old.to_value();
        }
        Ok(Some(request))
    }
}

async fn hash(client: &Client, id: FileId) -> Result<blake3::Hash, Error> {
    let (mut download, mut hasher) = (client.download(id).await?, Box::new(blake3::Hasher::new()));
    while let Some(piece) = download.next().await? {
        hasher.update(&piece);
    }
    Ok(hasher.finalize())
}
