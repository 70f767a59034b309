//! Scans the catalog, the in-memory index of all runs, for run statistics (*figures*). The scan works in slices, so
//! that writers can take the catalog's lock in between. A *slot* is the number of a run's row in the catalog, and an
//! *order* is a list of slots sorted by creation time.

use crane_core::usage::RunUsage;
use crane_core::{RunId, RunStatus, Timestamp, limits};

use super::Catalog;
use super::list::Rest;
use super::order::{Mask, Selection};
use crate::figures::UNCOUNTED;
use crate::{Filter, Position, id_prefix};

/// The fields of a matching run that statistics need.
#[derive(Debug)]
pub(crate) struct Counted<'a> {
    pub(crate) id: RunId,
    pub(crate) status: RunStatus,
    pub(crate) created_at: Timestamp,
    pub(crate) completed_at: Option<Timestamp>,
    pub(crate) usage: &'a RunUsage,
    pub(crate) code_version: Option<&'a str>,
    /// The value of the label that was asked for.
    pub(crate) label: Option<&'a str>,
}

impl Catalog {
    /// Scans one slice of the runs older than `before`, and calls `count` for each that matches the filter, ignoring
    /// conditions on scores. Returns the position at which to continue, or `None` at the end.
    pub(crate) fn count_slice(
        &self,
        filter: &Filter,
        label: Option<&str>,
        before: Option<Position>,
        mut count: impl FnMut(&Counted<'_>),
    ) -> Option<Position> {
        let labels = self.labels.ids(&filter.stored_labels())?;
        let ids = match &filter.id_prefix {
            Some(prefix) => Some(id_prefix::range(prefix)?),
            None => None,
        };
        let orders = labels.iter().map(|label| self.labels.order(*label));
        let order = orders.min_by_key(|order| order.count(Mask::ANY));
        let rest = Rest::of(filter, &labels);
        let uncounted = UNCOUNTED.map(|key| self.labels.find(key, ""));
        let selection = Selection::of(filter).before(before);
        let mut slots = order
            .unwrap_or(&self.all)
            .descending(&self.slots, selection);
        let mut last = None;
        for _ in 0..limits::FIGURE_SLICE {
            let slot = slots.next()?;
            let row = self.slots.row(slot);
            last = Some(row.key());
            let is_excluded = filter.in_doubt && row.is_certain
                || ids.as_ref().is_some_and(|ids| !ids.contains(&row.run))
                || (uncounted.iter().flatten()).any(|id| self.labels.has_all(row.labels, &[*id]));
            if !is_excluded && self.meets(slot, rest) {
                count(&Counted {
                    id: row.run,
                    status: row.status,
                    created_at: row.created_at,
                    completed_at: row.completed_at(),
                    usage: self.usages.of(slot),
                    code_version: self.usages.version(slot).map(|version| &**version),
                    label: label.and_then(|key| self.labels.value(row.labels, key)),
                });
            }
        }
        last
    }
}
