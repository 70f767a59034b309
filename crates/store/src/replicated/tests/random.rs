//! Random writes under retention, while members crash at random points, fall behind and lose their disks. All copies
//! must stay equal, and keep what was acknowledged. `CRANE_REPLICA_ROUNDS` and `CRANE_SEED` change the run.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use crane_core::payload::Payload;
use crane_core::{Json, RunId, Seq};
use futures_util::FutureExt as _;
use futures_util::future::join_all;

use super::kit::{Site, THREE, eventually, open, take_over};
use crate::embedded::tests::kit::{ModelRun, row_write, tight};
use crate::embedded::verify;
use crate::faults::{Faults, Order};
use crate::replicated::ReplicatedStore;
use crate::{
    Error, Fence, Filter, Page, RowQuery, RowWrite, RunImage, RunStore as _, Table, Write, commit,
};

const RUNS: u64 = 24;
const WRITES: u64 = 60;

struct World {
    site: Site,
    stores: [Option<ReplicatedStore>; 3],
    /// The fault points that each node passes before it crashes; negative for never.
    fuses: [Arc<AtomicI64>; 3],
    /// The negative control: sled and history get ahead of the journal.
    skips_flushes: bool,
    random: u64,
    runs: Vec<ModelRun>,
    fences: Vec<Fence>,
    counter: u64,
    /// Runs that retention has removed, and whose ids were used again.
    reused: usize,
}

/// Everything that a member has.
#[derive(Debug, PartialEq)]
struct Contents {
    runs: BTreeMap<RunId, Option<RunImage>>,
    rows: Vec<Option<Json>>,
}

