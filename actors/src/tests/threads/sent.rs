//! The messages of pages: their ids, their number, their files, and the marks that revoke their passes.

use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use crane_core::approvers::Sender;
use crane_core::concurrency::thread::{Sent, Thread};
use crane_core::run::{Signal, SignalKind, SignalTo};
use crane_core::{Json, RunId, RunStatus, StepIndex, limits};
use serde_json::{Value, json};

use super::removing::{DAY, erase, file};
use super::rig::{Function, Rig, thread};
use crate::jobs::erasure::Subject;
use crate::mail::submit::{Request, SubmitError, Terms};
use crate::runtime::{SentTurn, ThreadRefusal};
use crate::tests::world::World;
use crate::triggers::threads::upkeep;

impl Rig {
    /// The request of a page, with a pass that no other request has.
    pub(super) fn of_page(&self, id: &str, text: Value, replaces: Option<RunId>) -> Request {
        let pass = self.runtime.random_id().to_string();
        let terms = Terms {
            message: Some((thread().line(), Sent::new(id, &pass, u128::MAX, replaces))),
            ..Terms::default()
        };
        Request {
            id: Some(thread().run_of_message(id, replaces)),
            key: Some(id.to_owned()),
            terms: Some(Box::new(terms)),
            ..self.message(text)
        }
    }

    /// Sends a message whose text is its id.
    pub(super) async fn post(&self, id: &str) -> Result<RunId, SubmitError> {
        self.submit(self.of_page(id, json!(id), None)).await
    }

    pub(super) async fn sent(&self, id: &str) -> Option<SentTurn> {
        self.runtime.sent_turn(&thread(), id).await.unwrap()
    }

    /// Lets a function ask a question, which the message with this id answers.
    pub(super) async fn answer(&self, function: &mut Function<'_>, id: &str) {
        function
            .begin(json!({ "id": id, "wait": { "ask": "Which?" } }))
            .await;
        let run = self.runtime.load(function.run()).await.unwrap().unwrap();
        let step = StepIndex::from_position(run.steps.len() - 1);
        let signal = Signal {
            to: SignalTo::Step(run.address(step).unwrap()),
            data: Json::from_value(&json!(id)),
            by: None,
            key: None,
            kind: SignalKind::Data,
            sender: Sender {
                message: Some(Sent::new(id, "p", 0, None)),
                ..Sender::default()
            },
        };
        self.runtime.signal(run.id, signal).await.unwrap();
        assert_eq!(function.output().await, json!(id));
    }

    async fn ids(&self) -> usize {
        let prefix = format!("of/{}/sent/", thread().line());
        self.keys(&prefix).await.len()
    }
}

fn is_known(submitted: &Result<RunId, SubmitError>) -> bool {
    matches!(
        submitted,
        Err(SubmitError::Thread(ThreadRefusal::KnownMessage))
    )
}

#[tokio::test]
async fn a_message_is_found_in_every_stage_and_makes_no_second_run_after_retention() {
    let rig = Rig::start().await;
    let (first, second) = (rig.post("a").await.unwrap(), rig.post("b").await.unwrap());
    let found = async |id| rig.sent(id).await.map(|turn| (turn.number, turn.run));
    for _ in 0..3 {
        assert_eq!(found("a").await, Some((1, first)));
        assert_eq!(found("b").await, Some((2, second)));
        assert_eq!(rig.post("b").await.unwrap(), second);
        if rig.view().await.running.is_some() {
            rig.next().await.append().await;
        }
    }
    let changed = rig.submit(rig.of_page("b", json!("other"), None)).await;
    assert!(matches!(changed, Err(SubmitError::KeyReused(_))));
    rig.settled().await;
    rig.node.store.retire_ended();
    assert!(is_known(&rig.post("a").await));
    let kept = rig.sent("a").await.unwrap();
    assert_eq!(
        (kept.status, json!(kept.result)),
        (RunStatus::Completed, json!(1))
    );
    assert_eq!(
        (kept.message_id.as_deref(), found("c").await),
        (Some("a"), None)
    );

    // The control: an idempotency key alone does not outlive its run.
    let plain = Request {
        terms: None,
        ..rig.of_page("a", json!("a"), None)
    };
    rig.submit(plain).await.unwrap();
    rig.next().await.append().await;
    assert_eq!(rig.state().await, json!(["a", "b", "a"]));
}

#[tokio::test]
async fn requests_that_race_with_one_message_make_one_turn_of_two_writes() {
    let rig = Rig::start().await;
    let (one, other) = tokio::join!(rig.post("a"), rig.post("a"));
    assert_eq!(one.unwrap(), other.unwrap());
    rig.next().await.append().await;
    rig.settled().await;
    let writes = rig.faults.writes.load(SeqCst);
    rig.post("b").await.unwrap();
    rig.next().await.append().await;
    rig.settled().await;
    assert_eq!(rig.faults.writes.load(SeqCst), writes + 2);
    assert_eq!(rig.state().await, json!(["a", "b"]));
}

