//! Conformance tests for lists and counts of runs. The store is compared with a naive model that sorts and filters all
//! runs each time.

use std::collections::BTreeSet;

use crane_core::event::{Labels, WaitKind};
use crane_core::run::OpenWaits;
use crane_core::run::view::Lineage;
use crane_core::{RunId, RunStatus, Timestamp};
use futures_util::TryStreamExt as _;

use super::sample::{Random, SampleRun};
use super::{Open, Session};
use crate::lineage::{child_labels, fork_label};
use crate::{Filter, Listing, Page, Position};

/// Random runs in random states, listed by random filters and pages.
pub async fn lists_agree_with_a_naive_model(open: &Open) {
    let session = Session::start(open).await;
    let mut random = Random(0x5eed_0001);
    let mut samples = Vec::new();
    for round in 0..4 {
        grow(&session, &mut random, &mut samples, round).await;
        compare(&session, &mut random, &samples).await;
    }
}

/// Lists of random runs agree with the model also when the store was opened again between the writes.
pub async fn lists_agree_with_a_naive_model_after_a_reopen(open: &Open) {
    let mut session = Session::start(open).await;
    let mut random = Random(0x5eed_0002);
    let mut samples = Vec::new();
    for round in 0..3 {
        grow(&session, &mut random, &mut samples, round).await;
        if round == 1 {
            let done = session.store.checkpoint().await;
            done.expect("the checkpoint succeeds");
        }
        session = session.restart(open).await;
        compare(&session, &mut random, &samples).await;
    }
}

/// Lists have child runs, or only those of one parent, or none.
pub async fn children_are_listed_by_their_parent(open: &Open) {
    let session = Session::start(open).await;
    let mut parent = SampleRun::new(1, Timestamp(1), Labels::new());
    let mut child = SampleRun::new(2, Timestamp(2), child_labels(parent.run).into());
    session.tell(&mut parent).await;
    session.tell(&mut child).await;
    let (parent, child) = (parent.run, child.run);
    for (since, id_prefix) in [(None, None), (Some(Timestamp(0)), None), (None, Some("0"))] {
        for (lineage, expected) in [
            (Lineage::Any, vec![child, parent]),
            (Lineage::TopLevel, vec![parent]),
            (Lineage::ChildrenOf(parent), vec![child]),
            (Lineage::ChildrenOf(child), vec![]),
        ] {
            let filter = Filter {
                lineage,
                since,
                id_prefix: id_prefix.map(str::to_owned),
                ..Filter::default()
            };
            let listing = session
                .store
                .list(filter, Page::new(0, 10))
                .await
                .expect("runs are listed");
            let runs: Vec<_> = listing.runs.iter().map(|(run, _)| *run).collect();
            assert_eq!(
                (listing.total, runs),
                (expected.len(), expected),
                "{lineage:?}"
            );
        }
    }
}

/// A run must carry all the labels that are asked for, with these values.
pub async fn several_labels_must_all_match(open: &Open) {
    let session = Session::start(open).await;
    let labels = |pairs: &[(&str, &str)]| {
        let owned = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
        pairs.iter().map(owned).collect::<Labels>()
    };
    let mut both = SampleRun::new(1, Timestamp(3), labels(&[("env", "prod"), ("team", "a")]));
    let mut one = SampleRun::new(2, Timestamp(2), labels(&[("env", "prod"), ("team", "b")]));
    let mut none = SampleRun::new(3, Timestamp(1), labels(&[]));
    for sample in [&mut both, &mut one, &mut none] {
        session.tell(sample).await;
    }
    let find = async |pairs: &[(&str, &str)]| {
        let filter = Filter {
            statuses: Vec::new(),
            labels: labels(pairs).into_iter().collect(),
            ..Filter::default()
        };
        let page = Page::new(0, 10);
        let listing = session.store.list(filter, page).await;
        let listing = listing.expect("runs are listed");
        assert_eq!(listing.total, listing.runs.len());
        let runs = listing.runs.into_iter().map(|(run, _)| run);
        runs.collect::<Vec<_>>()
    };
    assert_eq!(find(&[]).await, [both.run, one.run, none.run]);
    assert_eq!(find(&[("env", "prod")]).await, [both.run, one.run]);
    assert_eq!(find(&[("env", "prod"), ("team", "a")]).await, [both.run]);
    assert_eq!(find(&[("team", "b")]).await, [one.run]);
    assert_eq!(find(&[("env", "prod"), ("team", "c")]).await, []);
    assert_eq!(find(&[("prod", "env")]).await, []);
}

