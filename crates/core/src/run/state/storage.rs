//! Two wrappers for the fields of a run.
//!
//! Most runs use few features, so `Sparse` allocates the state of a feature only when a run first changes it. Tests
//! check that a live run equals the fold of its events, and `Unfolded` exempts a field such as a cache from that
//! comparison.

use std::ops::{Deref, DerefMut};
use std::sync::OnceLock;

/// The state of a feature before a run has used it.
pub(in crate::run) trait Unused: Clone + 'static {
    /// That state, shared by all runs.
    fn unused() -> &'static Self;
}

/// The state of a feature, allocated by its first change. Until then a run has nothing to build, clone or drop for it.
///
/// Every mutable access counts as a change, so code on the path of all runs asks [`Sparse::is_used`] first.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Sparse<T>(Option<Box<T>>);

impl<T> Sparse<T> {
    pub(in crate::run) fn is_used(&self) -> bool {
        self.0.is_some()
    }
}

impl<T> Default for Sparse<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<T: Unused> Deref for Sparse<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.as_deref().unwrap_or_else(|| T::unused())
    }
}

impl<T: Unused> DerefMut for Sparse<T> {
    fn deref_mut(&mut self) -> &mut T {
        self.0.get_or_insert_with(|| Box::new(T::unused().clone()))
    }
}

/// A field that is not restored when a run is rebuilt from its events. It compares equal to any other value, so the
/// types around it can derive their equality, and a new field is compared unless it is declared like this.
#[derive(Clone, Debug, Default)]
pub(in crate::run) struct Unfolded<T>(T);

/// A cached value that is computed from the run's folded state on first use.
pub(in crate::run) type Memo<T> = Unfolded<OnceLock<T>>;

impl<T> PartialEq for Unfolded<T> {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl<T> Deref for Unfolded<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T> DerefMut for Unfolded<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.0
    }
}
