//! Lists deliveries by their label. Otherwise stores leave them out of lists as they do child runs.

use crane_core::notify::{STORED_LABEL, SUBSCRIPTION_LABEL};
use crane_core::run::view::Lineage;
use crane_store::{Error, Filter, Listing, Page, RunStore};

/// A page of runs. The label `subscription` finds deliveries, or if there are none the runs that users gave this label.
pub(crate) async fn list(
    store: &dyn RunStore,
    filter: Filter,
    page: Page,
) -> Result<Listing, Error> {
    let is_named = |(key, _): &(String, String)| key == SUBSCRIPTION_LABEL;
    if filter.lineage == Lineage::TopLevel && filter.labels.iter().any(is_named) {
        let mut deliveries = filter.clone();
        deliveries.lineage = Lineage::Any;
        let stored = (STORED_LABEL.to_owned(), String::new());
        deliveries.labels.push(stored);
        let listing = store.list(deliveries, page).await?;
        if listing.total > 0 || !listing.runs.is_empty() {
            return Ok(listing);
        }
    }
    store.list(filter, page).await
}
