//! Copies runs with their payloads and scores from an embedded store into PostgreSQL. Many runs are copied
//! concurrently, so that their writes share statements.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use crane_core::payload::{Payload, PayloadHash};
use crane_core::{Event, Json, RunId, RunStatus, Seq, limits};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tokio::sync::Semaphore;

use super::{Copier, failed, verify};
use crate::figures::scan::InMemory as _;
use crate::{
    Append, Encoded, Error, Filter, RunImage, RunStore as _, Summary, Write, codec, commit, pages,
};

/// The events of one append. Most runs need only one.
#[derive(Default)]
struct Batch {
    events: Range<usize>,
    count: u32,
    /// The payloads that the events refer to, each with its size in bytes.
    payloads: Vec<(PayloadHash, usize)>,
    payload_bytes: usize,
}

/// Copies and verifies all runs.
pub(super) async fn copy(copier: &Copier<'_>) -> Result<(), Error> {
    let (source, memory) = (copier.source, &Semaphore::new(limits::COPY_BYTES));
    let list = move |page| source.list(Filter::default(), page);
    pages(None, limits::RESTORE_PAGE, list)
        .map_ok(|page| stream::iter(page.runs).map(Ok::<_, Error>))
        .try_flatten()
        .map_ok(|(run, _)| async move {
            let loaded = load(copier, run).await;
            let (image, batches) = loaded.map_err(|error| failed("run", run, &error))?;
            let payloads = batches.iter().map(|batch| batch.payload_bytes).max();
            let bytes = image.events.bytes.len() + payloads.unwrap_or(0);
            let room = memory.acquire_many(codec::u32_of(bytes.min(limits::COPY_BYTES)));
            Ok::<_, Error>((image, batches, room.await))
        })
        .try_buffer_unordered(limits::COPY_READS)
        .try_for_each_concurrent(limits::COPY_WRITES, |(image, batches, room)| async move {
            let copied = copy_run(copier, &image, &batches).await;
            drop(room);
            copied.map_err(|error| failed("run", image.run, &error))
        })
        .await
}

/// Reads a run, and divides it into batches that each fill about one statement.
async fn load(copier: &Copier<'_>, run: RunId) -> Result<(RunImage, Vec<Batch>), Error> {
    let image = copier.source.load(run).await?;
    let image = image.ok_or_else(|| missing("its record"))?;
    let (mut batches, mut batch, mut named) = (Vec::new(), Batch::default(), BTreeSet::new());
    let mut records = codec::records(&image.events.bytes);
    while let Some(record) = records.next().transpose()? {
        if batch.events.len() + batch.payload_bytes >= limits::STATEMENT_BYTES {
            let start = batch.events.end;
            batches.push(std::mem::take(&mut batch));
            batch.events.start = start;
        }
        batch.events.end = records.offset();
        batch.count += 1;
        if let Event::RunAccepted(accepted) = &record.event
            && let Some(group) = &accepted.worker_group
            && !image.summary.status.is_ended()
        {
            (copier.on_open_run)(run, group);
        }
        if let Some(payload) = record.event.value().and_then(Json::reference)
            && named.insert(payload.hash)
        {
            batch.payloads.push((payload.hash, payload.bytes));
            batch.payload_bytes += payload.bytes;
        }
    }
    batches.push(batch);
    Ok((image, batches))
}

async fn copy_run(copier: &Copier<'_>, image: &RunImage, batches: &[Batch]) -> Result<(), Error> {
    let (run, target) = (image.run, copier.target);
    let mut labels = Some(Arc::new(
        copier.source.look(|catalog, _| catalog.labels(run)),
    ));
    let mut expected = Seq(0);
    for batch in batches {
        let (seq, mut summary) = (
            Seq(expected.0 + u64::from(batch.count)),
            image.summary.clone(),
        );
        if seq < summary.seq {
            (summary.seq, summary.status, summary.completed_at) = (seq, RunStatus::Running, None);
        }
        let append = Append {
            fence: copier.fence(run.shard())?,
            run,
            expected,
            summary,
            labels: labels.take(),
            events: Encoded {
                count: batch.count,
                bytes: image.events.bytes[batch.events.clone()].to_vec(),
            },
            payloads: read_payloads(copier, batch).await?,
        };
        commit(target, Write::Append(append)).await?;
        for &(hash, bytes) in &batch.payloads {
            let stored = target.payload(hash, 0..bytes).await?;
            verify(
                stored.is_some_and(|text| PayloadHash::of(&text) == hash),
                "payloads",
            )?;
        }
        expected = seq;
    }
    // PostgreSQL does not return these two fields, so they are left out of the comparison.
    let summary = Summary {
        usage: Default::default(),
        code_version: None,
        ..image.summary.clone()
    };
    let is_same = |stored: RunImage| stored.events == image.events && stored.summary == summary;
    verify(target.load(run).await?.is_some_and(is_same), "events")?;
    copy_scores(copier, run).await?;
    copier.count(|done| done.runs += 1);
    Ok(())
}

async fn read_payloads(copier: &Copier<'_>, batch: &Batch) -> Result<Vec<Payload>, Error> {
    let mut payloads = Vec::new();
    for &(hash, bytes) in &batch.payloads {
        let text = copier.source.payload(hash, 0..bytes).await?;
        let text = text.and_then(|text| String::from_utf8(text).ok());
        let value = Json::from_string(text.ok_or_else(|| missing(&format!("payload {hash}")))?);
        payloads.push(Payload { hash, value });
    }
    Ok(payloads)
}

async fn copy_scores(copier: &Copier<'_>, run: RunId) -> Result<(), Error> {
    let all = copier.source.scores(vec![run]).await?;
    let Some(scored) = all.get(&run) else {
        return Ok(());
    };
    // Write as many changes as the source recorded, since a run's number of score changes is limited.
    for (changes, (name, score)) in (0..scored.changes).zip(scored.scores.iter().cycle()) {
        copier.target.put_score(run, changes, name, score).await?;
    }
    verify(copier.target.scores(vec![run]).await? == all, "scores")
}

fn missing(what: &str) -> Error {
    Error::Unsuitable(format!("{what} is missing; crane check shows all damage").into())
}
