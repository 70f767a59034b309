//! The queue of spans, and the task that sends them in batches.

use std::collections::BTreeMap;
use std::time::Duration;

use crane_actors::spans::SpanSink;
use crane_actors::supervised::Supervisor;
use crane_core::limits;
use crane_core::trace::Span;
use metrics::{Counter, counter, describe_counter};
use prost::Message;
use reqwest::{Client, Url};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::collector::Collector;
use crate::conventions::SpanSource;
use crate::response::Outcome;

const SPANS: &str = "crane_spans_total";

/// Further options of the export.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExportOptions {
    /// Whether the collector's URL is used as it is, without appending `/v1/traces`.
    pub is_url_complete: bool,
    /// Further attributes of the resource, such as `deployment.environment.name`.
    pub resource: BTreeMap<String, String>,
}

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
        Self::start_with(collector, source, ExportOptions::default())
    }

    /// Starts the task that sends spans, with the given options. It connects when there is a span.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub fn start_with(
        collector: Collector,
        source: SpanSource,
        options: ExportOptions,
    ) -> Result<Self, String> {
        describe_counter!(SPANS, "Spans of traces. Labels: outcome (sent, dropped).");
        let [sent, dropped] =
            ["sent", "dropped"].map(|outcome| counter!(SPANS, "outcome" => outcome));
        let (queue, spans) = mpsc::channel(limits::SPAN_QUEUE);
        let closing = watch::Sender::new(false);
        let task = ExportTask {
            client: collector.client()?,
            endpoint: match options.is_url_complete {
                true => collector.url.clone(),
                false => collector.endpoint(),
            },
            collector,
            source,
            resource: options.resource,
            spans,
            closing: closing.subscribe(),
            sent,
            dropped: dropped.clone(),
            warnings: Warnings::default(),
        };
        #[allow(clippy::disallowed_methods, reason = "the task has a supervisor")]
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
    endpoint: Url,
    source: SpanSource,
    resource: BTreeMap<String, String>,
    spans: mpsc::Receiver<Span>,
    closing: watch::Receiver<bool>,
    sent: Counter,
    dropped: Counter,
    warnings: Warnings,
}

impl ExportTask {
    /// A panic loses the batch that has caused it, and keeps the queue.
    async fn run(mut self) {
        let mut supervisor = Supervisor::new("span exporter");
        while supervisor.needs_restart(Box::pin(self.export())).await {}
    }

    async fn export(&mut self) {
        while let Some(batch) = self.next_batch().await {
            let body = self.source.request(&batch, &self.resource).encode_to_vec();
            let count = batch.len() as u64;
            let dropped = match self.deliver(&body).await {
                Some(rejected) => rejected.min(count),
                None if self.is_closing() => return,
                None => count,
            };
            self.sent.increment(count - dropped);
            self.dropped.increment(dropped);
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

    /// Repeats a request as long as that may help. Returns how many of its spans the collector has rejected, or
    /// `None` if it has not taken the request.
    async fn deliver(&mut self, body: &[u8]) -> Option<u64> {
        let mut pause = limits::COLLECTOR_PAUSE;
        loop {
            let sent = self
                .collector
                .post(&self.client, &self.endpoint, body.to_vec());
            let outcome = sent.await;
            self.log(&outcome);
            let wanted = match outcome {
                Outcome::Accepted => return Some(0),
                Outcome::Partial { rejected, .. } => return Some(rejected),
                Outcome::Failed { retry_after, .. } => {
                    retry_after.filter(|_| !self.is_closing())?
                }
            };
            let closing = self.closing.wait_for(|closing| *closing);
            let _ = timeout(pause.max(wanted), closing).await;
            pause = (pause * 2).min(limits::COLLECTOR_PAUSE_MAX);
        }
    }

    fn log(&mut self, outcome: &Outcome) {
        let url = &self.collector.url;
        match outcome {
            Outcome::Accepted => self.warnings.last = None,
            Outcome::Partial { rejected, message } if self.warnings.admits(message) => {
                let reason = self.collector.for_log(message);
                match rejected {
                    0 => {
                        tracing::warn!(%url, reason, "the collector (telemetry.otlp) has sent a warning")
                    }
                    _ => {
                        tracing::warn!(%url, rejected, reason, "the collector (telemetry.otlp) has rejected spans")
                    }
                }
            }
            Outcome::Failed { reason, .. } if self.warnings.admits(reason) => {
                let reason = self.collector.for_log(reason);
                tracing::warn!(%url, reason, "cannot send traces; check the collector and telemetry.otlp");
            }
            Outcome::Partial { .. } | Outcome::Failed { .. } => {}
        }
    }
}

/// Keeps a collector from flooding the log: a lasting problem is logged once, and changing ones a few times a minute.
#[derive(Default)]
struct Warnings {
    /// The problem that was logged last, until a request succeeds.
    last: Option<String>,
    /// The beginning of the current minute, and the warnings since.
    minute: Option<(Instant, u32)>,
}

impl Warnings {
    fn admits(&mut self, problem: &str) -> bool {
        let is_current = |(begun, _): &(Instant, u32)| begun.elapsed() < Duration::from_secs(60);
        let minute = self.minute.filter(is_current);
        let (begun, count) = minute.unwrap_or_else(|| (Instant::now(), 0));
        if self.last.as_deref() == Some(problem) || count >= limits::COLLECTOR_WARNINGS {
            return false;
        }
        self.last = Some(problem.to_owned());
        self.minute = Some((begun, count + 1));
        true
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

    #[tokio::test(start_paused = true)]
    async fn logs_a_lasting_problem_once_and_limits_changing_ones() {
        let mut warnings = Warnings::default();
        assert!(warnings.admits("down") && !warnings.admits("down"));
        let admitted = (0..50).filter(|number| warnings.admits(&number.to_string()));
        assert_eq!(admitted.count(), 9);
        tokio::time::advance(Duration::from_secs(60)).await;
        assert!(warnings.admits("49"));
    }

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
