//! Defers waking another thread until a whole series of items was handed to it.
//!
//! A store's thread that is woken at the first write syncs that write alone, and the others must wait for a second
//! sync.

use std::cell::RefCell;

type Wakes = Vec<Box<dyn FnOnce()>>;

thread_local! {
    /// The deferred wake-ups. It is set inside of [`wake_together`].
    static PUT_OFF: RefCell<Option<Wakes>> = const { RefCell::new(None) };
}

/// Runs `wake` now, or at the end of the [`wake_together`] that this thread is in.
pub fn wake(wake: impl FnOnce() + 'static) {
    match PUT_OFF.try_with(|wakes| wakes.borrow().is_some()) {
        Ok(true) => PUT_OFF.with_borrow_mut(|wakes| {
            wakes.get_or_insert_default().push(Box::new(wake));
        }),
        Ok(false) | Err(_) => wake(),
    }
}

/// Runs `series`, and then the wakes that it has asked for, also if it panics. It must not wait for a store.
pub fn wake_together<T>(series: impl FnOnce() -> T) -> T {
    let _outer = Outer(PUT_OFF.replace(Some(Vec::new())));
    series()
}

/// Holds the deferred wake-ups of the enclosing series. When dropped, it restores them and runs those of the inner
/// series.
struct Outer(Option<Wakes>);

impl Drop for Outer {
    fn drop(&mut self) {
        let wakes = PUT_OFF.replace(self.0.take());
        wakes.into_iter().flatten().for_each(|wake| wake());
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::panic::{AssertUnwindSafe, catch_unwind};
    use std::rc::Rc;

    use super::*;

    #[test]
    fn wakes_come_at_the_end_of_their_series_even_if_it_panics() {
        let woken = Rc::new(Cell::new(0));
        let ask = || {
            let woken = woken.clone();
            wake(move || woken.set(woken.get() + 1));
        };
        wake_together(|| {
            ask();
            ask();
            assert_eq!(woken.get(), 0);
        });
        assert_eq!(woken.get(), 2);
        let series = || {
            ask();
            panic!("in the series");
        };
        assert!(catch_unwind(AssertUnwindSafe(|| wake_together(series))).is_err());
        assert_eq!(woken.get(), 3);
        ask();
        assert_eq!(woken.get(), 4);
    }
}
