//! Simulated external services, and a ledger of every call that runs make to them.
//!
//! Invariants: no effect happens before its events are durable, an at-most-once call never repeats, any other repeat
//! has an *excuse* (an injected fault that explains it), and no *cap* (a cluster-wide concurrency limit) is exceeded. A
//! *place* is one slot of a cap.

use crane_core::{Round, RunId, StepIndex, StepStatus};

use super::excuses::Culprit;
use super::{Situation, journal, undos};
use crate::world::scheduler::Process;
use crate::world::{DATABASE, Global, Machine, Millis, ensure, fail, note, now, setup, sleep};

/// How long a node may take, after a takeover, to report an inherited call to the node that owns the caps.
const REPORT: Millis = 1_500;

static CALLS: Global<Vec<Call>> = Global::new();

/// An external service that runs can call.
#[derive(Clone, Copy)]
pub(crate) struct Service {
    pub(crate) name: &'static str,
    pub(crate) is_at_most_once: bool,
    /// The number of concurrent calls that the service's cap allows, if it has one.
    pub(crate) parallel: Option<usize>,
}

#[derive(Clone)]
pub(crate) struct Call {
    pub(crate) service: &'static str,
    pub(crate) run: RunId,
    pub(crate) step: StepIndex,
    round: Round,
    key: String,
    pub(crate) machine: Machine,
    pub(crate) from: Millis,
    /// When the call returned or was dropped.
    pub(crate) to: Option<Millis>,
    pub(crate) is_overdue: bool,
}

impl Service {
    pub(crate) const fn idempotent(name: &'static str) -> Self {
        Self {
            name,
            is_at_most_once: false,
            parallel: None,
        }
    }

    pub(crate) const fn at_most_once(name: &'static str) -> Self {
        Self {
            is_at_most_once: true,
            ..Self::idempotent(name)
        }
    }

    pub(crate) const fn capped(self, parallel: usize) -> Self {
        Self {
            parallel: Some(parallel),
            ..self
        }
    }

    /// Records and checks a call that lasts for `time`, and returns its receipt, which is its index in the ledger.
    pub(crate) async fn call(self, run: RunId, address: &str, key: &str, time: Millis) -> usize {
        note!("calls {} as {key} for {time} ms", self.name);
        let started = journal::look(run, |journal| {
            let step = journal.run.find(address)?;
            let has_started = journal
                .of_step(step)
                .any(|entry| entry.record.event.name() == "step_started");
            has_started.then_some((step, journal.run.round))
        });
        let (step, round) =
            started.unwrap_or_else(|| fail!(run, "calls {address} before its start is stored"));
        let (key, machine) = (key.to_owned(), Process::current().machine);
        let call = Call {
            service: self.name,
            run,
            step,
            round,
            key,
            machine,
            from: now(),
            to: None,
            is_overdue: false,
        };
        self.check_repeat(&call);
        self.check_cap(&call);
        undos::check(&call, address);
        let receipt = Open(CALLS.with(|calls| {
            calls.push(call);
            calls.len() - 1
        }));
        sleep(time).await;
        receipt.0
    }

    /// How often a run has called this service.
    pub(crate) fn count(self, run: RunId) -> usize {
        of_run(run)
            .iter()
            .filter(|call| call.service == self.name)
            .count()
    }

    pub(crate) fn calls(self) -> Vec<Call> {
        select(|call| call.service == self.name)
    }

    fn check_repeat(self, call: &Call) {
        let Some(earlier) = of_run(call.run)
            .into_iter()
            .rfind(|earlier| earlier.key == call.key)
        else {
            return;
        };
        ensure!(
            !self.is_at_most_once,
            call.run,
            "has paid twice as {}",
            call.key
        );
        // A node that fails may forget that a worker has an idempotent task.
        let is_forgotten =
            earlier.is_in_worker() && Culprit::Cluster.is_excused(earlier.from, now());
        // A paused worker can begin its attempt after the attempt that replaced it.
        let is_overtaken = call.is_in_worker()
            && Culprit::Only(call.machine).is_excused(earlier.from, earlier.from);
        let is_explained =
            earlier.round != call.round || is_forgotten || is_overtaken || earlier.may_be_lost();
        ensure!(
            is_explained,
            call.run,
            "repeats {}, and no fault explains it",
            call.key
        );
        Situation::EffectRepeated.count();
    }

