//! The background tasks (*tickers*) that start a run at each tick of a schedule. A node runs the tickers of the
//! schedules whose shards it owns, and a *term* is that ownership in one epoch. Two tickers for one schedule do no
//! harm, because the run's id is derived from the tick.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use crane_core::schedule::{CatchUp, Missed, Schedule};
use crane_core::{Epoch, Json, Plan, Timestamp, limits};
use futures_util::future::BoxFuture;
use metrics::counter;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::sleep;

use super::state::{self, ScheduleState};
use crate::mail::submit::{NamedPlan, Request, Trigger};
use crate::support::error::{OVERLAP, ReadError};
use crate::support::supervised::{Supervisor, fail_point};
use crate::support::term::ShardTerm;
use crate::triggers::services::Services;
use crate::triggers::submit::Checker;

/// The label that has the name of the schedule in its runs.
const LABEL: &str = "schedule";
/// The wake-up time of a ticker that has nothing to do. A change of its schedule replaces the ticker.
const NEVER: Timestamp = Timestamp(i64::MAX);

/// Reads a stored plan with those that it uses.
pub(crate) type PlanReader =
    Arc<dyn Fn(String) -> BoxFuture<'static, Result<NamedPlan, ReadError>> + Send + Sync>;

/// Adds a schedule's trigger and labels to a request.
pub(crate) fn mark(request: &mut Request, name: &str, rule: &Schedule, trigger: Trigger) {
    request.trigger = Some(trigger);
    let given = std::mem::replace(&mut request.labels, rule.labels.clone());
    request.labels.extend(given);
    request.labels.insert(LABEL.to_owned(), name.to_owned());
}

/// Adds the reasons why every tick of a plan would be refused.
pub(crate) fn check(services: &Services, name: &str, plan: &Plan, checker: &mut Checker<'_>) {
    let Some(rule) = &plan.schedule else { return };
    let (mut request, mut tick) = (Request::default(), Checker::new(services));
    mark(&mut request, name, rule, Trigger::default());
    tick.labels(&request.labels);
    for finding in tick.findings {
        checker.add("plan.schedule.labels", finding.message);
    }
    if let Some(Err(problem)) = plan
        .concurrency
        .as_ref()
        .map(|rule| rule.claim(&Json::from_value(&plan.input)))
    {
        checker.add(
            "plan.concurrency.key",
            format!("{problem}; a tick has only the plan's own input"),
        );
    }
}

/// Keeps a task running for each schedule of this node, until it is dropped. Ticks before `up_since` were missed.
pub(crate) async fn keep(services: &Arc<Services>, plans: PlanReader, up_since: Timestamp) {
    let mut tasks = JoinSet::new();
    let mut running: HashMap<(String, Timestamp, Epoch), AbortHandle> = HashMap::new();
    loop {
        let Ok((revision, states)) = read_all(services).await.inspect_err(
            |error| tracing::warn!(%error, "schedules cannot be read, will be tried again"),
        ) else {
            sleep(limits::RELOAD_PAUSE).await;
            continue;
        };
        fail_point("schedules");
        let mut old = std::mem::take(&mut running);
        for state in states.into_iter().filter(|state| !state.paused) {
            let Some(term) = services.terms.open(state::shard_of(&state.name)) else {
                continue;
            };
            let key = (state.name.clone(), state.changed_at, term.epoch());
            let task = old
                .remove(&key)
                .filter(|task| !task.is_finished())
                .unwrap_or_else(|| {
                    tasks.spawn(
                        Ticker {
                            services: services.clone(),
                            plans: plans.clone(),
                            name: state.name,
                            up_since,
                            backlog_until: Timestamp(0),
                        }
                        .run(term),
                    )
                });
            running.insert(key, task);
        }
        old.values().for_each(AbortHandle::abort);
        sleep(limits::SCHEDULE_PAUSE).await;
        tokio::select! {
            () = services.schedules_changed.notified() => {}
            () = changed_elsewhere(services, revision), if services.lease.is_some() => {}
            Some(_) = tasks.join_next() => {}
        }
        while tasks.try_join_next().is_some() {}
    }
}

async fn read_all(services: &Services) -> Result<(Option<Json>, Vec<ScheduleState>), ReadError> {
    let store = services.store.as_ref();
    Ok(match state::revision(store).await? {
        None => (None, Vec::new()),
        revision => (revision, state::list(store, None, usize::MAX).await?),
    })
}

/// Polls the store, and resolves when a schedule has changed. This is needed in case another node's message about its
/// change was lost.
async fn changed_elsewhere(services: &Services, known: Option<Json>) {
    loop {
        sleep(limits::SCHEDULES_CHECK).await;
        if state::revision(services.store.as_ref())
            .await
            .is_ok_and(|revision| revision != known)
        {
            return;
        }
    }
}

fn count_skipped(reason: &'static str, count: u64) {
    counter!("crane_schedule_skipped_total", "reason" => reason).increment(count);
}

/// Starts the runs of one schedule.
struct Ticker {
    services: Arc<Services>,
    plans: PlanReader,
    name: String,
    /// Since when this node starts ticks; earlier ones were missed.
    up_since: Timestamp,
    /// Ticks that are due until then belong to a backlog.
    backlog_until: Timestamp,
}

