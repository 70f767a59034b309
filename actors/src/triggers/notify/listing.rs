//! Lists deliveries and replays by their labels. Otherwise stores leave them out of lists as they do child runs.

use std::cmp::Reverse;

use crane_core::run::view::Lineage;
use crane_core::{notify, replay};
use crane_store::{Error, Filter, Listing, Page, RunStore};

/// A page of runs. A label of deliveries or replays finds both those and the runs that users gave this label.
pub(crate) async fn list(
    store: &dyn RunStore,
    filter: Filter,
    page: Page,
) -> Result<Listing, Error> {
    let finds = |(key, _): &(String, String)| {
        let deliveries = notify::finds_deliveries(key).then_some(notify::STORED_LABEL);
        deliveries.or(replay::finds_replays(key).then_some(replay::LISTED_LABEL))
    };
    let stored = filter.labels.iter().find_map(finds);
    let Some(stored) = stored.filter(|_| filter.lineage == Lineage::TopLevel) else {
        return store.list(filter, page).await;
    };
    let mut hidden = filter.clone();
    hidden.lineage = Lineage::Any;
    hidden.labels.push((stored.to_owned(), String::new()));
    let through = Page {
        offset: 0,
        limit: page.offset.saturating_add(page.limit),
        ..page
    };
    let mut both = store.list(hidden, through).await?;
    let others = store.list(filter, through).await?;
    both.total += others.total;
    both.runs.extend(others.runs);
    both.runs
        .sort_by_key(|(id, summary)| Reverse((summary.created_at, *id)));
    both.runs.truncate(through.limit);
    both.runs.drain(..page.offset.min(both.runs.len()));
    Ok(both)
}
