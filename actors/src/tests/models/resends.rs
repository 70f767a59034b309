//! Models that learn from refusals, and the timeout of a model.

use super::*;

const HOUR: Duration = Duration::from_secs(3_600);

/// Refuses so many requests and learns from each, then takes its time and answers like a parrot.
#[derive(Debug)]
struct Learner {
    refusals: usize,
    thinks: Duration,
    parrot: Arc<Parrot>,
}

impl Model for Learner {
    fn location(&self) -> ModelLocation {
        ModelLocation::default()
    }

    fn timeout(&self) -> Duration {
        HOUR
    }

    fn lessons(&self) -> u64 {
        self.parrot.0.load(Ordering::SeqCst).min(self.refusals) as u64
    }

    fn complete<'a>(
        &'a self,
        request: &'a ModelRequest,
        context: ModelContext<'a>,
        on_text: OnText<'a>,
    ) -> BoxFuture<'a, Result<Completion, ModelFailure>> {
        Box::pin(async move {
            if self.lessons() < self.refusals as u64 {
                self.parrot.0.fetch_add(1, Ordering::SeqCst);
                return Err(ModelFailure {
                    error: ToolError::permanent("unknown field"),
                    is_billed: false,
                });
            }
            tokio::time::sleep(self.thinks).await;
            self.parrot.complete(request, context, on_text).await
        })
    }
}

impl Rig {
    async fn learning(
        refusals: usize,
        thinks: Duration,
        change: impl FnOnce(&mut ModelSettings),
    ) -> Self {
        let (start, model) = (Instant::now(), Arc::new(Parrot::default()));
        let clock = Clock::new(move || START.after(start.elapsed()));
        let learner = Arc::new(Learner {
            refusals,
            thinks,
            parrot: model.clone(),
        });
        let runtime = Self::runtime(Arc::new(MemoryStore::new()), clock, learner, change).await;
        Self { runtime, model }
    }

    fn requests(&self) -> usize {
        self.model.0.load(Ordering::SeqCst)
    }
}

#[tokio::test(start_paused = true)]
async fn a_refusal_counts_for_the_rate_of_requests_and_not_of_tokens() {
    let rig = Rig::learning(2, Duration::ZERO, |model| {
        model.requests_per_minute = Some(2)
    })
    .await;
    assert_eq!((rig.ends(1).await, rig.requests()), (vec![61], 3));
    let rig = Rig::learning(2, Duration::ZERO, |model| {
        model.tokens_per_minute = Some(10)
    })
    .await;
    assert_eq!(rig.ends(1).await, [1]);
}

#[tokio::test(start_paused = true)]
async fn resends_are_bounded_and_leave_the_breaker_closed() {
    let rig = Rig::learning(1_000, Duration::ZERO, |_| {}).await;
    for _ in 0..3 {
        let failure = rig.call(asking("", false), &[]).await.result.unwrap_err();
        assert_eq!(
            (failure.error.kind, failure.is_billed),
            (ErrorKind::Permanent, false)
        );
    }
    assert_eq!(rig.requests(), 3 * (1 + crane_core::limits::MODEL_RESENDS));
    assert!(rig.runtime.breakers_open().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_refusal_that_teaches_nothing_ends_the_call() {
    let rig = Rig::learning(1, Duration::ZERO, |_| {}).await;
    rig.call(asking("permanent", false), &[])
        .await
        .result
        .unwrap_err();
    assert_eq!(rig.requests(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_request_may_take_as_long_as_the_timeout_of_its_model() {
    let rig = Rig::learning(0, HOUR - 2 * SECOND, |_| {}).await;
    assert_eq!(rig.ends(1).await, [3_599]);
    let gate = rig
        .runtime
        .services()
        .tools
        .model("m")
        .unwrap()
        .gate
        .clone();
    let breaker = &gate.spec().breaker;
    assert_eq!([breaker.slow_call, breaker.permit_deadline], [HOUR; 2]);
    let rig = Rig::learning(0, 2 * HOUR, |_| {}).await;
    let called = rig.call(asking("", false), &[]).await;
    assert_eq!(
        (called.result.unwrap_err().error.kind, called.took.as_secs()),
        (ErrorKind::Timeout, 3_600)
    );
}
