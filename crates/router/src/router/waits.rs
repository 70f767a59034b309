//! Lists, across all runs and page by page, the open waits that can be answered from outside, such as approvals.
//!
//! ```text
//!   runs with such waits, newest first ──> the waits of each
//! ```
//!
//! Only the runs of the page are read. A run may have more waits than a page holds; the next page then begins
//! in the middle of the run.

use std::collections::BTreeMap;
use std::fmt;

use crane_core::event::WaitKind;
use crane_core::run::OpenWaits;
use crane_core::{Address, RunId, Timestamp, limits};
use crane_store::{Filter, Page, Position, pages};
use futures_util::TryStreamExt as _;
use serde::Deserialize;
use serde_json::value::RawValue;
use tokio::time::Instant;

use super::{Router, run_of};
use crate::error::{ErrorKind, RouteError};
use crate::protocol::{ListedRun, Request, RunWaits};

/// Longest address in a [`WaitPosition`], in bytes; those of steps are shorter.
const ADDRESS_BYTES: usize = 1_000;
/// In a [`WaitPosition`], an address that no step has, so that no wait of its run follows it.
const AFTER_ALL_STEPS: &str = ":end";

/// Which waits to list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WaitQuery {
    /// Only waits of these kinds; empty means all of [`WaitKind::ANSWERABLE`]. Questions about outcomes have the kind
    /// [`OpenWaits::OUTCOME`].
    pub kinds: Vec<WaitKind>,
    /// Only waits of runs with all of these labels.
    pub labels: Vec<(String, String)>,
    /// The largest number of waits to return.
    pub limit: usize,
    /// Only waits that follow this position in the list.
    pub before: Option<WaitPosition>,
}

/// The position of a wait in the list. Users get it as an opaque cursor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WaitPosition {
    run: Position,
    step: Address,
}

/// A page of waits.
#[derive(Debug, Default)]
pub struct WaitPage {
    /// The waits as JSON: those of the newest run first, and of a run in the order of its steps.
    pub waits: Vec<Box<RawValue>>,
    /// The position of the last wait, if more follow.
    pub next: Option<WaitPosition>,
}

impl WaitPosition {
    /// The position of the wait of `step`, in the run at the position `run`.
    pub fn new(run: Position, step: Address) -> Self {
        Self { run, step }
    }

    /// The position of the wait's run, and the address of its step.
    pub fn parts(&self) -> (Position, &Address) {
        (self.run, &self.step)
    }

    /// Reads what its `Display` has written; `None` for any other text.
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.splitn(3, '.');
        let (at, run, step) = (parts.next()?, parts.next()?, parts.next()?);
        let is_time = at.len() <= 18 && at.bytes().all(|byte| byte.is_ascii_digit());
        let is_of_address = |byte: u8| byte.is_ascii_alphanumeric() || b"_-.:".contains(&byte);
        let is_address =
            (1..=ADDRESS_BYTES).contains(&step.len()) && step.bytes().all(is_of_address);
        let id: RunId = run.parse().ok()?;
        if !is_time || !is_address || id.to_string() != run {
            return None;
        }
        Some(Self {
            run: (Timestamp(at.parse().ok()?), id),
            step: Address::new(step),
        })
    }
}

impl fmt::Display for WaitPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Timestamp(at), run) = self.run;
        write!(f, "{at}.{run}.{}", self.step)
    }
}

/// A page that is being filled.
struct Filling {
    kinds: Vec<WaitKind>,
    /// Whether every call in doubt counts as a wait of the kind `outcome`.
    all_doubts: bool,
    /// If set, only ordinary runs with these labels count.
    within: Option<Vec<(String, String)>>,
    /// The page size plus one. The extra wait shows whether another page follows.
    most: usize,
    waits: Vec<(Position, Box<RawValue>)>,
}

impl Filling {
    fn left(&self) -> usize {
        self.most.saturating_sub(self.waits.len())
    }

    fn page(mut self) -> Result<WaitPage, RouteError> {
        #[derive(Deserialize)]
        struct Wait {
            step: Address,
        }
        let has_more = self.left() == 0;
        self.waits.truncate(self.most.saturating_sub(1));
        let next = match self.waits.last().filter(|_| has_more) {
            Some((run, wait)) => {
                let wait: Wait = serde_json::from_str(wait.get()).map_err(RouteError::internal)?;
                let (run, step) = (*run, wait.step);
                Some(WaitPosition { run, step })
            }
            None => None,
        };
        Ok(WaitPage {
            waits: self.waits.into_iter().map(|(_, wait)| wait).collect(),
            next,
        })
    }
}

