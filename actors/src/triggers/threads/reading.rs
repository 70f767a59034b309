//! Reads threads for the API: their state, their turns, and lists of threads. Any node can do that, without a worker or
//! an actor. A *line* is a thread's stored queue, a *place* is a run's entry in it, and the *holder* is the run whose
//! turn it is.

use std::collections::BTreeMap;

use crane_core::concurrency::thread::Thread;
use crane_core::{RunId, limits};
use crane_store::RowQuery;
use crane_store::tables::THREADS;
use futures_util::future::try_join_all;

use super::line::{Line, change};
use super::rows::{self, Head, Numbered, Place, Turn};
use super::view::{ThreadPage, ThreadSummary, ThreadView, TurnPage, TurnView};
use crate::support::error::ReadError;
use crate::triggers::services::Services;

/// The view of a thread; `None` if it was never written to, or has expired.
pub(crate) async fn thread(
    services: &Services,
    thread: &Thread,
) -> Result<Option<ThreadView>, ReadError> {
    let line = change(|| async {
        let mut line = Line::read(services, thread.line()).await?;
        line.advance().await?;
        // Check the waiting runs, so that a caller who has just cancelled one does not see it still waiting.
        for place in line.places(limits::THREAD_PAGE).await? {
            if !line.head.holds(place.run) {
                line.check(&place).await?;
            }
        }
        line.advance().await?;
        line.commit().await?;
        line.unlock();
        Ok(line)
    })
    .await?;
    let head = &line.head;
    if head.is_blank() {
        return Ok(None);
    }
    let mut view = ThreadView {
        state: line.state().await?,
        turns: head.turns,
        created_at: Some(head.created_at),
        updated_at: Some(head.updated_at),
        expires_at: head.expires_at(),
        ..ThreadView::empty(thread)
    };
    let mut bytes = 0;
    for place in line.places(limits::THREAD_PAGE).await? {
        let Some(turn) = line.open_turn(&place).await? else {
            continue;
        };
        bytes += turn.size();
        match place.number {
            _ if head.holds(place.run) => view.running = Some(turn),
            Some(_) => view.waiting.push(turn),
            None => view.delayed.push(turn),
        }
        if bytes > limits::THREAD_PAGE_BYTES {
            break;
        }
    }
    view.delayed.sort_by_key(|turn| turn.delayed_until);
    let turns = view.running.iter_mut().chain(&mut view.waiting);
    add_scores(services, turns.chain(&mut view.delayed).collect()).await?;
    Ok(Some(view))
}

/// The run whose turn it is.
pub(crate) async fn holder(services: &Services, line: RunId) -> Result<Option<RunId>, ReadError> {
    let line = Line::current(services, line).await?;
    Ok(line.head.holder.map(|holder| holder.run))
}

/// The runs that have not ended: the holder, and with `others` those that wait or are delayed, in their order.
pub(crate) async fn open_runs(
    services: &Services,
    line: RunId,
    others: bool,
) -> Result<(Option<RunId>, Vec<RunId>), ReadError> {
    change(|| async {
        let mut line = Line::read(services, line).await?;
        line.advance().await?;
        let mut open = match others {
            true => line.check_all().await?,
            false => Vec::new(),
        };
        line.commit().await?;
        open.retain(|place| !line.head.holds(place.run));
        let holder = line.head.holder.map(|holder| holder.run);
        Ok((holder, open.iter().map(|place| place.run).collect()))
    })
    .await
}

/// The latest turns whose numbers are below `before`.
pub(crate) async fn turns(
    services: &Services,
    line: RunId,
    before: Option<u64>,
    limit: usize,
) -> Result<TurnPage, ReadError> {
    let line = Line::current(services, line).await?;
    let (turns, before) = line.latest(before, limit, |_| true).await?;
    let view = |(number, turn)| TurnView::of(Some(number), turn);
    let mut turns: Vec<_> = turns.into_iter().map(view).collect();
    add_scores(services, turns.iter_mut().collect()).await?;
    Ok(TurnPage { turns, before })
}