/// Each matching run of the given shards is listed once, whatever the size of the pages.
pub async fn the_runs_of_some_shards_are_listed_in_pages(open: &Open) {
    let session = Session::start(open).await;
    let mut shards = BTreeSet::new();
    for number in 0..24 {
        let mut sample = SampleRun::plain(number);
        let kind = if number < 18 {
            WaitKind::Ask
        } else {
            WaitKind::Signal
        };
        session.tell(sample.start().ask(kind)).await;
        shards.extend((number % 3 == 0).then(|| sample.run.shard()));
    }
    let filter = Filter {
        waits: vec![WaitKind::Ask],
        ..Filter::default()
    };
    let all = session.store.list(filter.clone(), Page::new(0, 24)).await;
    let mut expected = all.expect("runs are listed").runs;
    expected.retain(|(run, _)| shards.contains(&run.shard()));
    assert!((6..18).contains(&expected.len()));
    for limit in [1, 4, 6, 100] {
        let pages = session
            .store
            .list_of_shards(shards.clone(), filter.clone(), limit);
        let pages: Vec<_> = pages.try_collect().await.expect("runs are listed");
        assert!(pages.iter().all(|page| page.len() <= limit));
        assert_eq!(pages.concat(), expected, "pages of {limit}");
    }
}

/// Runs are found by what they wait for, and all their open waits are counted.
pub async fn runs_are_found_by_what_they_wait_for(open: &Open) {
    use WaitKind::{Approval, Ask, Signal};
    let session = Session::start(open).await;
    let [mut both, mut two, mut signal, mut timer, mut ended] =
        [5, 4, 3, 2, 1].map(SampleRun::plain);
    both.start().ask(Approval).ask(Ask);
    two.start().ask(Approval).ask(Approval);
    signal.start().ask(Signal);
    timer.start().wait();
    ended.start().ask(Ask).end(RunStatus::Completed);
    let check = async |session: &Session, samples: [&SampleRun; 5], found: [&[RunId]; 4]| {
        for (kinds, expected) in [
            &[Ask][..],
            &[Approval],
            &[Signal, Ask],
            &WaitKind::ANSWERABLE,
        ]
        .into_iter()
        .zip(found)
        {
            let filter = Filter {
                waits: kinds.to_vec(),
                ..Filter::default()
            };
            let listing = session.store.list(filter, Page::new(0, 10)).await;
            let listing = listing.expect("runs are listed");
            let runs: Vec<RunId> = listing.runs.iter().map(|(run, _)| *run).collect();
            assert_eq!(
                (listing.total, &*runs),
                (expected.len(), expected),
                "{kinds:?}"
            );
        }
        let counted = session.store.waits().await.expect("waits are counted");
        assert_eq!(counted, all_waits(samples));
        for sample in samples {
            session.expect(sample).await;
        }
    };
    for sample in [&mut both, &mut two, &mut signal, &mut timer, &mut ended] {
        session.tell(sample).await;
    }
    let found = [
        &[both.run][..],
        &[both.run, two.run],
        &[both.run, signal.run],
        &[both.run, two.run, signal.run],
    ];
    check(&session, [&both, &two, &signal, &timer, &ended], found).await;
    session.tell(both.wake()).await;
    session.tell(timer.ask(Ask)).await;
    let session = session.restart(open).await;
    let found = [
        &[timer.run][..],
        &[two.run],
        &[signal.run, timer.run],
        &[two.run, signal.run, timer.run],
    ];
    check(&session, [&both, &two, &signal, &timer, &ended], found).await;
}

