//! What starts runs, and when: requests, stored plans, schedules, hooks, subscriptions, concurrency keys and threads.

pub(crate) mod concurrency;
pub mod hooks;
pub mod notify;
pub mod passes;
pub mod schedules;
pub(crate) mod services;
pub(crate) mod source;
pub mod stored_plans;
pub(crate) mod submit;
pub(crate) mod threads;
