//! `crane check --server`: checks the runs and events that the API of a node returns.
//!
//! ```text
//!   GET /runs, page by page, newest first ──> each run once ──> GET /runs/ID, GET /runs/ID/events
//!   GET /runs?parent=ID, in the same way <── a run that has requested a child
//! ```
//!
//! Nodes keep working meanwhile. New runs shift the pages, so that some runs are listed twice, which the
//! order of the list shows; a run that made progress between its two responses is read again. One page
//! and the events of a few runs are in memory.

use crane_api_types::{ErrorType, Event, Run};
use crane_client::{Client, Error, RunQuery, StatusCode};
use crane_core::run::order::{Mark, Order};
use crane_core::{RunId, Timestamp, limits};
use crane_store::embedded::{Finding, Report};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use super::super::failure::Failure;

/// Runs of a page.
const PAGE: usize = 50;

/// Verifies all runs and events that a server returns.
///
/// # Errors
/// When the server cannot be reached or refuses access. Wrong data is a finding, not an error.
pub(super) async fn verify(client: &Client) -> Result<Report, Failure> {
    let mut check = Check {
        client,
        report: Report::default(),
        left_out: 0,
        parent: None,
        parents: Vec::new(),
    };
    check.walk().await?;
    while let Some(parent) = check.parents.pop() {
        check.parent = Some(parent);
        check.walk().await?;
    }
    Ok(check.finish())
}

struct Check<'a> {
    client: &'a Client,
    report: Report,
    left_out: usize,
    /// The run whose children are being listed.
    parent: Option<RunId>,
    /// The runs whose children are still to be listed.
    parents: Vec<RunId>,
}

/// The result of checking one run: the number of its events, whether it has children, and what is wrong with it.
#[derive(Default)]
struct Look {
    events: u64,
    has_children: bool,
    findings: Vec<String>,
}

