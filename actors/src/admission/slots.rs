//! Limits the number of active runs on a node. A run needs a *slot* to have an actor, and the runs of all shards wait
//! for slots in one fair queue.
//!
//! Whoever frees a slot or adds a run also hands out the free slots, so no task or timer is needed. Only one thread
//! does that at a time, because a permit that cannot be delivered comes back at once and must not start another round.

use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use crane_core::cap::Resource;
use crane_core::fair::{FairQueue, Turn, has_room};
use crane_core::run::{RunKind, SlotRule};
use crane_core::tenant::{Share, Tenant};
use crane_core::{RunId, Timestamp};

use super::load::Loads;
use crate::admission::caps::{CapWaker, Caps};
use crate::admission::tenants::Tenants;

/// The order among the runs of one tenant and priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rank {
    /// It was active on the node that has just handed it over.
    Hot,
    /// It had begun before a crash or a takeover.
    UnderWay,
    /// Any other.
    Usual,
}

/// What a run needs its slot for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Need {
    /// To start for the first time, which counts against the cluster-wide limits (*caps*) on `runs`.
    Start,
    /// To continue.
    #[default]
    Resume,
}

impl Need {
    /// What a run that has not begun needs its slot for.
    pub(crate) fn of_new(run: RunId) -> Self {
        match RunKind::of(run, None).traits().slot == SlotRule::Spare {
            true => Self::Resume,
            false => Self::Start,
        }
    }
}

/// A run's request for a slot.
#[derive(Clone, Debug)]
pub(crate) struct Wish {
    pub(crate) need: Need,
    pub(crate) share: Share,
    pub(crate) rank: Rank,
    pub(crate) since: Timestamp,
}

/// Finds a waiting run in the queue.
#[derive(Debug)]
pub(crate) struct Ticket {
    pub(crate) wish: Wish,
    arrival: u64,
}

/// A callback that delivers a slot to the run's shard. It is called with no lock held.
pub(crate) type Recipient = Arc<dyn Fn(RunId, RunPermit) + Send + Sync>;

type Key = (Rank, Timestamp, u64);

/// One slot for each run that has an actor ([`crane_core::Limits::active_runs`]).
pub(crate) struct Slots {
    state: Mutex<State>,
    /// Changes only under the lock.
    taken: AtomicUsize,
    limit: usize,
    tenants: Arc<Tenants>,
    caps: Caps,
    waker: CapWaker,
}

#[derive(Default)]
struct State {
    queue: FairQueue<Need, Key, (RunId, Recipient)>,
    arrivals: u64,
    /// The tenants that are skipped because only the slots reserved for small tenants are left. Each holds at least a
    /// hundredth of the slots, so the list is short.
    crowded: Vec<(Need, Tenant)>,
    is_handing_out: bool,
}

/// The slot of a run; given back when dropped.
#[derive(Debug)]
pub(crate) struct RunPermit {
    slots: Option<Arc<Slots>>,
    need: Need,
    tenant: Tenant,
}

/// No waiting run gets a slot until this is dropped.
#[derive(Debug)]
pub(crate) struct HeldBack(Arc<Slots>);

impl Slots {
    pub(super) fn new(limit: usize, tenants: Arc<Tenants>, caps: Caps) -> Arc<Self> {
        Arc::new_cyclic(|me: &Weak<Self>| {
            let me = me.clone();
            let wake = move |tenant: &Tenant| {
                if let Some(slots) = me.upgrade() {
                    let mut state = slots.lock();
                    state.queue.unpark(&Need::Start, tenant);
                    slots.hand_out(state);
                }
            };
            Self {
                state: Mutex::default(),
                taken: AtomicUsize::new(0),
                limit,
                tenants,
                caps,
                waker: Arc::new(wake),
            }
        })
    }

    pub(crate) fn taken(&self) -> usize {
        self.taken.load(Ordering::Relaxed)
    }

    pub(crate) fn is_full(&self) -> bool {
        self.taken() >= self.limit
    }

    /// Whether some tenant can get no further slot. Runs that only wait should give theirs back then.
    pub(crate) fn is_short(&self) -> bool {
        let most = if self.has_tenants() { usize::MAX } else { 0 };
        !has_room(self.limit, self.taken(), most)
    }

    /// A slot, unless the run would have to wait for it or would overtake another.
    pub(crate) fn try_take(self: &Arc<Self>, need: Need, share: &Share) -> Option<RunPermit> {
        let mut state = self.lock();
        let queue = &state.queue;
        let is_first = queue.is_empty()
            || (queue.waiting_in(&need, &share.tenant) == 0 && queue.next().is_none());
        let may_take =
            is_first && self.has_room_for(&state, &share.tenant) && self.passes_caps(need, share);
        may_take.then(|| self.permit(&mut state, need, &share.tenant))
    }

