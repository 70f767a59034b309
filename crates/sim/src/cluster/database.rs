//! The simulated database that all nodes share, and their connections to it, which can delay, fail or lose the answer
//! to a statement. A fault can set a *trap* in order to strike at one particular statement.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use crane_core::ids::SHARD_COUNT;
use crane_core::run::Extent;
use crane_core::{Epoch, RunId, ShardId, Timestamp};
use crane_store::leases::StoreClock;
use crane_store::memory::shared::{Backup, Connection, Database, Reply, SharedStore, Statement};
use crane_store::{Append, Fence, RunStore, Write};
use futures_util::future::{self, BoxFuture};
use futures_util::{FutureExt, StreamExt};

use crate::checks::{Situation, journal};
use crate::world::conditions::Condition;
use crate::world::network::travel;
use crate::world::scheduler::{Process, true_time};
use crate::world::{
    DATABASE, Global, Machine, Millis, below, note, now, one_in, setup, sleep, timeout,
};

pub(crate) static STORE: LazyLock<Arc<Database>> = LazyLock::new(|| {
    let clock = Arc::new(|| Timestamp(0).after(true_time()));
    Arc::new(Database::new(Duration::from_millis(setup().lease), clock))
});
static TRAPS: Global<Vec<Trap>> = Global::new();

/// A hook that sees each statement as it leaves a node. It fires once, by returning the statement's fate, and is then
/// removed.
type Trap = Box<dyn FnMut(Machine, Statement<'_>) -> Option<Fate> + Send>;

/// The delays of a statement, and whether it is answered.
#[derive(Clone, Copy)]
pub(crate) struct Fate {
    /// The delay before the statement reaches the database.
    pub(crate) before: Millis,
    /// The delay of its answer.
    pub(crate) after: Millis,
    pub(crate) reply: Reply,
}

impl Fate {
    pub(crate) const PROMPT: Self = Self {
        before: 0,
        after: 0,
        reply: Reply::Answered,
    };

    fn draw(node: Machine, statement: Statement<'_>) -> Self {
        let longest = if Condition::SlowStore.holds() {
            setup().lease / 15
        } else {
            setup().store_delay
        };
        let reply = match statement {
            Statement::Read if Condition::FailedReads(node).holds() && one_in(3) => Reply::Failed,
            _ if Condition::LostAnswers.holds() && one_in(8) => Reply::Lost,
            _ => Reply::Answered,
        };
        Self {
            before: below(longest),
            after: below(longest),
            reply,
        }
    }
}

pub(crate) fn set_trap(trap: impl FnMut(Machine, Statement<'_>) -> Option<Fate> + Send + 'static) {
    TRAPS.with(|traps| traps.push(Box::new(trap)));
}

pub(crate) fn writes(statement: Statement<'_>) -> &[Write] {
    match statement {
        Statement::Write(writes) => writes,
        _ => &[],
    }
}

pub(crate) fn appends(statement: Statement<'_>) -> impl Iterator<Item = &Append> {
    writes(statement).iter().filter_map(|write| match write {
        Write::Append(append) => Some(append),
        Write::Rows(_) => None,
    })
}

fn spring_trap(node: Machine, statement: Statement<'_>) -> Option<Fate> {
    TRAPS.with(|traps| {
        traps.retain(|_| now() < setup().end);
        let (at, fate) = traps
            .iter_mut()
            .enumerate()
            .find_map(|(at, trap)| Some((at, trap(node, statement)?)))?;
        drop(traps.remove(at));
        Some(fate)
    })
}

/// Opens the store for the current process.
pub(super) fn connect(name: &str, clock: Arc<StoreClock>) -> Arc<SharedStore> {
    let store = Arc::new(SharedStore::new(
        STORE.clone(),
        Arc::new(Wire(Process::current())),
        name,
        clock,
    ));
    Process::current().spawn(store.clone().work());
    store
}

#[derive(Debug)]
struct Wire(Arc<Process>);

impl Connection for Wire {
    fn exchange(
        &self,
        statement: Statement<'_>,
        work: BoxFuture<'static, ()>,
    ) -> BoxFuture<'static, Reply> {
        if self.0.is_dead() {
            return future::pending().boxed();
        }
        let node = self.0.machine;
        let fate = spring_trap(node, statement).unwrap_or_else(|| Fate::draw(node, statement));
        for write in writes(statement) {
            Situation::WriteResent.count_if(fate.reply == Reply::Lost);
            if let Write::Rows(write) = write {
                note!(
                    "writes to {} ({:?}): {:?}",
                    write.table.name,
                    fate.reply,
                    write.rows
                );
            }
        }
        let trip = async move {
            delay(fate.before).await;
            travel(node, DATABASE).await;
            STORE
                .contents()
                .set_disk_reserve(Condition::FullDisk.holds().then_some((0, 1)));
            work.await;
            delay(fate.after).await;
            travel(DATABASE, node).await;
            fate.reply
        };
        // Once sent, a statement is executed even if its node dies.
        let trip = Process::outside().tasks.spawn(timeout(setup().lease, trip));
        trip.map(|reply| reply.ok().flatten().unwrap_or(Reply::Lost))
            .boxed()
    }

    fn appended(&self, append: &Append) {
        journal::appended(append, &self.0, STORE.epoch(append.fence.shard));
    }
}

/// A connection without delays or faults, for an operator's command on the database's own machine.
#[derive(Debug)]
struct Local;

impl Connection for Local {
    fn exchange(
        &self,
        _: Statement<'_>,
        work: BoxFuture<'static, ()>,
    ) -> BoxFuture<'static, Reply> {
        work.map(|()| Reply::Answered).boxed()
    }
}

/// Restores a backup, and marks the rewind as `crane store rewound` does. No node may reach the database meanwhile.
pub(crate) async fn rewind(backup: &Backup, extent: Extent) {
    STORE.rewind(backup).expect("no run was removed");
    journal::rewind(|run| match STORE.contents().summary(run).now_or_never() {
        Some(Ok(Some(summary))) => summary.seq.0 as usize,
        _ => 0,
    });
    let time = || Timestamp(0).after(true_time());
    let clock = Arc::new(StoreClock::new(Arc::new(time)));
    let store = Arc::new(SharedStore::new(
        STORE.clone(),
        Arc::new(Local),
        "operator",
        clock,
    ));
    let writers = Process::outside().spawn(store.clone().work());
    let marked = crane_store::rewinds::mark(&*store, time(), extent, "the simulation").await;
    marked.expect("memory can be written");
    writers.abort();
}

async fn delay(time: Millis) {
    if time > 1 {
        sleep(time).await;
    }
}

pub(crate) fn has(run: RunId) -> bool {
    matches!(
        STORE.contents().summary(run).now_or_never(),
        Some(Ok(Some(_)))
    )
}

pub(crate) async fn oldest_unfinished() -> Option<RunId> {
    let shards = (0..SHARD_COUNT).map(|shard| Fence {
        shard: ShardId(shard),
        epoch: Epoch(0),
    });
    let oldest = STORE.contents().restore(shards.collect()).next().await?;
    Some(oldest.expect("memory can be read").run)
}