/// `mark_certain` takes a run off the list of runs in doubt only if it has no events beyond those that the caller read.
pub async fn a_doubt_ends_only_for_the_events_that_were_read(open: &Open) {
    let session = Session::start(open).await;
    let in_doubt = async || {
        let filter = Filter {
            in_doubt: true,
            ..Filter::default()
        };
        let listing = session.store.list(filter, Page::new(0, 10)).await;
        let runs = listing.expect("runs are listed").runs;
        Vec::from_iter(runs.into_iter().map(|(run, _)| run))
    };
    let [mut read, mut changed, mut certain] = [3, 2, 1].map(SampleRun::plain);
    (read.is_certain, changed.is_certain) = (false, false);
    for sample in [&mut read, &mut changed, &mut certain] {
        session.tell(sample.start()).await;
    }
    assert_eq!(in_doubt().await, [read.run, changed.run]);

    let seen = vec![(read.run, read.seq()), (changed.run, changed.seq())];
    session.tell(changed.step("1")).await;
    let marked = session.store.mark_certain(seen).await;
    marked.expect("runs are marked");
    assert_eq!(in_doubt().await, [changed.run]);

    session.tell(read.step("1")).await;
    assert_eq!(in_doubt().await, [read.run, changed.run]);
}

/// The open waits of these runs together.
fn all_waits<'a>(samples: impl IntoIterator<Item = &'a SampleRun>) -> Vec<OpenWaits> {
    let samples = samples.into_iter();
    OpenWaits::sum(samples.flat_map(|sample| sample.summary().waits.into_vec()))
}

/// Adds random new runs, and makes random changes to existing ones.
async fn grow(session: &Session, random: &mut Random, samples: &mut Vec<SampleRun>, round: u64) {
    for number in 0..120 {
        // Use few distinct times, so that many runs share one, and create the runs out of order.
        let created_at = Timestamp(1_700_000_000_000_000 + random.below(40) as i64);
        let mut labels = Labels::new();
        for (key, values) in [("env", 2), ("team", 5), ("ticket", 200)] {
            if random.below(3) > 0 {
                labels.insert(key.to_owned(), random.below(values).to_string());
            }
        }
        if !samples.is_empty() && random.below(4) == 0 {
            labels.extend([fork_label(samples[random.below(samples.len().min(2))].run)]);
        }
        let mut sample = SampleRun::new(round * 1_000 + number, created_at, labels);
        session.tell(&mut sample).await;
        samples.push(sample);
    }
    for _ in 0..300 {
        let index = random.below(samples.len());
        let sample = &mut samples[index];
        match (sample.status(), random.below(3)) {
            (RunStatus::Pending, _) => sample.start(),
            (RunStatus::Running, 0) if random.below(2) == 0 => sample.wait(),
            (RunStatus::Running | RunStatus::Waiting, 0) => {
                sample.ask(WaitKind::ANSWERABLE[random.below(3)])
            }
            (RunStatus::Waiting, 1) => sample.wake(),
            (RunStatus::Running, 1) => sample.end(RunStatus::Completed),
            (RunStatus::Running | RunStatus::Waiting, _) => sample.end(RunStatus::Failed),
            (RunStatus::Failed | RunStatus::Cancelled, 0) => sample.reopen(),
            (RunStatus::Failed | RunStatus::Cancelled | RunStatus::Completed, _) => continue,
        };
        sample.is_certain = random.below(2) == 0;
        session.tell(sample).await;
    }
}

