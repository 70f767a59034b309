//! Access control: who a caller is, what it may do, and which origins may send requests.

pub(super) mod any_origin;
pub(super) mod auth;
pub(super) mod bound;
pub(super) mod cors;
pub(super) mod decider;
pub(super) mod doors;
pub(super) mod expiry;
pub(super) mod issuers;
pub(super) mod roles;
pub(super) mod room;
pub(super) mod streams;