/// A page of threads after the cursor `after`, optionally filtered by name and tenant.
pub(crate) async fn list(
    services: &Services,
    (name, tenant): (Option<&str>, Option<&str>),
    after: Option<&str>,
    limit: usize,
) -> Result<ThreadPage, ReadError> {
    let mut page = ThreadPage::default();
    if name.is_some_and(|name| Thread::check_name(name).is_err()) {
        return Ok(page);
    }
    let list = rows::listing(tenant.filter(|tenant| !tenant.is_empty()));
    let prefix = name.map_or_else(|| list.clone(), |name| format!("{list}{name}/"));
    let (limit, now) = (
        limit.clamp(1, limits::THREAD_PAGE_MAX),
        services.clock.for_expiry(),
    );
    let is_shown = |head: &Head| {
        let own = head.tenant.as_deref().unwrap_or_default();
        !head.is_blank() && !head.has_expired(now) && tenant.is_none_or(|tenant| tenant == own)
    };
    page.next = after.map(rows::plain);
    for _ in 0..limits::THREAD_LIST_READS {
        let wanted = limit - page.threads.len();
        let query = RowQuery {
            prefix: prefix.clone(),
            ..RowQuery::page(THREADS, &list, page.next.as_deref(), wanted + 1)
        };
        let mut found = services.store.rows(query).await?;
        let has_more = found.len() > wanted;
        found.truncate(wanted);
        let lines = found.iter().filter_map(|row| rows::id_in(&row.key));
        let heads: Vec<_> = lines.map(|line| head_of(services, line)).collect();
        let heads = try_join_all(heads).await?.into_iter();
        page.threads
            .extend(heads.filter(is_shown).map(ThreadSummary::of));
        let last = found.last().filter(|_| has_more);
        page.next = last.map(|row| row.key[list.len()..].to_owned());
        if !has_more || page.threads.len() == limit {
            break;
        }
    }
    Ok(page)
}

async fn head_of(services: &Services, line: RunId) -> Result<Head, ReadError> {
    let head = Line::peek(services, line).await?.head;
    if head.holder.is_none() {
        return Ok(head);
    }
    match Box::pin(Line::current(services, line)).await {
        // One damaged turn must not hide all threads.
        Err(error) if error.is_damage() => Ok(head),
        line => Ok(line?.head),
    }
}

async fn add_scores(services: &Services, turns: Vec<&mut TurnView>) -> Result<(), ReadError> {
    if turns.is_empty() {
        return Ok(());
    }
    let runs = turns.iter().map(|turn| turn.run_id).collect();
    let mut scored = services.store.scores(runs).await?;
    for turn in turns {
        let scores = scored.remove(&turn.run_id).into_iter();
        let scores = scores.flat_map(|scored| scored.scores);
        turn.scores = scores.map(|(name, score)| (name, score.value)).collect();
    }
    Ok(())
}

/// For some numbers, the place and the row of the turn. A retry has both.
type Window = BTreeMap<u64, (Option<Place>, Option<Turn>)>;

impl Line<'_> {
    /// The latest wanted turns with numbers below `before`, oldest first, and the cursor for the next older page.
    /// `is_wanted` sees the newest turn first, and may get a turn without its large values.
    pub(super) async fn latest(
        &self,
        before: Option<u64>,
        limit: usize,
        mut is_wanted: impl FnMut(&Turn) -> bool,
    ) -> Result<(Vec<(u64, Turn)>, Option<u64>), ReadError> {
        let (limit, cleared) = (limit.clamp(1, limits::THREAD_PAGE_MAX), self.head.cleared);
        let mut upto = (self.head.last).min(before.map_or(u64::MAX, |it| it.saturating_sub(1)));
        let (mut turns, mut bytes) = (Vec::new(), 0);
        // Rows are read in ascending order, but few numbers are missing.
        while upto > cleared && turns.len() < limit && bytes <= limits::THREAD_PAGE_BYTES {
            let after = cleared.max(upto.saturating_sub((limit - turns.len()) as u64));
            let mut window = self.window(after, upto).await?;
            while upto > after && bytes <= limits::THREAD_PAGE_BYTES {
                let (place, kept) = window.remove(&upto).unwrap_or_default();
                let open = match &place {
                    Some(place) => self.load(place.run).await?.map(|run| Turn::of(&run)),
                    None => None,
                };
                if let Some(turn) = open.or(kept).filter(&mut is_wanted) {
                    let turn = self.whole_turn(self.with_values(upto, turn).await?).await?;
                    bytes += turn.size();
                    turns.push((upto, turn));
                }
                upto -= 1;
            }
        }
        turns.reverse();
        Ok((turns, (upto > cleared).then_some(upto + 1)))
    }

    /// The turn of a place, as its run stands now.
    async fn open_turn(&self, place: &Place) -> Result<Option<TurnView>, ReadError> {
        let run = self.load(place.run).await?;
        let Some((turn, due)) = run.map(|run| (Turn::of(&run), run.delayed_until())) else {
            return Ok(None);
        };
        let mut view = TurnView::of(place.number, self.whole_turn(turn).await?);
        view.delayed_until = due;
        Ok(Some(view))
    }

    /// Reads the places and turns in a range of numbers. It reads them in the order in which a message moves (waiting,
    /// holder, settled), so it misses none.
    async fn window(&self, after: u64, upto: u64) -> Result<Window, ReadError> {
        let count = usize::try_from(upto - after).unwrap_or(usize::MAX);
        let mut places = self.entries(after, count).await?;
        places.extend(Line::peek(self.services, self.id).await?.head.holder);
        let mut window = Window::new();
        for place in places {
            let number = place.number.unwrap_or_default();
            window.entry(number).or_default().0 = Some(place);
        }
        for (number, turn) in self.numbered(Numbered::Turn, after, count).await? {
            window.entry(number).or_default().1 = Some(turn);
        }
        Ok(window)
    }
}