    /// Queues a run. Its slot goes to `recipient`, possibly before this returns.
    pub(crate) fn wait(self: &Arc<Self>, run: RunId, wish: Wish, recipient: &Recipient) -> Ticket {
        let weight = self.tenants.weight(&wish.share.tenant);
        let mut state = self.lock();
        state.arrivals += 1;
        let arrival = state.arrivals;
        let (key, waiter) = ((wish.rank, wish.since, arrival), (run, recipient.clone()));
        (state.queue).push(&wish.need, &wish.share, weight, key, waiter);
        self.hand_out(state);
        Ticket { wish, arrival }
    }

    /// Takes a run out of the queue, if it is still there.
    pub(crate) fn withdraw(&self, Ticket { wish, arrival }: &Ticket) {
        let key = (wish.rank, wish.since, *arrival);
        self.lock().queue.remove(&wish.need, &wish.share, &key);
    }

    /// Lets all shards queue their runs before the first slot is given. Only for a node that has no run yet.
    pub(crate) fn hold_back(self: &Arc<Self>) -> HeldBack {
        self.lock().is_handing_out = true;
        HeldBack(self.clone())
    }

    pub(crate) fn add_load(&self, loads: &mut Loads) {
        for load in self.lock().queue.all_loads() {
            loads.add_runs(&load, load.first.map(|(_, since, _)| *since));
        }
    }

    fn hand_out<'a>(self: &'a Arc<Self>, mut state: MutexGuard<'a, State>) {
        if state.queue.is_empty() || std::mem::replace(&mut state.is_handing_out, true) {
            return;
        }
        while let Some(((run, recipient), permit)) = self.next(&mut state) {
            drop(state);
            recipient(run, permit);
            state = self.lock();
        }
        state.is_handing_out = false;
    }

    /// Takes out the run whose turn it is, with its slot.
    fn next(self: &Arc<Self>, state: &mut State) -> Option<((RunId, Recipient), RunPermit)> {
        while !self.is_full() {
            let Turn { lane, share, key } = state.queue.next()?;
            let tenant = &share.tenant;
            if !self.has_room_for(state, tenant) {
                state.queue.park(&lane, tenant);
                let parked = (lane, share.tenant);
                if !state.crowded.contains(&parked) {
                    state.crowded.push(parked);
                }
            } else if self.passes_caps(lane, &share) {
                let waiter = state.queue.remove(&lane, &share, &key)?;
                let weight = self.tenants.weight(tenant);
                state.queue.charge(&lane, &share, weight, 1);
                return Some((waiter, self.permit(state, lane, tenant)));
            } else {
                state.queue.park(&lane, tenant);
            }
        }
        None
    }

    fn has_tenants(&self) -> bool {
        self.tenants.label().is_some()
    }

    /// Without tenants no use is counted, so there is no reserve.
    fn has_room_for(&self, state: &State, tenant: &Tenant) -> bool {
        has_room(self.limit, self.taken(), state.queue.in_use(tenant))
    }

    /// Counts a run's first start against the caps (cluster-wide limits). If they refuse, they call the waker later.
    fn passes_caps(&self, need: Need, share: &Share) -> bool {
        need == Need::Resume || (self.caps.take(Resource::Runs, share, 0, &self.waker)).is_ok()
    }

    fn permit(self: &Arc<Self>, state: &mut State, need: Need, tenant: &Tenant) -> RunPermit {
        self.taken.store(self.taken() + 1, Ordering::Relaxed);
        if self.has_tenants() {
            state.queue.hold(&need, tenant);
        }
        RunPermit {
            slots: Some(self.clone()),
            need,
            tenant: tenant.clone(),
        }
    }

    /// Ends the use of a slot by a tenant, which may leave room for those that had none.
    fn release<'a>(self: &'a Arc<Self>, mut state: MutexGuard<'a, State>, permit: &RunPermit) {
        if self.has_tenants() {
            let State { queue, crowded, .. } = &mut *state;
            queue.release(&permit.need, &permit.tenant);
            crowded.retain(|(need, tenant)| {
                let may_go = has_room(self.limit, self.taken(), queue.in_use(tenant));
                if may_go {
                    queue.unpark(need, tenant);
                }
                !may_go
            });
        }
        self.hand_out(state);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Slots {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Slots({} of {})", self.taken(), self.limit)
    }
}

impl RunPermit {
    /// A permit that does not count against the node's slots.
    pub(crate) fn extra() -> Self {
        Self {
            slots: None,
            need: Need::Start,
            tenant: Tenant::default(),
        }
    }

    /// Reassigns the slot to this tenant. A run that was queued by its id alone has no known tenant until it is loaded.
    pub(crate) fn assign(&mut self, tenant: &Tenant) {
        if let Some(slots) = self.slots.clone().filter(|_| self.tenant != *tenant) {
            let mut state = slots.lock();
            state.queue.hold(&self.need, tenant);
            slots.release(state, self);
            self.tenant = tenant.clone();
        }
    }
}

impl Drop for RunPermit {
    fn drop(&mut self) {
        if let Some(slots) = self.slots.take() {
            let state = slots.lock();
            slots.taken.store(slots.taken() - 1, Ordering::Relaxed);
            slots.release(state, self);
        }
    }
}

impl Drop for HeldBack {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.is_handing_out = false;
        self.0.hand_out(state);
    }
}
