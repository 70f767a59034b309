//! The features that a cluster may use only when none of its nodes has a release without them.

/// Something that a node of an earlier release would not understand. A caller asks
/// [`RunStore::supports`](crate::RunStore::supports) or [`RunStore::begin_using`](crate::RunStore::begin_using) first.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterFeature {
    /// The table [`THREADS`](crate::tables::THREADS).
    LargeTables,
    /// The additions to the released events. An earlier node would take a run over without its reconciling or the terms
    /// of its approvals.
    Additions,
    /// Values in chunks. An earlier node could not read them, so [`RunStore::begin_using`](crate::RunStore::begin_using)
    /// must lock it out before the first one is written. Every release with additions has chunks too.
    Chunks,
}