impl Check<'_> {
    async fn walk(&mut self) -> Result<(), Failure> {
        let mut offset = 0;
        // The oldest run seen so far.
        let mut last: Option<(Timestamp, RunId)> = None;
        loop {
            let listing = self.client.runs(&page_at(self.parent, offset)).await?;
            let page = listing.runs;
            let mut before: Option<(Timestamp, RunId)> = None;
            let mut unchecked = Vec::new();
            for listed in &page {
                let place = (listed.created_at, listed.run_id);
                if before.is_some_and(|before| place >= before) {
                    let detail = "it is listed after an older run, or twice";
                    self.find(Some(listed.run_id), detail.to_owned());
                }
                before = Some(place);
                if last.is_none_or(|last| place < last) {
                    last = Some(place);
                    unchecked.push(listed);
                }
            }
            let looks = stream::iter(&unchecked).map(|listed| self.run(listed, offset));
            let looks: Vec<Look> = looks.buffered(limits::PARALLEL_READS).try_collect().await?;
            for (listed, look) in unchecked.into_iter().zip(looks) {
                self.add(listed.run_id, look);
            }
            if page.len() < PAGE {
                return Ok(());
            }
            offset += page.len();
        }
    }

    /// Checks a run that was listed on the page starting at `offset`.
    async fn run(&self, listed: &Run, offset: usize) -> Result<Look, Failure> {
        let mut looks = 1;
        let finding = loop {
            match self.look(listed, looks == limits::CHECK_LOOKS).await {
                Ok(Some(look)) => return Ok(look),
                Ok(None) => looks += 1,
                Err(error) if error.is(ErrorType::RunNotFound) => {
                    // Ended runs are removed when they are old.
                    let is_listed = self.is_listed(listed.run_id, offset).await?;
                    break is_listed.then(|| "it is listed, but reading it gives 404".to_owned());
                }
                Err(error) if is_of_the_run(&error) => {
                    break Some(format!("it cannot be read: {error}"));
                }
                Err(error) => return Err(error.into()),
            }
        };
        Ok(Look {
            findings: Vec::from_iter(finding),
            ..Look::default()
        })
    }

    fn add(&mut self, id: RunId, look: Look) {
        self.report.runs += 1;
        self.report.events += look.events;
        self.parents.extend(look.has_children.then_some(id));
        for detail in look.findings {
            self.find(Some(id), detail);
        }
    }

    /// `None` when the run made progress between two responses and has to be read again.
    async fn look(&self, listed: &Run, is_last: bool) -> Result<Option<Look>, Error> {
        let id = listed.run_id;
        let run = self.client.run(id).await?;
        let events = self.client.events_so_far(id).await?;
        let mut look = Look::default();
        let mut order = Order::default();
        for event in &events {
            look.event(id, event, &mut order);
        }
        if order.seq() > run.seq && !is_last {
            return Ok(None);
        }
        look.compare(listed, &run, &order);
        Ok(Some(look))
    }

    /// Whether a run is still in a page from `offset` on, or in the next one, to which new runs may
    /// have moved it.
    async fn is_listed(&self, id: RunId, offset: usize) -> Result<bool, Failure> {
        for offset in [offset, offset + PAGE] {
            let page = self.client.runs(&page_at(self.parent, offset)).await?.runs;
            if page.iter().any(|run| run.run_id == id) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn find(&mut self, run: Option<RunId>, detail: String) {
        if self.report.findings.len() >= limits::FINDINGS {
            self.left_out += 1;
            return;
        }
        self.report.findings.push(Finding {
            file: "runs".to_owned(),
            offset: None,
            run,
            detail,
        });
    }

    fn finish(mut self) -> Report {
        if self.left_out > 0 {
            self.report.findings.push(Finding {
                file: "runs".to_owned(),
                offset: None,
                run: None,
                detail: format!("{} more findings are left out", self.left_out),
            });
        }
        self.report
    }
}

impl Look {
    fn event(&mut self, run: RunId, event: &Event, order: &mut Order) {
        self.events += 1;
        self.has_children |= event.kind == "child_requested";
        let (seq, round) = (event.seq, event.round);
        order.take(seq, Mark::named(&event.kind, round), |detail| {
            self.findings.push(detail);
        });
        if event.run_id != run {
            let detail = format!("event {seq} belongs to run {}", event.run_id);
            self.findings.push(detail);
        }
        if round != order.round() {
            let detail = format!("event {seq} of round {} has round {round}", order.round());
            self.findings.push(detail);
        }
    }

    fn compare(&mut self, listed: &Run, run: &Run, order: &Order) {
        let seq = order.seq();
        if run.run_id != listed.run_id {
            self.findings
                .push(format!("the server returned run {} instead", run.run_id));
        }
        if run.seq < listed.seq {
            let detail = format!(
                "the list has its event {}, the run itself ends with event {}",
                listed.seq, run.seq
            );
            self.findings.push(detail);
        }
        if seq < run.seq {
            let detail = format!(
                "its last event is {}, but the server returned events up to {seq}",
                run.seq
            );
            self.findings.push(detail);
        }
        for (seen, status) in [(run.seq, run.status), (listed.seq, listed.status)] {
            let ended = status.is_ended().then_some(status);
            if seen == seq && ended != order.ended() {
                let detail = format!("its status {} contradicts its events", status.as_str());
                self.findings.push(detail);
                return;
            }
        }
    }
}

fn page_at(parent: Option<RunId>, offset: usize) -> RunQuery {
    RunQuery {
        parent,
        limit: PAGE,
        offset,
        ..RunQuery::default()
    }
}

/// Whether an error is about the run that was asked for, not about the server.
fn is_of_the_run(error: &Error) -> bool {
    match error {
        Error::Refused(refusal) => {
            refusal.status.is_server_error() && refusal.status != StatusCode::SERVICE_UNAVAILABLE
        }
        Error::Invalid { .. } => true,
        Error::Address { .. }
        | Error::Token(_)
        | Error::Certificates(_)
        | Error::Unreachable { .. }
        | Error::Untrusted { .. }
        | Error::Lost { .. }
        | Error::TimedOut { .. }
        | Error::Random(_) => false,
    }
}