async fn compare(session: &Session, random: &mut Random, samples: &[SampleRun]) {
    for _ in 0..150 {
        let mut filter = Filter::default();
        if random.below(2) == 0 {
            let statuses = (0..1 + random.below(3)).map(|_| RunStatus::ALL[random.below(6)]);
            filter.statuses = statuses.collect();
        }
        for (key, values) in [("env", 2), ("team", 5), ("ticket", 200)] {
            if random.below(3) == 0 {
                let value = random.below(values + 1).to_string();
                filter.labels.push((key.to_owned(), value));
            }
        }
        if random.below(4) == 0 {
            let kinds = (0..1 + random.below(2)).map(|_| WaitKind::ANSWERABLE[random.below(3)]);
            filter.waits = kinds.collect();
        }
        let mut page = Page::new(random.below(samples.len() + 10), 1 + random.below(100));
        if random.below(4) == 0 {
            filter.in_doubt = true;
            page.offset %= 10;
        }
        if random.below(5) == 0 {
            // The ids of the samples differ from their 21st character on.
            let id = samples[random.below(samples.len())].run.to_string();
            filter.id_prefix = Some(id[..[4, 21, 21, 22, 36][random.below(5)]].to_owned());
            page.offset %= 3;
        }
        if random.below(8) == 0 {
            filter.forked_from = Some(samples[random.below(3)].run);
            page.offset %= 3;
        }
        let mut any = || place(&samples[random.below(samples.len())]);
        let (since, until, before) = (any(), any(), any());
        match random.below(4) {
            0 => filter.since = Some(since.0),
            1 => filter.until = Some(until.0),
            _ => {}
        }
        if random.below(3) == 0 {
            page.before = Some(before);
            page.offset %= 10;
        }
        let listing = session.store.list(filter.clone(), page).await;
        let listing = listing.expect("runs are listed");
        assert_eq!(
            listing,
            naive(samples, &filter, page),
            "{filter:?} {page:?}"
        );
        if !page.limit.is_multiple_of(3) {
            continue;
        }
        filter.skips_total = true;
        let quick = session.store.list(filter.clone(), page).await;
        let quick = quick.expect("runs are listed");
        assert_eq!(quick.runs, listing.runs, "{filter:?} {page:?}");
        let end = page.offset + page.limit;
        assert!(quick.total <= listing.total, "{filter:?} {page:?}");
        assert!(page.before.is_some() || (quick.total > end) == (listing.total > end));
    }
    let waits = session.store.waits().await.expect("waits are counted");
    assert_eq!(waits, all_waits(samples));
    let counts = session.store.counts().await.expect("runs are counted");
    for status in RunStatus::ALL {
        let wanted = samples.iter().filter(|s| s.status() == status).count();
        let counted = counts.get(&status).copied().unwrap_or(0);
        assert_eq!(counted, wanted, "{}", status.as_str());
    }
}

fn place(sample: &SampleRun) -> Position {
    (sample.summary().created_at, sample.run)
}

/// Whether it has an open wait of one of these kinds.
fn asks(sample: &SampleRun, kinds: &[WaitKind]) -> bool {
    let waits = sample.summary().waits;
    waits.iter().any(|waits| kinds.contains(&waits.kind))
}

fn naive(samples: &[SampleRun], filter: &Filter, page: Page) -> Listing {
    let has =
        |sample: &SampleRun, (key, value): &(String, String)| sample.labels.get(key) == Some(value);
    let mut hits: Vec<&SampleRun> = samples
        .iter()
        .filter(|sample| filter.statuses.is_empty() || filter.statuses.contains(&sample.status()))
        .filter(|sample| filter.labels.iter().all(|label| has(sample, label)))
        .filter(|sample| filter.waits.is_empty() || asks(sample, &filter.waits))
        .filter(|sample| !filter.in_doubt || !sample.is_certain)
        .filter(|sample| {
            filter
                .forked_from
                .is_none_or(|source| has(sample, &fork_label(source)))
        })
        .filter(|sample| {
            sample
                .run
                .to_string()
                .starts_with(filter.id_prefix.as_deref().unwrap_or(""))
        })
        .filter(|sample| filter.since.is_none_or(|since| place(sample).0 >= since))
        .filter(|sample| filter.until.is_none_or(|until| place(sample).0 < until))
        .collect();
    hits.sort_by_key(|sample| std::cmp::Reverse(place(sample)));
    Listing {
        total: hits.len(),
        runs: hits
            .into_iter()
            .filter(|sample| page.before.is_none_or(|before| place(sample) < before))
            .skip(page.offset)
            .take(page.limit)
            .map(|sample| (sample.run, sample.summary()))
            .collect(),
    }
}
