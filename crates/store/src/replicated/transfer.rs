//! Copies a member's files to another member that is new, or too far behind to catch up from the log.
//!
//! The copy is made in *rounds*. A round that took long is followed by another with only the files that changed. So the
//! copy ends close enough to the present for the retained log to cover the rest.

use std::io;
use std::time::Duration;

use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep_until, timeout};

use super::links::{self, Greeted};
use super::protocol::{self, CHUNK, COPY, END, Hello};
use super::shared::Shared;
use crate::Error;
use crate::embedded::copy::{self, Receiver, Sender, StoreCopy};
use crate::embedded::lock;

/// A round that takes no longer than this is the last, and so is one that is hardly shorter than the one before.
const SHORT_ROUND: Duration = Duration::from_secs(5);
/// How long the receiver may take for a chunk, or for the end of a round.
const RECEIVING: Duration = Duration::from_secs(600);
/// How long the sender may be silent. While it prepares a round by hard-linking its files, it sends empty chunks as
/// keepalives.
const SILENCE: Duration = Duration::from_secs(15);
/// Bytes between two lines about the progress.
const NOTICE_BYTES: u64 = 1 << 30;

/// Sends this node's files, round after round, for as long as `node` asks for more. The caller has already received the
/// request for the first round.
pub(super) async fn send(shared: &Shared, mut connection: Greeted, node: &Hello) -> io::Result<()> {
    tracing::info!(node = node.node, "sending a copy of the store");
    let (mut sender, mut _before) = (Sender::default(), None);
    loop {
        let begun = async {
            let copy = async { shared.local()?.copy().await }
                .await
                .map_err(io::Error::other)?;
            // An older node would install the copy without the table that holds threads.
            if let Some(reason) = shared.too_old(node) {
                return Err(io::Error::other(reason));
            }
            on_disk(&mut sender, |sender| {
                sender.begin(copy.dir()).map(|()| copy)
            })
            .await
        };
        _before = match keep_alive(&mut connection, begun).await? {
            Ok(copy) => Some(copy),
            Err(error) => {
                return protocol::send(&mut connection, END, error.to_string().as_bytes()).await;
            }
        };
        while let Some(chunk) = on_disk(&mut sender, Sender::next_chunk).await? {
            timeout(RECEIVING, protocol::write(&mut connection, CHUNK, &chunk)).await??;
        }
        protocol::send(&mut connection, END, &[]).await?;
        timeout(RECEIVING, protocol::read(&mut connection)).await??;
    }
}

async fn keep_alive<T>(connection: &mut Greeted, work: impl Future<Output = T>) -> io::Result<T> {
    let mut work = std::pin::pin!(work);
    loop {
        match timeout(SILENCE / 5, &mut work).await {
            Ok(done) => return Ok(done),
            Err(_) => protocol::send(connection, CHUNK, &[]).await?,
        }
    }
}

/// Copies the files of `member`, which is at `address`.
pub(super) async fn fetch(shared: &Shared, member: u64, address: &str) -> Result<StoreCopy, Error> {
    let fetched = async {
        let (mut connection, hello) = links::dial(shared, address).await?;
        // Only the store of that member is known to be newer than this one.
        if (hello.cluster, hello.member) != (lock(&shared.hello).cluster, member) {
            return Err(io::Error::other("another node is there now"));
        }
        shared.notify(&format!("copying the runs of {}", hello.node));
        let copy = StoreCopy::incoming(&shared.options.local.dir);
        let mut receiver = Receiver::new(copy.dir().to_owned()).map_err(io::Error::other)?;
        let mut before = Duration::MAX;
        loop {
            let begun = Instant::now();
            protocol::send(&mut connection, COPY, &[]).await?;
            receive_round(shared, &mut connection, &mut receiver).await?;
            let took = begun.elapsed();
            if took <= SHORT_ROUND || took > std::mem::replace(&mut before, took) / 4 * 3 {
                break;
            }
        }
        on_disk(&mut receiver, |_| copy::complete(copy.dir()).map(|()| copy)).await
    };
    fetched.await.map_err(|source| Error::Io {
        context: format!("cannot copy the runs of the member at {address}"),
        source: source.into(),
    })
}

async fn receive_round(
    shared: &Shared,
    connection: &mut Greeted,
    receiver: &mut Receiver,
) -> io::Result<()> {
    let (mut due, mut bytes) = (Instant::now(), 0);
    loop {
        let chunk = match timeout(SILENCE, protocol::read(connection)).await?? {
            (CHUNK, chunk) if chunk.is_empty() => continue,
            (CHUNK, chunk) => chunk,
            (END, reason) if reason.is_empty() => {
                return on_disk(receiver, Receiver::finish).await.map(drop);
            }
            (_, reason) => return Err(io::Error::other(String::from_utf8_lossy(&reason))),
        };
        let (size, arrived) = (chunk.len() as u64, Instant::now());
        on_disk(receiver, move |receiver| receiver.put(&chunk)).await?;
        crate::metrics::copied(size);
        bytes += size;
        if bytes % NOTICE_BYTES < size {
            shared.notify(&format!("copied {} GiB", bytes / NOTICE_BYTES));
        }
        due = due.max(arrived)
            + Duration::from_secs_f64(size as f64 / shared.options.copy_rate.max(1) as f64);
        sleep_until(due).await;
    }
}

/// Does `work` with `state` on a thread that may block.
async fn on_disk<S: Default + Send + 'static, T: Send + 'static>(
    state: &mut S,
    work: impl FnOnce(&mut S) -> Result<T, Error> + Send + 'static,
) -> io::Result<T> {
    let mut lent = std::mem::take(state);
    let (outcome, returned) = spawn_blocking(move || (work(&mut lent), lent)).await?;
    *state = returned;
    outcome.map_err(io::Error::other)
}
