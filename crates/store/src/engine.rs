//! The threads on which a shared store talks to the network, so that busy runs cannot delay it.

use std::sync::Arc;

use tokio::runtime::{Builder, Handle, Runtime};

use crate::Error;

/// A Tokio runtime that may be dropped anywhere.
#[derive(Debug)]
pub(crate) struct Engine {
    runtime: Option<Runtime>,
    handle: Handle,
}

impl Engine {
    /// Starts a runtime with `threads` threads of this name.
    pub(crate) fn start(name: &str, threads: usize) -> Result<Self, Error> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(threads)
            .thread_name(name)
            .enable_all()
            .build()
            .map_err(|source| Error::Io {
                context: "cannot start the threads of the store".to_owned(),
                source: Arc::new(source),
            })?;
        Ok(Self {
            handle: runtime.handle().clone(),
            runtime: Some(runtime),
        })
    }

    pub(crate) fn handle(&self) -> &Handle {
        &self.handle
    }
}

/// Blocks until the future is done. It waits on a separate thread, since the caller's may belong to a runtime.
pub(crate) fn block_on<T: Send>(
    work: impl Future<Output = Result<T, Error>> + Send,
) -> Result<T, Error> {
    let engine = Engine::start("crane-offline", 1)?;
    let joined = std::thread::scope(|scope| scope.spawn(|| engine.handle().block_on(work)).join());
    joined.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

impl Drop for Engine {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            // The last handle may be dropped where blocking is not allowed.
            runtime.shutdown_background();
        }
    }
}
