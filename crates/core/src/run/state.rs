//! What a run consists of: its folded facts, the state of its live actor, and what readers add to their copy.

pub(super) mod catalog;
pub(super) mod children;
pub(super) mod equality;
pub(super) mod ledger;
pub(super) mod part;
pub(super) mod status;
pub(super) mod step;
pub(super) mod undos;
