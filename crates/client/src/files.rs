//! The contents of files, which travel piece by piece in both directions.

use std::time::Duration;

use crane_core::file::{FileId, FileRef};
use hyper::body::Bytes;
use reqwest::header::{CONTENT_LENGTH, CONTENT_TYPE};
use reqwest::{Body, RequestBuilder, Response};

use super::{BodyStream, Client, Error};

/// How long an upload may take. A server sends nothing meanwhile, so the usual limit to its silence cannot apply.
const UPLOAD: Duration = Duration::from_secs(3_600);

/// What is known of a file before its upload.
#[derive(Clone, Debug, Default)]
pub struct NewFile {
    /// Its name for people, such as `scan.pdf`.
    pub name: String,
    /// Its media type. Without one, the server guesses it from the name.
    pub media_type: Option<String>,
    /// The length of its content. With it, a server refuses a file that is too large before it is sent.
    pub bytes: Option<u64>,
    /// The tenant whose runs may read it; without one, the runs without the tenant label.
    pub tenant: Option<String>,
}

/// The content of a file as it arrives.
#[derive(Debug)]
pub struct Download {
    server: String,
    response: Response,
}

impl Download {
    /// The next piece; `None` at the end.
    ///
    /// # Errors
    /// When the connection ends before the content does.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        let piece = self.response.chunk().await;
        piece.map_err(|error| Error::of(&self.server, &error))
    }
}

impl Client {
    /// Stores a file. [`FileRef::to_value`] of the result can stand in any input. The upload is not repeated: `content`
    /// is called again only for the next address, if one accepts no connection.
    ///
    /// # Errors
    /// When the server cannot be reached or refuses the file, or the content cannot be read.
    pub async fn upload(
        &self,
        file: &NewFile,
        content: impl Fn() -> BodyStream,
    ) -> Result<FileRef, Error> {
        let patient = self.patient(UPLOAD)?;
        let mut others = self.0.servers.len() - 1;
        let answer = loop {
            match patient.once(patient.post_file(file, content())).await {
                Err(Error::Unreachable { .. }) if others > 0 => others -= 1,
                answer => break answer?,
            }
        };
        match FileRef::of_value(&self.read(&answer.body)?) {
            Some(file) => file.map_err(|problem| self.invalid(&problem)),
            None => Err(self.invalid(&"it names no file")),
        }
    }

    fn post_file(&self, file: &NewFile, content: BodyStream) -> RequestBuilder {
        let mut url = self.route(&["files"]);
        url.query_pairs_mut()
            .append_pair("name", &file.name)
            .extend_pairs(file.tenant.iter().map(|tenant| ("tenant", tenant)));
        let mut request = self.0.http.post(url).body(Body::wrap_stream(content));
        if let Some(media_type) = &file.media_type {
            request = request.header(CONTENT_TYPE, media_type);
        }
        if let Some(bytes) = file.bytes {
            request = request.header(CONTENT_LENGTH, bytes);
        }
        request
    }

    /// Begins to read a file.
    ///
    /// # Errors
    /// When the server cannot be reached; `not_found` for a file that it does not have.
    pub async fn download(&self, id: FileId) -> Result<Download, Error> {
        let request = self.0.http.get(self.route(&["files", &id.to_string()]));
        let response = self.open(request.header("accept", "*/*")).await?;
        let server = self.server().to_owned();
        Ok(Download { server, response })
    }
}
