//! The queue of spans, and the task that sends them in batches.

use crane_actors::spans::SpanSink;
use crane_core::limits;
use crane_core::trace::Span;
use metrics::{Counter, counter, describe_counter};
use prost::Message;
use reqwest::Client;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};

use crate::collector::{Collector, Undelivered};
use crate::conventions::SpanSource;

const SPANS: &str = "crane_spans_total";

/// Queues spans for a collector.
#[derive(Debug)]
pub struct Exporter {
    queue: mpsc::Sender<Span>,
    closing: watch::Sender<bool>,
    dropped: Counter,
}

impl Exporter {
    /// Starts the task that sends; it connects when there is a span.
    ///
    /// # Errors
    /// When the system has no certificates for a collector with TLS.
    pub fn start(collector: Collector, source: SpanSource) -> Result<Self, String> {
        describe_counter!(SPANS, "Spans of traces, by outcome: sent, dropped.");
        let [sent, dropped] =
            ["sent", "dropped"].map(|outcome| counter!(SPANS, "outcome" => outcome));
        let (queue, spans) = mpsc::channel(limits::SPAN_QUEUE);
        let closing = watch::Sender::new(false);
        let task = ExportTask {
            client: collector.client()?,
            collector,
            source,
            spans,
            closing: closing.subscribe(),
            sent,
            dropped: dropped.clone(),
            is_failing: false,
        };
        #[allow(
            clippy::disallowed_methods,
            reason = "no run depends on it; without it spans are counted as dropped"
        )]
        tokio::spawn(task.run());
        Ok(Self {
            queue,
            closing,
            dropped,
        })
    }

    /// Sends what is queued. It gives up at the first failure, and after [`limits::SPAN_FLUSH`].
    pub async fn close(&self) {
        self.closing.send_replace(true);
        if timeout(limits::SPAN_FLUSH, self.queue.closed())
            .await
            .is_err()
        {
            tracing::warn!("the collector (telemetry.otlp) is too slow; the last spans are lost");
        }
    }
}

impl SpanSink for Exporter {
    fn export(&self, spans: Vec<Span>) {
        for span in spans {
            if self.queue.try_send(span).is_err() {
                self.dropped.increment(1);
            }
        }
    }
}

struct ExportTask {
    collector: Collector,
    client: Client,
    source: SpanSource,
    spans: mpsc::Receiver<Span>,
    closing: watch::Receiver<bool>,
    sent: Counter,
    dropped: Counter,
    /// Whether the last request failed: an outage is logged once.
    is_failing: bool,
}

impl ExportTask {
    async fn run(mut self) {
        while let Some(batch) = self.next_batch().await {
            let body = self.source.request(&batch).encode_to_vec();
            match self.deliver(&body).await {
                true => self.sent.increment(batch.len() as u64),
                false if self.is_closing() => return,
                false => self.dropped.increment(batch.len() as u64),
            }
        }
    }

    /// Whether the exporter was closed or dropped.
    fn is_closing(&self) -> bool {
        *self.closing.borrow() || self.spans.is_closed()
    }

    async fn next_batch(&mut self) -> Option<Vec<Span>> {
        let first = tokio::select! {
            span = self.spans.recv() => span,
            _ = self.closing.wait_for(|closing| *closing) => self.spans.try_recv().ok(),
        }?;
        if self.spans.len() < limits::SPAN_BATCH && !self.is_closing() {
            sleep(limits::SPAN_DELAY).await;
        }
        let others = std::iter::from_fn(|| self.spans.try_recv().ok());
        Some(
            std::iter::once(first)
                .chain(others)
                .take(limits::SPAN_BATCH)
                .collect(),
        )
    }

    /// Repeats a request as long as that may help. Returns whether the collector has taken it.
    async fn deliver(&mut self, body: &[u8]) -> bool {
        let mut pause = limits::COLLECTOR_PAUSE;
        loop {
            let outcome = self.collector.post(&self.client, body.to_vec()).await;
            let was_failing = std::mem::replace(&mut self.is_failing, outcome.is_err());
            let Err(Undelivered {
                reason,
                retry_after,
            }) = outcome
            else {
                return true;
            };
            if !was_failing {
                tracing::warn!(url = %self.collector.url, reason, "cannot send traces; check the collector and telemetry.otlp");
            }
            let Some(wanted) = retry_after.filter(|_| !self.is_closing()) else {
                return false;
            };
            pause = pause.max(wanted).min(limits::COLLECTOR_PAUSE_MAX);
            let _ = timeout(pause, self.closing.wait_for(|closing| *closing)).await;
            pause *= 2;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    use crane_core::event::WaitKind;
    use crane_core::trace::{Operation, SpanOutcome, TraceContext};
    use crane_core::{Round, RunId, Timestamp};

    use super::*;

    #[tokio::test]
    async fn drops_and_counts_spans_when_the_queue_is_full() {
        let url = Collector::parse_url("http://127.0.0.1:1").unwrap();
        let collector = Collector {
            url,
            headers: Default::default(),
        };
        let mut exporter = Exporter::start(collector, SpanSource::default()).unwrap();
        let dropped = Arc::new(AtomicU64::new(0));
        exporter.dropped = Counter::from_arc(dropped.clone());
        let span = Span {
            context: TraceContext::from_hex("1", "1").unwrap(),
            parent: None,
            run: RunId::from_bytes([1; 16]),
            round: Round(1),
            step: None,
            start: Timestamp(1),
            end: Timestamp(2),
            operation: Operation::Wait(WaitKind::Time),
            outcome: SpanOutcome::Completed,
            cost: None,
            conversation: None,
        };
        exporter.export(vec![span; limits::SPAN_QUEUE + 3]);
        assert_eq!(dropped.load(Ordering::Relaxed), 3);
    }
}
