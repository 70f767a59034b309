//! Every run that ends on the bench has a whole trace, also the random ones.

use super::*;
use crate::event::WaitKind;
use crate::trace::{Operation, Span, SpanKey, SpanOutcome};

impl Bench {
    /// The spans of the journal, as if the run had a trace.
    pub(super) fn spans(&self) -> Vec<Span> {
        let (mut run, mut spans) = (Run::empty(self.run.id), Vec::new());
        for (position, record) in self.records.iter().enumerate() {
            spans.extend(run.span_ended_by(record, &self.records[..position]));
            run.apply_with(record, |_| self.run.plan.clone()).unwrap();
            Arc::make_mut(run.accepted.as_mut().unwrap()).trace_id = Some("1".into());
        }
        spans
    }

    /// One root, no id twice, no orphan, and a span for each attempt.
    #[track_caller]
    pub(super) fn check_trace(&self) {
        let spans = self.spans();
        let ids: BTreeSet<_> = spans.iter().map(|span| span.context.span).collect();
        assert_eq!(ids.len(), spans.len(), "{spans:?}");
        assert_eq!(spans.iter().filter(|span| span.parent.is_none()).count(), 1);
        for span in &spans {
            assert!(
                span.parent.is_none_or(|parent| ids.contains(&parent)),
                "an orphan: {span:?}"
            );
        }
        for step in (0..self.run.steps.len())
            .map(StepIndex::from_position)
            .filter(|step| self.is_call(*step))
        {
            for attempt in 1..=self.run.step(step).unwrap().attempt.0 {
                let key = SpanKey::Attempt(step, Attempt(attempt));
                assert!(ids.contains(&key.id(self.run.id)), "{key:?} is missing");
            }
        }
    }
}

#[test]
fn a_refused_attempt_is_a_wait_and_a_lost_one_an_error() {
    let mut bench = Bench::started(&echoes(&[("a", &[])]));
    let refusal = Outcome::Refused(ToolError {
        retry_after: Some(Duration::from_secs(30)),
        ..ToolError::new(ErrorKind::Unavailable, "cut off")
    });
    bench.turn([bench.report("a", refusal)]);
    bench.wait(Duration::from_secs(60));
    bench.turn([Input::TimerFired]);
    bench.wait(Duration::from_secs(2));
    bench.crash();
    assert_eq!(bench.complete("a").spans, [], "nobody has asked for spans");
    let spans = bench.spans();
    assert_eq!(spans[0].operation, Operation::Wait(WaitKind::Retry));
    let seen: Vec<_> = spans
        .iter()
        .map(|span| (span.end.since(span.start).as_secs(), span.outcome))
        .collect();
    let done = SpanOutcome::Completed;
    assert_eq!(
        seen,
        [
            (60, done),
            (2, SpanOutcome::Failed("lost")),
            (0, done),
            (62, done)
        ]
    );
}
