//! Opens and uploads a local file, for the commands that store files on a node.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use crane_client::{BodyStream, Client, NewFile};
use crane_core::file::FileRef;
use futures_util::{StreamExt as _, stream};

use crate::cli::failure::Failure;

/// Bytes that are read at a time.
const PIECE_BYTES: u64 = 256 << 10;

/// An open file. Commands open theirs first, so that a mistyped path creates no data directory and starts no worker.
#[derive(Debug)]
pub(in crate::cli) struct Source {
    path: PathBuf,
    file: Arc<File>,
    about: NewFile,
}

impl Source {
    /// Opens a file or a pipe. Its `name` is by default the last part of its path.
    pub(in crate::cli) fn open(
        path: &Path,
        name: Option<String>,
        media_type: Option<String>,
    ) -> Result<Self, Failure> {
        let shown = path.display();
        let unreadable = |error| Failure::usage(format!("cannot read {shown}: {error}"));
        let file = File::open(path).map_err(unreadable)?;
        let found = file.metadata().map_err(unreadable)?;
        if found.is_dir() {
            return Err(Failure::usage(format!(
                "{shown} is a directory; name a file"
            )));
        }
        let last = || path.file_name().unwrap_or_default().display().to_string();
        let about = NewFile {
            name: name.unwrap_or_else(last),
            media_type,
            tenant: None,
            // Pipes and the files of /proc have no length before they are read.
            bytes: Some(found.len()).filter(|bytes| found.is_file() && *bytes > 0),
        };
        Ok(Self {
            path: path.to_owned(),
            file: Arc::new(file),
            about,
        })
    }

    /// Stores the file on the node of the client, for the runs of this tenant.
    pub(in crate::cli) async fn upload(
        &self,
        client: &Client,
        tenant: Option<String>,
    ) -> Result<FileRef, Failure> {
        let new = NewFile {
            tenant,
            ..self.about.clone()
        };
        let uploaded = Box::pin(client.upload(&new, || self.content())).await;
        let about = |message| format!("cannot upload {}: {message}", self.path.display());
        uploaded.map_err(|error| match Failure::from(error) {
            Failure::Usage(message) => Failure::Usage(about(message)),
            Failure::Failed(message) => Failure::Failed(about(message)),
            other => other,
        })
    }

    fn content(&self) -> BodyStream {
        let pieces = stream::try_unfold(Arc::clone(&self.file), |file| async move {
            let read = tokio::task::spawn_blocking(move || {
                let mut piece = Vec::new();
                let length = file.as_ref().take(PIECE_BYTES).read_to_end(&mut piece)?;
                io::Result::Ok((length > 0).then(|| (Bytes::from(piece), file)))
            });
            read.await.map_err(io::Error::other)?
        });
        pieces.boxed()
    }
}
