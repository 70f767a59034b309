//! A subscription to the live progress reports of a run's steps.

use std::sync::Arc;

use tokio::sync::broadcast::error::RecvError;

use crate::support::hub::{StepProgress, Subscription};

/// What the running steps of a run report from now on. A reader that is too slow misses the oldest.
#[derive(Debug)]
pub struct ProgressReader(pub(crate) Subscription<StepProgress>);

impl ProgressReader {
    /// What is reported next. Dropping the future loses nothing.
    pub async fn next(&mut self) -> Arc<StepProgress> {
        loop {
            match self.0.recv().await {
                Ok(progress) => return progress,
                Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => std::future::pending().await,
            }
        }
    }
}
