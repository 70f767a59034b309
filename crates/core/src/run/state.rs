//! What a run consists of: its folded facts, the state of its live actor, and what readers add to their copy.

pub(super) mod bodies;
pub(super) mod children;
mod decisions;
pub(super) mod drops;
pub(super) mod equal_calls;
pub(super) mod facts;
pub(super) mod kind;
pub(super) mod ledger;
pub(super) mod live;
pub(super) mod notes;
pub(super) mod part;
pub(super) mod provider_errors;
pub(super) mod proxy;
pub(super) mod queuing;
pub(super) mod readers;
mod record;
pub(super) mod skipped;
pub(super) mod status;
pub(super) mod step;
pub(super) mod storage;
pub(super) mod subjects;
pub(super) mod undos;
pub(super) mod versions;
pub(super) mod wait;
pub(super) mod warnings;
pub(super) mod workflows;