impl World {
    fn below(&mut self, bound: u64) -> u64 {
        self.random = self
            .random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.random >> 33) % bound
    }

    fn store(&self, node: usize) -> &ReplicatedStore {
        self.stores[node].as_ref().unwrap()
    }

    /// Starts the nodes that do not run.
    async fn start(&mut self) -> Result<(), String> {
        let stopped: Vec<usize> = (0..3).filter(|node| self.stores[*node].is_none()).collect();
        let opening = stopped.iter().map(|node| {
            let (fuse, skips) = (Arc::new(AtomicI64::new(-1)), self.skips_flushes);
            self.fuses[*node] = Arc::clone(&fuse);
            let mut options = self.site.options(THREE[*node], &THREE);
            options.local.faults = Faults::new(move |point| match point {
                _ if fuse.fetch_sub(1, Ordering::SeqCst) == 0 => Order::Crash,
                "replica.flush" if skips => Order::Skip,
                _ => Order::Continue,
            });
            open(options)
        });
        let opened = futures_util::future::try_join_all(opening)
            .await
            .map_err(|error| error.to_string())?;
        for (node, store) in stopped.into_iter().zip(opened) {
            self.stores[node] = Some(store);
        }
        Ok(())
    }

    /// Stops a node at once.
    fn kill(&mut self, node: usize) {
        self.stores[node] = None;
    }

    /// Writes until the outcome is known.
    async fn commit(&mut self, writer: usize, mut write: Write) -> Result<(), Error> {
        loop {
            if let Write::Append(append) = &mut write {
                append.fence = self.fences[usize::from(append.run.shard().0)];
            }
            match commit(self.store(writer), write.clone()).await {
                Err(Error::LeaseLost { .. } | Error::Unavailable(_) | Error::Fenced { .. }) => {
                    self.fences = take_over(self.store(writer)).await
                }
                outcome => return outcome,
            }
        }
    }

    async fn write_run(&mut self, writer: usize) -> Result<(), String> {
        let number = self.below(RUNS);
        let payload = match self.below(200) {
            0 => Some(3 << 20),
            1..30 => Some(100 + self.below(4)),
            _ => None,
        };
        let payload = payload.map(|bytes| {
            Payload::of(Json::from_trusted(format!(
                "\"{}\"",
                "p".repeat(bytes as usize)
            )))
        });
        let (bytes, ends) = (self.below(900) as usize, self.below(3) == 0);
        let mut run = self.runs[number as usize].clone();
        let may_be_gone = ends || run.summary.status.is_ended();
        let mut append = run.next_with(self.fences[0].epoch, bytes, payload.as_ref(), ends);
        append.summary.completed_at = ends.then(&*self.site.clock.as_clock());
        match self.commit(writer, Write::Append(append)).await {
            Ok(()) => self.runs[number as usize] = run,
            Err(Error::Conflict { stored: Seq(0), .. }) if may_be_gone => {
                self.runs[number as usize] = ModelRun::new(number);
                self.reused += 1;
            }
            Err(error) => return Err(error.to_string()),
        }
        Ok(())
    }

    async fn write_rows(&mut self, writer: usize) -> Result<(), String> {
        let value = |count: u64| {
            BTreeMap::from([(
                "n".to_owned(),
                (count > 0).then(|| Json::from_trusted(count.to_string())),
            )])
        };
        let counting = RowWrite {
            expected: value(self.counter),
            ..RowWrite::new(Table::shared("counter"), value(self.counter + 1))
        };
        self.counter += 1;
        let number = self.below(RUNS);
        let run = Some(&self.runs[number as usize])
            .filter(|run| run.summary.seq > Seq(0) && !run.summary.status.is_ended());
        for write in [counting]
            .into_iter()
            .chain(run.map(|run| row_write(number, Some(run.run))))
        {
            self.commit(writer, Write::Rows(write))
                .await
                .map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    async fn round(&mut self) -> Result<(), String> {
        let writer = self.below(3) as usize;
        let victim = (writer + 1 + self.below(2) as usize) % 3;
        self.fences = take_over(self.store(writer)).await;
        let (fault, fuse) = (self.below(8), self.below(400) as i64);
        match fault {
            0 => self.site.switch.isolate(THREE[victim], true),
            1 | 2 => {}
            _ => self.fuses[victim].store(fuse, Ordering::SeqCst),
        }

        for number in 0..WRITES {
            if self.below(12) == 0 {
                // It continues beside the next writes.
                let node = self.below(3) as usize;
                self.store(node).checkpoint().now_or_never();
            }
            self.write_run(writer).await?;
            if number % 4 == 0 {
                self.write_rows(writer).await?;
            }
        }
        self.site.switch.isolate(THREE[victim], false);
        match fault {
            0 => {}
            1 => (0..3).for_each(|node| self.kill(node)),
            _ => self.kill(victim),
        }
        if fault == 2 {
            self.site.wipe(THREE[victim]);
        }

        self.start().await?;

        self.check().await
    }

    async fn contents(&self, node: usize) -> Result<Contents, Error> {
        let store = self.store(node);
        store.probe().await?;
        let mut runs = BTreeMap::new();
        for (run, _) in store
            .list(Filter::default(), Page::new(0, 1_000))
            .await?
            .runs
        {
            runs.insert(run, store.load(run).await?);
        }
        let mut rows = vec![store.row(&Table::shared("counter"), "n").await?];
        rows.extend(
            store
                .rows(RowQuery::shared("todo"))
                .await?
                .into_iter()
                .map(|row| Some(row.value)),
        );
        for number in 0..RUNS {
            rows.push(
                store
                    .receipt(&Table::shared("todo"), &format!("key-{number}"))
                    .await?,
            );
        }
        Ok(Contents { runs, rows })
    }

    async fn check(&self) -> Result<(), String> {
        // Retention may move between two readings, so the first member is read again.
        let [a, b, c] = eventually("a quiet moment", async || {
            let all = [
                self.contents(0).await.ok()?,
                self.contents(1).await.ok()?,
                self.contents(2).await.ok()?,
            ];
            (all[0] == self.contents(0).await.ok()?).then_some(all)
        })
        .await;
        if a != b || a != c {
            return Err(format!("the members differ:\n{a:?}\n{b:?}\n{c:?}"));
        }
        if a.rows[0].as_ref().map(Json::to_string) != Some(self.counter.to_string()) {
            return Err(format!(
                "the counter is {:?}, not {}",
                a.rows[0], self.counter
            ));
        }
        for run in &self.runs {
            match a.runs.get(&run.run).and_then(Option::as_ref) {
                Some(image) if image.events == run.events => {}
                None if run.summary.seq == Seq(0) || run.summary.status.is_ended() => {}
                found => {
                    return Err(format!(
                        "run {} is {found:?}, not {:?}",
                        run.run, run.summary
                    ));
                }
            }
        }
        Ok(())
    }
}

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |number| number.parse().unwrap())
}

async fn try_rounds(rounds: u64, skips_flushes: bool) -> Result<World, String> {
    let mut world = World {
        site: Site::new(|options| {
            tight(&mut options.local);
            options.local.retention.bytes = 8 << 10;
            options.log_bytes = 64 << 10;
        }),
        stores: Default::default(),
        fuses: Default::default(),
        skips_flushes,
        random: setting("CRANE_SEED", 1),
        runs: (0..RUNS).map(ModelRun::new).collect(),
        fences: Vec::new(),
        counter: 0,
        reused: 0,
    };
    world.start().await?;
    for round in 0..rounds {
        world
            .round()
            .await
            .map_err(|problem| format!("round {round}: {problem}"))?;
    }
    Ok(world)
}

#[tokio::test]
#[ignore = "slow"]
async fn all_copies_stay_equal_and_keep_what_was_acknowledged() {
    let world = try_rounds(setting("CRANE_REPLICA_ROUNDS", 12), false)
        .await
        .unwrap();
    assert!(world.reused > 0, "retention has removed no run");
    join_all((0..3).map(|node| world.store(node).close())).await;
    for node in THREE {
        assert_eq!(verify(&world.site.dir(node)).unwrap().findings, []);
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn finds_a_fault_when_checkpoints_get_ahead_of_the_journal() {
    let problem = try_rounds(100, true).await.err().unwrap();
    let is_expected = ["is damaged", "the members differ", "the counter is"]
        .iter()
        .any(|words| problem.contains(words));
    assert!(is_expected, "{problem}");
}
