//! Scripted tests. A seed means something else after each commit, so what one has found is kept here, step by step.

mod commands;
mod controls;
mod erasure;
mod outages;
mod partitions;
mod undos;

use futures_util::future::BoxFuture;

/// A test that sets up its own cluster. All invariants hold in it, too.
pub(crate) struct Script {
    pub(crate) name: &'static str,
    pub(crate) play: fn() -> BoxFuture<'static, ()>,
    /// For a negative control, a part of the violation with which it must fail.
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
    undos::a_late_result_outlasts_the_undo,
    undos::a_payment_that_no_worker_took_is_not_refunded,
];
