//! Reading a whole list of runs, a page at a time.

use futures_core::stream::BoxStream;
use futures_util::{StreamExt as _, stream};

use crate::{Listing, Page, Position};

/// A page of runs in any form, for [`pages`].
pub trait Paged {
    /// The position of the run at `index`, if the page is that long.
    fn position(&self, index: usize) -> Option<Position>;
}

impl Paged for Listing {
    fn position(&self, index: usize) -> Option<Position> {
        let (run, summary) = self.runs.get(index)?;
        Some((summary.created_at, *run))
    }
}

/// Streams the pages of `limit` runs that `list` returns, continuing from the position `before`. Each page is read only
/// on demand. The stream ends after an error, or after the first page that is not full, which may be empty.
pub fn pages<'a, P, E, F>(
    before: Option<Position>,
    limit: usize,
    list: impl Fn(Page) -> F + Send + 'a,
) -> BoxStream<'a, Result<P, E>>
where
    P: Paged,
    F: Future<Output = Result<P, E>> + Send + 'a,
{
    let behind = move |before| Page {
        before,
        ..Page::new(0, limit)
    };
    let pages = stream::try_unfold(Some(behind(before)), move |page| {
        let read = page.map(&list);
        async move {
            let Some(read) = read else { return Ok(None) };
            let listed = read.await?;
            let last = listed.position(limit.saturating_sub(1));
            Ok(Some((listed, last.map(|last| behind(Some(last))))))
        }
    });
    pages.boxed()
}
