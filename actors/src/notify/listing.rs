//! Lists deliveries by their label. Otherwise stores leave them out of lists as they do child runs.

use std::cmp::Reverse;

use crane_core::notify::{STORED_LABEL, finds_deliveries};
use crane_core::run::view::Lineage;
use crane_store::{Error, Filter, Listing, Page, RunStore};

/// A page of runs. A label of deliveries finds both those and the runs that users gave this label.
pub(crate) async fn list(
    store: &dyn RunStore,
    filter: Filter,
    page: Page,
) -> Result<Listing, Error> {
    let is_named = |(key, _): &(String, String)| finds_deliveries(key);
    if filter.lineage != Lineage::TopLevel || !filter.labels.iter().any(is_named) {
        return store.list(filter, page).await;
    }
    let mut deliveries = filter.clone();
    deliveries.lineage = Lineage::Any;
    let stored = (STORED_LABEL.to_owned(), String::new());
    deliveries.labels.push(stored);
    let through = Page {
        offset: 0,
        limit: page.offset.saturating_add(page.limit),
        ..page
    };
    let mut both = store.list(deliveries, through).await?;
    let others = store.list(filter, through).await?;
    both.total += others.total;
    both.runs.extend(others.runs);
    both.runs
        .sort_by_key(|(id, summary)| Reverse((summary.created_at, *id)));
    both.runs.truncate(through.limit);
    both.runs.drain(..page.offset.min(both.runs.len()));
    Ok(both)
}
