//! Starts evaluations: selects the recorded runs to replay (the *cases*) once, and submits the run that replays them.

use std::collections::BTreeSet;

use crane_actors::submit::{self, Derived};
use crane_core::evaluation::Order;
use crane_core::plan::Finding;
use crane_core::run::view::{Criteria, Lineage, Search};
use crane_core::{RunId, RunStatus, limits};
use crane_store::{Filter, Page, pages};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use super::observe::narrowed;
use super::{Accepted, Router};
use crate::error::RouteError;
use crate::protocol::Wait;

/// Which runs become cases.
#[derive(Clone, Debug)]
pub enum CaseSelection {
    /// The runs with these ids.
    Runs(Vec<RunId>),
    /// The runs that match. Only completed runs count, unless the filter has a status.
    Matching {
        /// The conditions that the store can evaluate.
        filter: Box<Filter>,
        /// The remaining conditions, which are checked by reading each run.
        search: Box<Search>,
        /// Limits the selection to this many of the newest runs.
        last: Option<usize>,
    },
    /// The unfinished runs in the inner selection, with their unfinished children. A *rehearsal* replays them to test
    /// new code before it is deployed.
    Open(Box<CaseSelection>),
}

impl Router {
    /// The ids of the runs that an evaluation replays as its cases.
    ///
    /// # Errors
    /// There are too many, or a run that is named cannot be replayed; the store is unavailable.
    pub async fn select_cases(&self, selection: &CaseSelection) -> Result<Vec<RunId>, RouteError> {
        Box::pin(self.cases(selection, false)).await
    }

    async fn cases(
        &self,
        selection: &CaseSelection,
        are_open: bool,
    ) -> Result<Vec<RunId>, RouteError> {
        match selection {
            CaseSelection::Open(selection) => {
                let runs = Box::pin(self.cases(selection, true)).await?;
                self.with_open_children(runs).await
            }
            CaseSelection::Runs(runs) => self.named_cases(runs, are_open).await,
            CaseSelection::Matching {
                filter,
                search,
                last,
            } => {
                let search = Criteria::from(&**search);
                Box::pin(self.matching_cases(filter, &search, *last, are_open)).await
            }
        }
    }

    async fn with_open_children(&self, mut runs: Vec<RunId>) -> Result<Vec<RunId>, RouteError> {
        let (mut seen, mut read) = (BTreeSet::from_iter(runs.iter().copied()), 0);
        while read < runs.len() {
            let parents = runs.get(read..).unwrap_or_default().to_vec();
            read = runs.len();
            let children = stream::iter(parents).map(|id| self.runtime.open_children(id));
            let children: Vec<_> = children
                .buffered(limits::PARALLEL_READS)
                .try_collect()
                .await?;
            runs.extend(children.into_iter().flatten().filter(|id| seen.insert(*id)));
            if runs.len() > limits::EVALUATION_CASES {
                return Err(too_many("filter"));
            }
        }
        Ok(runs)
    }

    async fn named_cases(&self, runs: &[RunId], are_open: bool) -> Result<Vec<RunId>, RouteError> {
        if runs.len() > limits::EVALUATION_CASES {
            return Err(too_many("runs"));
        }
        let mut seen = BTreeSet::new();
        let first = runs.iter().copied().enumerate();
        let first = Vec::from_iter(first.filter(|(_, id)| seen.insert(*id)));
        let checked = stream::iter(first).map(|(place, id)| async move {
            let status = self.runtime.summary(id).await?.map(|run| run.status);
            let problem = match (status, self.runtime.is_case(id).await?) {
                (None, _) | (_, None) => "does not exist",
                (_, Some(false)) => "is a replay, or a run that Crane has started for its own work",
                (Some(status), _) if !status.is_ended() && !are_open => "has not ended",
                (Some(status), _) if status.is_ended() && are_open => "has ended",
                (Some(_), Some(true)) => return Ok(id),
            };
            Err(invalid(
                &format!("runs[{place}]"),
                format!("run {id} {problem}"),
            ))
        });
        checked.buffered(limits::PARALLEL_READS).try_collect().await
    }

