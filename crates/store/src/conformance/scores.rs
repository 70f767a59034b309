//! Conformance tests for the scores of runs, which are named numeric ratings. Scores are kept both while their run is
//! unfinished (*live*) and after it has moved to the store's history of ended runs, and are removed with the run.
//! *Figures* are run statistics.

use crane_core::score::{Score, Scores};
use crane_core::{RunId, RunStatus, Timestamp, limits};
use futures_util::future::join_all;

use super::sample::SampleRun;
use super::{Open, Retire, Session};
use crate::figures::Query;
use crate::scores::{self, ScoreError};
use crate::{Filter, Page};

fn score(value: f64) -> Score {
    Score {
        value,
        comment: Some(format!("it's \0 \"{value}\"")),
        by: Some("ann".into()),
        at: Timestamp(1_700_000_000_000_001),
    }
}

impl Session {
    pub(super) async fn score(&self, run: RunId, name: &str, value: f64) -> Result<(), ScoreError> {
        let set = scores::set(&*self.store, run, name, score(value));
        set.await.map(drop)
    }

    async fn scores(&self, run: RunId) -> Scores {
        let mut found = self.store.scores(vec![run]).await.expect("scores are read");
        found.remove(&run).unwrap_or_default().scores
    }

    async fn ended_run(&self, number: u64) -> RunId {
        let mut sample = SampleRun::plain(number);
        self.tell(sample.start().end(RunStatus::Completed)).await;
        sample.run
    }

    /// How many runs there are, how many have the score `a`, and how many a list finds by it.
    async fn scored_runs(&self) -> (u64, u64, usize) {
        let total = self
            .store
            .figures(Query::default())
            .await
            .expect("figures")
            .total;
        let filter = Filter {
            scores: vec!["a>0".parse().expect("a condition")],
            ..Filter::default()
        };
        let listing = self.store.list(filter, Page::new(0, 9)).await;
        let scored = total.scores.get("a").map_or(0, |sum| sum.count);
        (total.runs, scored, listing.expect("a list").total)
    }
}

/// The latest score of each name counts, for a run in history and for a live one.
pub async fn scores_are_kept_and_replaced(open: &Open) {
    let mut session = Session::start(open).await;
    let (ended, mut live) = (session.ended_run(1).await, SampleRun::plain(2));
    session.tell(live.start()).await;
    session.store.checkpoint().await.expect("a checkpoint");
    for run in [ended, live.run] {
        session.score(run, "b", -0.1).await.expect("it is set");
        // More than ten changes, so that their numbers sort differently as text.
        for value in 1..=12 {
            session
                .score(run, "a", value.into())
                .await
                .expect("it is set");
        }
    }
    session.tell(live.end(RunStatus::Failed)).await;
    let expected = Scores::from([("a".into(), score(12.0)), ("b".into(), score(-0.1))]);
    for _ in 0..3 {
        assert_eq!(session.scores(ended).await, expected);
        assert_eq!(session.scores(live.run).await, expected);
        session = session.restart(open).await;
        session.store.checkpoint().await.expect("a checkpoint");
    }
    let unknown = session.score(SampleRun::plain(3).run, "a", 1.0).await;
    assert!(
        matches!(unknown, Err(ScoreError::NotFound(_))),
        "{unknown:?}"
    );
}

/// No score of a run overwrites one with another name.
pub async fn concurrent_scores_are_all_kept(open: &Open) {
    let session = Session::start(open).await;
    let run = session.ended_run(1).await;
    let names = ["a", "b", "c", "d", "e", "f"];
    let set = join_all(names.map(|name| session.score(run, name, 1.0))).await;
    assert!(set.iter().all(Result::is_ok), "{set:?}");
    assert_eq!(Vec::from_iter(session.scores(run).await.keys()), names);
}

/// The number of a run's score names is limited, and so is the number of changes to its scores. Setting the same score
/// again does not count as a change.
pub async fn scores_have_limits(open: &Open) {
    let session = Session::start(open).await;
    let run = session.ended_run(1).await;
    for change in 0..limits::SCORE_CHANGES {
        let name = format!("s{}", change as usize % limits::RUN_SCORES);
        session
            .score(run, &name, change.into())
            .await
            .expect("it is set");
    }
    let refused = session.score(run, "another", 1.0).await;
    assert!(matches!(refused, Err(ScoreError::TooMany)), "{refused:?}");
    let refused = session.score(run, "s0", -1.0).await;
    assert!(
        matches!(refused, Err(ScoreError::TooManyChanges)),
        "{refused:?}"
    );
    let kept = session.scores(run).await["s0"].value;
    session.score(run, "s0", kept).await.expect("a repeat");
}

/// Erasing a run removes its scores, even one that is being written at that moment.
pub async fn scores_are_erased_with_their_run(open: &Open) {
    let mut session = Session::start(open).await;
    let (gone, kept) = (session.ended_run(1).await, session.ended_run(2).await);
    for run in [gone, kept] {
        session.score(run, "a", 1.0).await.expect("it is set");
    }
    session.store.erase(vec![gone]).await.expect("it is erased");
    let late = session.store.put_score(gone, 1, "a", &score(2.0)).await;
    assert!(!late.expect("the store responds"));
    for _ in 0..2 {
        assert_eq!(session.scores(gone).await, Scores::new());
        assert_eq!(session.scored_runs().await, (1, 1, 1));
        session = session.restart(open).await;
    }
}

/// What retention removes no longer counts.
pub async fn scores_and_figures_go_with_retention(open: &Open, retire: &Retire) {
    let mut session = Session::start(open).await;
    let (ended, mut live) = (session.ended_run(1).await, SampleRun::plain(2));
    session.tell(live.start()).await;
    for run in [ended, live.run] {
        session.score(run, "a", 1.0).await.expect("it is set");
    }
    session.store.checkpoint().await.expect("a checkpoint");
    retire(session.store.clone()).await;
    for _ in 0..2 {
        assert_eq!(session.scores(ended).await, Scores::new());
        assert_eq!(session.scored_runs().await, (1, 1, 1));
        session = session.restart(open).await;
    }
}
