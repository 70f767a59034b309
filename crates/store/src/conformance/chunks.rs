//! Conformance tests for similar *payloads*, the large values that are stored apart from events. A store may
//! deduplicate them by sharing *chunks*. However it keeps them, each must be read and removed like any other payload.
//! The samples imitate the history of a chat, which grows with each turn.

use crane_core::payload::Payload;
use crane_core::{Json, RunStatus};
use futures_util::future::{join, join_all};

use super::sample::{Random, SampleRun};
use super::{Open, Retire, Session};

/// A list of messages of about 1 KB each. A message depends only on its number, and contains multi-byte characters.
pub fn sample_chat(messages: impl IntoIterator<Item = u64>) -> Payload {
    let message = |number| {
        let mut random = Random(number);
        let words = (0..52).map(|_| format!("{:016x}€", random.next()));
        format!("\"{}\"", String::from_iter(words))
    };
    let messages = Vec::from_iter(messages.into_iter().map(message));
    Payload::of(Json::from_trusted(format!("[{}]", messages.join(","))))
}

impl Session {
    /// Starts a session on a store in which the sharing of chunks is already enabled.
    async fn sharing(open: &Open) -> Self {
        let session = Self::start(open).await;
        session.store.begin_chunks().await.expect("chunks begin");
        session
    }

    /// Writes an unfinished run with this payload.
    async fn turn(&self, number: u64, payload: &Payload) -> SampleRun {
        let mut run = SampleRun::plain(number);
        self.tell(run.start().step_with(payload)).await;
        run
    }
}

/// Values that change at their end, at their start and in their middle are read whole and in ranges.
pub async fn similar_payloads_are_read_as_they_were_appended(open: &Open) {
    let mut session = Session::sharing(open).await;
    let chats = [
        sample_chat(5..40),
        sample_chat(5..42),
        sample_chat(2..42),
        sample_chat((2..20).chain(90..93).chain(20..43)),
        sample_chat((9..43).chain(9..43)),
    ];
    for (number, chat) in (0..).zip(&chats) {
        session.turn(number, chat).await;
    }
    let twin = sample_chat(5..44);
    join_all((10..14).map(|number| session.turn(number, &twin))).await;
    for _ in 0..2 {
        for chat in chats.iter().chain([&twin]) {
            assert!(session.has(chat).await, "{chat:?} is missing");
            let text = chat.value.as_str().as_bytes();
            for from in (0..text.len() + 7_001).step_by(7_001) {
                let read = session.range(chat, from..from + 9_000).await;
                let wanted = text.get(from..text.len().min(from + 9_000));
                assert!(
                    read.as_deref() == Some(wanted.unwrap_or_default()),
                    "{from} of {chat:?}"
                );
            }
        }
        session = session.restart(open).await;
    }
}

/// Erasing the runs that first stored the shared bytes does not damage a later run's payload.
pub async fn a_payload_outlives_similar_ones_that_are_erased(open: &Open) {
    let mut session = Session::sharing(open).await;
    let chats = [20, 22, 24, 26].map(|length| sample_chat(0..length));
    let mut runs = Vec::new();
    for (number, chat) in (0..).zip(&chats) {
        let mut run = session.turn(number, chat).await;
        session.tell(run.end(RunStatus::Completed)).await;
        runs.push(run.run);
    }
    for gone in [2, 3] {
        session
            .store
            .erase(runs[..gone].to_vec())
            .await
            .expect("the runs are erased");
        session = session.restart(open).await;
        for (number, chat) in chats.iter().enumerate() {
            assert_eq!(session.has(chat).await, number >= gone, "turn {number}");
        }
    }
}

/// A payload stays intact if it is written while the last payload that shares its bytes is being removed.
pub async fn a_payload_stays_when_a_similar_one_is_being_removed(open: &Open, retire: &Retire) {
    let session = Session::sharing(open).await;
    for number in 0..10 {
        // Every second payload equals the one before.
        let chat = sample_chat(0..20 + number / 2);
        let write = async {
            // Delay the append a little more each time, so that it meets each stage of the removal. A probe is a test
            // write that stores nothing.
            for _ in 0..number {
                session.store.probe().await.expect("a probe");
            }
            session.turn(number, &chat).await
        };
        let ((), mut run) = join(retire(session.store.clone()), write).await;
        assert!(session.has(&chat).await, "run {number} has lost it");
        session.tell(run.end(RunStatus::Completed)).await;
    }
}
