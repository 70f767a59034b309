//! Work on many runs: bulk actions, erasures and evaluations, which are runs themselves, and the retention of files.

pub(crate) mod bulk;
mod case_record;
pub(crate) mod doubts;
pub mod erasure;
pub(crate) mod evaluation;
pub(crate) mod file_sweeper;
pub(crate) mod job;
pub(crate) mod kept_undos;
pub(crate) mod rewinds;
pub(crate) mod services;