    async fn matching_cases(
        &self,
        filter: &Filter,
        search: &Criteria,
        last: Option<usize>,
        are_open: bool,
    ) -> Result<Vec<RunId>, RouteError> {
        let mut filter = filter.clone();
        if filter
            .statuses
            .iter()
            .any(|status| status.is_ended() == are_open)
        {
            let message = match are_open {
                true => "only open runs can be rehearsed; use pending, running or waiting",
                false => {
                    "only runs that have ended can be replayed; use completed, failed or cancelled, or rehearse open ones"
                }
            };
            return Err(invalid("filter.status", message.to_owned()));
        }
        if filter.statuses.is_empty() {
            filter.statuses = match are_open {
                true => vec![RunStatus::Pending, RunStatus::Running, RunStatus::Waiting],
                false => vec![RunStatus::Completed],
            };
        }
        // A deployment affects open child runs as much as top-level ones.
        if are_open && filter.lineage == Lineage::TopLevel {
            filter.lineage = Lineage::Any;
        }
        let most = limits::EVALUATION_CASES;
        if last.is_some_and(|last| !(1..=most).contains(&last)) {
            return Err(invalid("last", format!("must be from 1 to {most}")));
        }
        let (wanted, filter) = (last.unwrap_or(most + 1), narrowed(filter, search));
        let limit = wanted.clamp(limits::PAGE_RUNS, limits::BULK_PAGE);
        let mut pages = pages(None, limit, |page| self.list(filter.clone(), page));
        let mut cases = Vec::new();
        while cases.len() < wanted
            && let Some(listed) = pages.try_next().await?
        {
            let runs = self.candidates(&filter, listed.runs).await?;
            let found = stream::iter(runs).map(|run| async move {
                let matches =
                    *search == Criteria::default() || self.surely_matches(&run, search).await?;
                let is_case = matches && self.runtime.is_case(run.id).await? == Some(true);
                Ok::<_, RouteError>(is_case.then_some(run.id))
            });
            let mut found = found.buffered(limits::PARALLEL_READS);
            while cases.len() < wanted
                && let Some(case) = found.try_next().await?
            {
                cases.extend(case);
            }
        }
        if let Some(name) = filter
            .plan
            .as_ref()
            .filter(|_| are_open && cases.is_empty())
        {
            Box::pin(self.check_plan_name(name)).await?;
        }
        match cases.len() > most {
            true => Err(too_many("filter")),
            false => Ok(cases),
        }
    }

    /// Refuses a name that no plan, workflow or run has. A rehearsal of zero runs passes, so a misspelled name would
    /// let a deployment through unchecked.
    async fn check_plan_name(&self, name: &str) -> Result<(), RouteError> {
        let filter = Filter {
            plan: Some(name.to_owned()),
            skips_total: true,
            ..Filter::default()
        };
        let has_runs = !self.list(filter, Page::new(0, 1)).await?.runs.is_empty();
        if has_runs || self.runtime.named_plan(name).await?.plan.is_ok() {
            return Ok(());
        }
        let message = format!(
            "no workflow, stored plan or run has the name \"{name:.64}\"; check its spelling"
        );
        Err(invalid("filter.plan", message))
    }

    /// Selects the cases of a checked order, and submits the run that evaluates them. `request` has the key, the
    /// caller, and as its input what was asked for. `wait` as in [`Router::route_submit`].
    ///
    /// # Errors
    /// The errors of [`Router::select_cases`] and [`Router::route_submit`], or no run is selected.
    pub async fn evaluate(
        &self,
        (mut order, selection): (Order, &CaseSelection),
        mut request: submit::Request,
        wait: Option<Wait>,
    ) -> Result<Accepted, RouteError> {
        order.cases = self.select_cases(selection).await?;
        let is_rehearsal = matches!(selection, CaseSelection::Open(_));
        if order.cases.is_empty() && !is_rehearsal {
            let message = "no run matches, so there is nothing to evaluate; without a status, only completed runs do";
            return Err(invalid("filter", message.to_owned()));
        }
        request.derived = Some(Box::new(match is_rehearsal {
            true => Derived::Rehearsal(Box::new(order)),
            false => Derived::Evaluation(Box::new(order)),
        }));
        Box::pin(self.route_submit(request, wait)).await
    }
}

fn too_many(path: &str) -> RouteError {
    let most = limits::EVALUATION_CASES;
    let message = format!("selects more than {most} runs; select fewer, for example with last");
    invalid(path, message)
}

fn invalid(path: &str, message: String) -> RouteError {
    let path = path.to_owned();
    RouteError::invalid(&[Finding { path, message }])
}
