//! The features that a cluster may use only once all of its nodes run a release that knows them, which matters during a
//! rolling upgrade.

/// Something that a node of an earlier release would not understand. A caller asks
/// [`RunStore::supports`](crate::RunStore::supports) or [`RunStore::begin_using`](crate::RunStore::begin_using) first.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterFeature {
    /// The table [`THREADS`](crate::tables::THREADS).
    LargeTables,
    /// The events that were added after the released ones (*additions*). An older node would take over a run without
    /// knowing about its reconciling or the terms of its approvals.
    Additions,
    /// Values in chunks. An earlier node could not read them, so [`RunStore::begin_using`](crate::RunStore::begin_using)
    /// must lock it out before the first one is written. Every release with additions has chunks too.
    Chunks,
}