#[tokio::test]
async fn answers_and_taken_messages_are_known_as_long_as_their_turns_are_kept() {
    let rig = Rig::with(json!({ "keep": "10m" }), World::new()).await;
    let (turn, taken) = (rig.post("a").await.unwrap(), rig.post("b").await.unwrap());
    let mut function = rig.next().await;
    function.call(super::inbox()).await;
    rig.answer(&mut function, "c").await;
    assert!(is_known(&rig.post("c").await));
    function.append().await;
    let last = rig.post("d").await.unwrap();
    rig.next().await.append().await;
    rig.settled().await;
    rig.node.store.retire_ended();
    for (id, run) in [("a", turn), ("b", taken), ("c", turn), ("d", last)] {
        assert_eq!(rig.sent(id).await.unwrap().run, run);
        assert!(is_known(&rig.post(id).await));
    }
    assert_eq!(rig.ids().await, 4);
    erase(&rig, Subject::Turn(thread().line(), turn)).await;
    assert_eq!(rig.ids().await, 1);

    // After it has expired, the same id is a new message, whose row the janitor leaves alone.
    rig.node.world.pass(DAY);
    assert!(rig.sent("d").await.is_none());
    rig.post("d").await.unwrap();
    rig.next().await.append().await;
    rig.settled().await;
    rig.node.store.retire_ended();
    upkeep::remove_expired(&rig.services()).await.unwrap();
    assert_eq!(rig.sent("d").await.unwrap().number, 4);
    rig.node.world.pass(DAY);
    upkeep::remove_expired(&rig.services()).await.unwrap();
    assert_eq!(rig.keys("").await, [""; 0]);
}

#[tokio::test]
async fn a_page_cannot_add_to_twenty_waiting_messages() {
    let rig = Rig::start().await;
    let mut runs = Vec::new();
    for number in 0..=limits::WAITING_MESSAGES {
        runs.push(rig.post(&number.to_string()).await.unwrap());
    }
    let refused = rig.post("more").await;
    assert!(matches!(
        refused,
        Err(SubmitError::Thread(ThreadRefusal::TooManyMessages))
    ));
    assert!(rig.sent("more").await.is_none());
    assert_eq!(rig.post("7").await.unwrap(), runs[7]);
    rig.runtime.cancel(runs[7]).await.unwrap();
    rig.post("more").await.unwrap();
    rig.send("of the application").await;
    assert_eq!(rig.view().await.waiting.len(), limits::WAITING_MESSAGES + 1);
}

#[tokio::test]
async fn a_message_for_another_thread_or_with_a_bad_id_creates_nothing() {
    let rig = Rig::with(json!({ "name": "renamed" }), World::new()).await;
    let refused = rig.post("a").await;
    assert!(matches!(
        refused,
        Err(SubmitError::Thread(ThreadRefusal::OtherThread))
    ));
    assert_eq!(rig.keys("").await, [""; 0]);
    let rig = Rig::start().await;
    let id = "x".repeat(limits::MESSAGE_ID_BYTES + 1);
    let request = Request {
        key: None,
        ..rig.of_page(&id, json!("a"), None)
    };
    assert!(matches!(
        rig.submit(request).await,
        Err(SubmitError::Invalid(_))
    ));
    assert_eq!(rig.keys("").await, [""; 0]);
}

#[tokio::test]
async fn a_thread_has_the_files_of_its_open_and_kept_turns_and_no_others() {
    let rig = Rig::with(json!({ "keep": "10m" }), World::new()).await;
    let has = async |thread: Thread, number: usize| {
        let id = format!("{number:032x}").parse().unwrap();
        rig.runtime.thread_has_file(&thread, id).await.unwrap()
    };
    // The last one is only a text that looks like a file.
    for text in [file(1), file(2), json!(file(3).to_string())] {
        rig.send(text).await;
    }
    for _ in 0..3 {
        assert!(has(thread(), 1).await && has(thread(), 2).await);
        assert!(!has(thread(), 3).await);
        assert!(!has(Thread::named("chat", "other", None), 1).await);
        rig.next().await.append().await;
    }
    rig.settled().await;
    rig.node.store.retire_ended();
    assert!(has(thread(), 1).await && !has(thread(), 3).await);
    rig.node.world.pass(DAY);
    assert!(!has(thread(), 1).await);
}

#[tokio::test]
async fn erasing_revokes_the_passes_before_it_and_leaves_no_mark_behind_them() {
    let mut world = World::new();
    world.tenant_label = Some("customer".into());
    let rig = Rig::with(json!({}), world).await;
    let (runtime, tenant) = (&rig.runtime, Subject::Tenant("acme".to_owned()));
    erase(&rig, tenant.clone()).await;
    assert_eq!(
        rig.faults.writes.load(SeqCst),
        0,
        "older releases are locked out"
    );

    let named = |key, tenant| Thread::named("chat", key, Some(tenant));
    let threads = [named("a", "acme"), named("b", "acme"), named("a", "other")];
    let own = Subject::Thread(threads[0].line());
    let cases = [(&own, 1), (&tenant, 2), (&own, 1)];
    for (subject, revoked) in cases {
        let mut passes = Vec::new();
        for thread in &threads {
            passes.push(runtime.marks_for_pass(thread).await.unwrap());
        }
        erase(&rig, subject.clone()).await;
        for (index, thread) in threads.iter().enumerate() {
            let now = runtime.erase_marks(thread).await.unwrap();
            assert_eq!(now.revokes(&passes[index]), index < revoked, "{subject:?}");
        }
    }
    let pass = runtime.marks_for_pass(&threads[0]).await.unwrap();
    for (time, left) in [
        (DAY, 2),
        (limits::ERASE_MARK - DAY + Duration::from_secs(1), 0),
    ] {
        rig.node.world.pass(time);
        upkeep::remove_marks(&rig.services()).await.unwrap();
        assert_eq!(rig.keys("erased/").await.len(), left);
        assert!(
            !runtime
                .erase_marks(&threads[0])
                .await
                .unwrap()
                .revokes(&pass)
        );
    }
}