    fn check_cap(self, call: &Call) {
        let Some(parallel) = self.parallel else {
            return;
        };
        let mut running = select(|other| other.service == self.name && other.to.is_none());
        running.push(call.clone());
        running.retain(|other| other.has_place(self, other.key == call.key));
        let keys = Vec::from_iter(running.iter().map(|call| &call.key));
        ensure!(
            running.len() <= parallel,
            call.run,
            "exceeds the cap of {parallel}: {keys:?}"
        );
        Situation::CapFull.count_if(running.len() == parallel);
    }
}

impl Call {
    pub(crate) fn is_in_worker(&self) -> bool {
        self.machine > DATABASE
    }

    /// Whether the call's result may have been lost, through a fault of its machine or because it outlasted the drain
    /// timeout.
    pub(crate) fn may_be_lost(&self) -> bool {
        // A worker keeps a result until a node takes it.
        let to = self.to.filter(|_| !self.is_in_worker()).unwrap_or(now());
        let is_cut_short = !self.is_in_worker() && to - self.from >= setup().drain_timeout;
        is_cut_short || Culprit::Only(self.machine).is_excused(self.from, to)
    }

    /// Whether the manual promises that this call counts against its cap (docs/worker-reference.md, "When nodes fail").
    fn has_place(&self, service: Service, is_new: bool) -> bool {
        if Culprit::Only(self.machine).is_excused(self.from, now()) {
            return false;
        }
        // If a failure gave a task to two workers, they share one slot, which the first result frees.
        let is_double = of_run(self.run)
            .iter()
            .any(|other| other.key == self.key && other.from != self.from);
        if is_double && self.is_in_worker() {
            return false;
        }
        if !self.is_in_worker() || !Culprit::Cluster.is_excused(self.from, now()) {
            return true;
        }
        journal::look(self.run, |journal| {
            let taken = journal
                .of_step(self.step)
                .rfind(|entry| entry.record.event.name() == "step_taken");
            // An abandoned attempt has no slot, although its worker may still be running it.
            let is_held = journal
                .run
                .step(self.step)
                .is_some_and(|step| step.lease.is_some());
            let is_known = !is_new
                && is_held
                && taken.is_some_and(|entry| (self.from..=now() - REPORT).contains(&entry.at));
            let is_running = journal
                .run
                .step(self.step)
                .is_some_and(|step| step.status == StepStatus::Running);
            is_running && (service.is_at_most_once || is_known)
        })
    }
}

/// The ledger index of a call in progress. Dropping this records the end of the call.
struct Open(usize);

impl Drop for Open {
    fn drop(&mut self) {
        CALLS.with(|calls| calls[self.0].to = Some(now()));
    }
}

pub(crate) fn select(is_wanted: impl Fn(&Call) -> bool) -> Vec<Call> {
    CALLS.with(|calls| {
        calls
            .iter()
            .filter(|call| is_wanted(call))
            .cloned()
            .collect()
    })
}

/// The calls of a run, without those of an earlier run with its id.
pub(crate) fn of_run(run: RunId) -> Vec<Call> {
    let since = journal::look(run, |journal| journal.entries[0].at);
    select(|call| call.run == run && call.from >= since)
}

/// Records that the call with this receipt exceeded its timeout.
pub(crate) fn note_overdue(receipt: usize) {
    CALLS.with(|calls| calls[receipt].is_overdue = true);
}

/// The call with this receipt.
pub(crate) fn by_receipt(receipt: usize) -> Option<Call> {
    CALLS.with(|calls| calls.get(receipt).cloned())
}