impl Router {
    /// A page of the open waits of all runs that somebody can end.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn waits(&self, query: WaitQuery) -> Result<WaitPage, RouteError> {
        self.waits_within(query, None).await
    }

    /// A page of the open waits that somebody can end. With a `label`, it covers only the runs that are
    /// [ordinary with that label](Router::is_ordinary_with). That also holds for the run in which the page begins.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn waits_within(
        &self,
        query: WaitQuery,
        label: Option<(String, String)>,
    ) -> Result<WaitPage, RouteError> {
        self.waits_with_doubts(query, label, false).await
    }

    /// As [`Router::waits_within`]. With `all_doubts`, the kind `outcome` stands for every call in doubt, also in runs that
    /// have ended. Such a page may be short, or empty, although another one follows.
    ///
    /// # Errors
    /// When the store fails.
    #[doc(hidden)]
    pub async fn waits_with_doubts(
        &self,
        mut query: WaitQuery,
        label: Option<(String, String)>,
        all_doubts: bool,
    ) -> Result<WaitPage, RouteError> {
        query.labels.extend(label.clone());
        let kinds = match query.kinds.is_empty() {
            true => WaitKind::ANSWERABLE.to_vec(),
            false => query.kinds,
        };
        let filter = Filter {
            labels: query.labels,
            waits: kinds.clone(),
            skips_total: true,
            ..Filter::default()
        };
        let mut filling = Filling {
            all_doubts: all_doubts && kinds.contains(&OpenWaits::OUTCOME),
            kinds,
            within: label.map(|label| vec![label]),
            most: query.limit.saturating_add(1),
            waits: Vec::new(),
        };
        let before = query.before.as_ref().map(|wait| wait.run);
        if let Some(WaitPosition { run, step }) = query.before {
            self.add_waits(run, Some(step), &mut filling).await?;
        }
        if filling.all_doubts {
            return Box::pin(self.fill_with_doubts(&filter, before, filling)).await;
        }
        let mut pages = pages(before, filling.left(), |page| {
            self.list(filter.clone(), page)
        });
        while filling.left() > 0
            && let Some(listed) = pages.try_next().await?
        {
            for ListedRun { id, outline } in listed.runs {
                let run = (outline.created_at, id);
                self.add_waits(run, None, &mut filling).await?;
                if filling.left() == 0 {
                    break;
                }
            }
        }
        filling.page()
    }

    /// Fills a page from two indexes of the store: the runs with open waits, and those that may have a call in doubt. Most
    /// of the latter may turn out to have none, so the work is bounded like that of a search.
    async fn fill_with_doubts(
        &self,
        filter: &Filter,
        mut before: Option<Position>,
        mut filling: Filling,
    ) -> Result<WaitPage, RouteError> {
        let until = Instant::now() + limits::SEARCH_TIME;
        let in_doubt = Filter {
            waits: Vec::new(),
            in_doubt: true,
            ..filter.clone()
        };
        while filling.left() > 0 {
            let page = Page {
                before,
                ..Page::new(0, filling.most.max(limits::PARALLEL_READS))
            };
            // For each run, whether it is known to have a wait.
            let mut runs = BTreeMap::new();
            for (filter, has_wait) in [(&in_doubt, false), (filter, true)] {
                let listed = self.list(filter.clone(), page).await?.runs.into_iter();
                runs.extend(listed.map(|run| ((run.outline.created_at, run.id), has_wait)));
            }
            let runs = Vec::from_iter(runs.into_iter().rev().take(page.limit));
            let unsure = runs.iter().filter(|(_, has_wait)| !has_wait);
            let unsure = Vec::from_iter(unsure.map(|((_, id), _)| *id));
            let doubted = Box::pin(self.runtime.with_doubts(unsure)).await?;
            for &(run, has_wait) in &runs {
                if filling.left() > 0 && (has_wait || doubted.contains_key(&run.1)) {
                    self.add_waits(run, None, &mut filling).await?;
                }
            }
            let Some(&(last, _)) = runs.last().filter(|_| runs.len() == page.limit) else {
                break;
            };
            if filling.left() > 0 && Instant::now() >= until {
                let next = Some(WaitPosition::new(last, Address::new(AFTER_ALL_STEPS)));
                let waits = filling.page()?.waits;
                return Ok(WaitPage { waits, next });
            }
            before = Some(last);
        }
        filling.page()
    }

    /// Adds the open waits of a run, or only those after a given step. A run that cannot be read does not hide the
    /// others.
    async fn add_waits(
        &self,
        run: Position,
        after: Option<Address>,
        filling: &mut Filling,
    ) -> Result<(), RouteError> {
        let id = run.1;
        if let Some(labels) = &filling.within
            && !Box::pin(self.is_ordinary_with(id, labels)).await?
        {
            return Ok(());
        }
        let kinds = filling.kinds.iter().copied();
        let request = Request::Waits(Box::new(RunWaits {
            kinds: kinds.filter(|kind| *kind != WaitKind::Diverged).collect(),
            diverged: filling.kinds.contains(&WaitKind::Diverged),
            all_doubts: filling.all_doubts,
            after,
            limit: filling.left(),
        }));
        let response = Box::pin(self.routing.send(id, &request)).await;
        let error = match response.and_then(|response| run_of(id, response)) {
            Ok(Some(rendered)) => {
                let waits: Vec<Box<RawValue>> =
                    serde_json::from_slice(&rendered.text).map_err(RouteError::internal)?;
                filling
                    .waits
                    .extend(waits.into_iter().map(|wait| (run, wait)));
                return Ok(());
            }
            // Retention removed the run in the meantime.
            Ok(None) => return Ok(()),
            Err(error) => error,
        };
        match error.kind {
            ErrorKind::Damaged | ErrorKind::Internal => {
                tracing::error!(run_id = %id, cause = error.cause, "the waits of a run cannot be read");
                Ok(())
            }
            _ => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_is_read_as_it_was_written() {
        let run = (Timestamp(1_700_000_000_000_001), RunId::from_key("", "k"));
        for step in ["pay", "page.3.ask", "hotel:undo"] {
            let step = Address::new(step);
            let position = WaitPosition { run, step };
            assert_eq!(WaitPosition::parse(&position.to_string()), Some(position));
        }
        let id = run.1.to_string();
        for text in [
            String::new(),
            id.clone(),
            format!("17.{id}"),
            format!("17.{id}."),
            format!("17.{id}.a b"),
            format!("-17.{id}.a"),
            format!("+17.{id}.a"),
            format!(".{id}.a"),
            format!("9999999999999999999.{id}.a"),
            format!("17.{}.a", id.to_uppercase()),
            format!("17.{}.a", id.replace('-', "")),
            format!("17.{id}.{}", "a".repeat(ADDRESS_BYTES + 1)),
        ] {
            assert_eq!(WaitPosition::parse(&text), None, "{text}");
        }
    }
}
