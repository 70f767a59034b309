//! Injects a *rewind*, in which the database loses writes that it acknowledged. This happens either as a restore while
//! the nodes are down, or as a failover while they keep running. The store then gets a *mark*, a record that says that
//! writes were certainly or possibly lost. It keeps runs from blindly repeating their payments, and an operator later
//! *clears* it.

use std::sync::LazyLock;

use crane_core::run::Extent;
use crane_store::memory::shared::Backup;
use tokio::sync::Mutex;

use super::acts;
use crate::checks::{Situation, bank, journal, rewinds};
use crate::cluster::database::{self, Fate, STORE};
use crate::workers;
use crate::world::conditions::Condition;
use crate::world::scheduler::Process;
use crate::world::{Millis, below, history, now, one_in, pick, setup, sleep};

/// Before a rewind, the database is unreachable for longer than this.
pub(crate) const OUTAGE: Millis = 1_000;

/// Whether this seed marks its rewinds as certain, rather than as possible.
pub(crate) static IS_CERTAIN: LazyLock<bool> = LazyLock::new(|| !one_in(5));
/// Locked while restoring and while clearing, so that a request to clear one mark cannot hit a later mark.
pub(crate) static OPERATOR: Mutex<()> = Mutex::const_new(());
/// Locked from the moment a backup is taken until it is restored for the last time.
static BACKUP: Mutex<()> = Mutex::const_new(());

/// Takes the backup while a write is in flight, so that the backup catches a run between two of its writes.
pub(super) fn begin(time: Millis) {
    let (mut spared, wants_new_run) = (0..below(8), one_in(3));
    database::set_trap(move |_, statement| {
        database::appends(statement).find(|append| match wants_new_run {
            true => append.expected.0 == 0,
            false => spared.next().is_none(),
        })?;
        back_up(time);
        Some(Fate::PROMPT)
    });
}

/// Takes a backup and restores it after `time`. Sometimes it restores the same backup again later.
fn back_up(time: Millis) {
    let Ok(turn) = BACKUP.try_lock() else { return };
    history::fault(format_args!("a backup is taken"));
    let (backup, paid) = (STORE.backup(), bank::payments());
    Process::outside().spawn(async move {
        sleep(time).await;
        go_back(&backup).await;
        Situation::RewindLostPayment.count_if(bank::payments() > paid);
        sleep(below(15_000)).await;
        if one_in(4) {
            go_back(&backup).await;
        }
        drop(turn);
    });
}

/// Whether no further rewind will come.
pub(crate) fn is_over() -> bool {
    now() >= setup().end && BACKUP.try_lock().is_ok()
}

async fn go_back(backup: &Backup) {
    let _turn = OPERATOR.lock().await;
    let is_offline = !*IS_CERTAIN || one_in(2);
    // A dead node's statements can be in flight for up to one lease.
    let time = 100
        + if is_offline {
            setup().lease
        } else {
            pick(&[OUTAGE, 4 * OUTAGE])
        };
    acts::cut_database(setup().all_nodes(), time + 100);
    for node in setup().all_nodes().filter(|_| is_offline) {
        Condition::Down(node).hold(time + 100);
        acts::kill(node);
    }
    for worker in workers::living().iter().filter(|_| one_in(3)) {
        acts::kill_process(&worker.process);
    }
    sleep(time).await;
    let extent = if *IS_CERTAIN {
        Extent::Certain
    } else {
        Extent::Possible
    };
    history::fault(format_args!("the database goes back: {extent:?}"));
    database::rewind(backup, extent).await;
    rewinds::add(if *IS_CERTAIN {
        journal::all()
    } else {
        Vec::new()
    });
}
