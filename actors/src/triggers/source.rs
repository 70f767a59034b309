//! Loads the *source*: the run from which a fork, a replay or a case of an evaluation is made. Its large values
//! (payloads) are read on demand, up to a limit.

use crane_core::payload::Payload;
use crane_core::{Json, Run, RunId, limits};

use crate::mail::submit::{SubmitError, read_to_submit};
use crate::support::error::finding;
use crate::triggers::services::Services;

/// An in-memory copy of the source run.
pub(crate) struct Source<'a> {
    pub(crate) services: &'a Services,
    pub(crate) run: Run,
}

impl<'a> Source<'a> {
    pub(crate) async fn read(services: &'a Services, id: RunId) -> Result<Self, SubmitError> {
        let run = services
            .load(id)
            .await
            .map_err(|error| read_to_submit(error.into()))?;
        let run = run.ok_or(SubmitError::NoSource(id))?;
        Ok(Self { services, run })
    }

    /// Resolves a payload reference to its value. Any other value is returned as it is.
    pub(crate) async fn whole(&self, value: &Json) -> Result<Json, SubmitError> {
        self.services
            .payloads
            .whole(value)
            .await
            .map_err(read_to_submit)
    }

    /// Calls `read` until it succeeds, each time loading the payloads that it reports as missing. `bytes` counts them
    /// against the limit.
    pub(crate) async fn with_payloads<T>(
        &mut self,
        bytes: &mut usize,
        mut read: impl FnMut(&mut Run) -> Result<T, Vec<Json>>,
    ) -> Result<T, SubmitError> {
        loop {
            let missing = match read(&mut self.run) {
                Ok(read) => return Ok(read),
                Err(missing) => missing,
            };
            *bytes += missing.iter().map(Json::size).sum::<usize>();
            if *bytes > limits::FORK_PAYLOAD_BYTES {
                let limit = limits::FORK_PAYLOAD_BYTES;
                return Err(invalid_from(format!(
                    "the fork would copy {bytes} bytes, more than the limit of {limit}; fork from an earlier step"
                )));
            }
            for reference in missing {
                let value = self.whole(&reference).await?;
                self.run
                    .lend(Vec::from_iter(reference.reference().map(|payload| {
                        Payload {
                            hash: payload.hash,
                            value,
                        }
                    })));
            }
        }
    }
}

pub(crate) fn invalid_from(message: String) -> SubmitError {
    SubmitError::Invalid(vec![finding("from", message)])
}