impl Ticker {
    async fn run(mut self, term: Arc<ShardTerm>) {
        let mut supervisor = Supervisor::new("ticker");
        while supervisor
            .needs_restart(Box::pin(self.keep_ticking(&term)))
            .await
        {}
    }

    async fn keep_ticking(&mut self, term: &ShardTerm) {
        while !term.is_closing() && !term.is_over() {
            let next = self.step().await.unwrap_or_else(|error| {
                tracing::warn!(schedule = self.name, %error, "a schedule cannot continue, will be tried again");
                self.services.clock.now().after(limits::RELOAD_PAUSE)
            });
            while let left = next.since(self.services.clock.now())
                && left > Duration::ZERO
            {
                sleep(left.min(limits::SCHEDULE_SLEEP)).await;
            }
        }
    }

    /// Handles the next tick if it is due. Returns when to continue.
    async fn step(&mut self) -> Result<Timestamp, ReadError> {
        // Read the time before the state, so that a tick that follows a pause of the schedule is never seen as due.
        let now = self.services.clock.now();
        // The clock may have been set back.
        self.up_since = self.up_since.min(now);
        let state = state::load(self.services.store.as_ref(), &self.name).await?;
        let Some(state) = state.filter(|state| !state.paused) else {
            return Ok(NEVER);
        };
        let rule = state.rule()?;
        let Some(tick) = rule.next(state.done_until) else {
            return Ok(NEVER);
        };
        let due = rule.due(&self.name, tick);
        if due > now {
            return Ok(due);
        }
        fail_point("ticker");
        // The node crashed after it created the tick's run, and before it recorded the tick.
        if self
            .services
            .store
            .summary(state.run_of(tick))
            .await?
            .is_some()
        {
            return self.record_run(tick).await.map(|()| now);
        }
        let missed = rule.missed(&self.name, state.done_until, self.up_since, now);
        if missed.count > 0 {
            return self
                .record_skips(&missed, "missed", "no node could start it in time")
                .await
                .map(|()| now);
        }
        let is_caught_up = rule.catch_up == CatchUp::All && !missed.caught_up.is_empty();
        self.start(&state, &rule, tick, is_caught_up).await
    }

    /// Gets the run of a tick accepted, or records why it was refused. Returns when to continue.
    async fn start(
        &mut self,
        state: &ScheduleState,
        rule: &Schedule,
        tick: Timestamp,
        is_caught_up: bool,
    ) -> Result<Timestamp, ReadError> {
        let (now, due) = (self.services.clock.now(), rule.due(&self.name, tick));
        let trigger = Trigger {
            tick: Some(tick),
            is_backlog: is_caught_up || due <= self.backlog_until,
        };
        let mut request = Request {
            stored_plan: Some((self.plans)(self.name.clone()).await?),
            ..Request::default()
        };
        mark(&mut request, &self.name, rule, trigger);
        let Some(runs) = self.services.runs() else {
            return Ok(NEVER);
        };
        match runs.ensure(state.run_of(tick), request).await {
            Ok(()) => {
                let now = self.services.clock.now();
                let is_late = rule
                    .next(tick)
                    .is_some_and(|next| rule.due(&self.name, next) <= now);
                if is_caught_up || is_late && rule.catch_up == CatchUp::All {
                    self.backlog_until = now.after(limits::BACKLOG_GRACE);
                }
                self.record_run(tick).await?;
            }
            Err(error) if error.is_retryable => return Ok(now.after(limits::SCHEDULE_PAUSE)),
            Err(error) => {
                let reason = if error.message.starts_with(OVERLAP) {
                    "overlap"
                } else {
                    "refused"
                };
                let one = Missed {
                    count: 1,
                    skipped: [tick].into(),
                    ..Missed::default()
                };
                self.record_skips(&one, reason, &error.message).await?;
            }
        }
        Ok(now)
    }

    async fn record_run(&self, tick: Timestamp) -> Result<(), ReadError> {
        let change = |state: &mut ScheduleState| {
            state.started += u64::from(state.last_tick < Some(tick));
            state.last_tick = state.last_tick.max(Some(tick));
            state.done_until = state.done_until.max(tick);
        };
        state::update(self.services.store.as_ref(), &self.name, change)
            .await
            .map(drop)
    }

    async fn record_skips(
        &self,
        ticks: &Missed,
        reason: &'static str,
        detail: &str,
    ) -> Result<(), ReadError> {
        let change = |state: &mut ScheduleState| {
            // Otherwise another node has handled them.
            if ticks.skipped.front() > Some(&state.done_until) {
                state.skipped_total += ticks.count;
                ticks
                    .skipped
                    .iter()
                    .for_each(|tick| state.list_skip(*tick, reason, detail));
            }
        };
        state::update(self.services.store.as_ref(), &self.name, change).await?;
        count_skipped(reason, ticks.count);
        tracing::info!(
            schedule = self.name,
            count = ticks.count,
            reason,
            detail,
            "ticks were skipped"
        );
        Ok(())
    }
}
