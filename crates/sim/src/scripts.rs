//! Scripted simulation tests. The same seed behaves differently after each commit, so a bug that a seed found is kept
//! here as a fixed sequence of steps.

mod commands;
mod controls;
mod erasure;
mod outages;
mod partitions;
mod races;
mod undos;

use futures_util::future::BoxFuture;

/// A test that sets up its own cluster. All the usual invariants are checked too.
pub(crate) struct Script {
    pub(crate) name: &'static str,
    pub(crate) play: fn() -> BoxFuture<'static, ()>,
    /// For a negative control, text that must appear in the violation with which the script fails.
    pub(crate) violation: Option<&'static str>,
}

macro_rules! scripts {
    ($($module:ident::$name:ident $(=> $violation:literal)?,)*) => {
        &[$(Script {
            name: concat!(stringify!($module), "::", stringify!($name)),
            play: || Box::pin($module::$name()),
            violation: [$($violation)?].first().copied(),
        }),*]
    };
}

pub(crate) const SCRIPTS: &[Script] = scripts![
    commands::a_handover_fails_no_retry,
    commands::a_panic_does_not_repeat_a_command,
    controls::a_store_without_fences_is_found => "was written by a former owner",
    controls::fences_refuse_a_former_owner,
    controls::a_second_payment_is_found => "has paid twice",
    controls::a_thread_is_found => "failed to spawn thread",
    erasure::a_late_fork_is_erased_after_a_kill,
    erasure::a_late_fork_is_erased_after_an_outage,
    outages::a_conversation_outlasts_failed_reads,
    outages::a_daily_budget_outlasts_failed_reads,
    partitions::workers_get_tasks_across_a_cut_link,
    races::a_lost_signal_is_found => "has lost a signal",
    races::a_step_under_a_dropped_call_is_found => "under a dropped call",
    races::an_undo_beside_its_body_is_found => "while its body runs",
    undos::a_late_result_outlasts_the_undo,
    undos::a_payment_that_no_worker_took_is_not_refunded,
];
