//! Lists runs, including the kinds that lists normally hide, such as the deliveries of notifications. These are shown
//! when the filter names one of their own labels.

use std::cmp::Reverse;

use crane_core::run::RunKind;
use crane_core::run::view::Lineage;
use crane_store::{Error, Filter, Listing, Page, RunStore};

/// A page of runs. A filter on a label of a hidden kind finds both the runs of that kind and the runs to which users
/// gave this label.
pub(crate) async fn list(
    store: &dyn RunStore,
    filter: Filter,
    page: Page,
) -> Result<Listing, Error> {
    let stored = filter
        .labels
        .iter()
        .find_map(|(key, _)| RunKind::index_of(key));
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
