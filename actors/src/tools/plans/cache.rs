//! A bounded LRU cache whose keys are JSON texts. It holds parsed and compiled plans.

use std::sync::{Mutex, MutexGuard, PoisonError};

use crane_core::{Json, limits};
use lru::LruCache;
use xxhash_rust::xxh3::xxh3_64;

/// A cache that drops what was not used for the longest time.
#[derive(Debug)]
pub(super) struct TextCache<V> {
    /// The entries, and the bytes of their texts.
    state: Mutex<(Entries<V>, usize)>,
    most_bytes: usize,
}

/// Entries by the hash of their text. A client can make hashes collide, so the text is always compared, and a
/// collision only evicts an entry.
type Entries<V> = LruCache<u64, (Json, V)>;

impl<V: Clone> TextCache<V> {
    /// A cache of [`limits::PLAN_CACHE`] entries and `most_bytes` of text. It keeps the newest whatever its size.
    pub(super) fn new(most_bytes: usize) -> Self {
        let state = Mutex::new((LruCache::unbounded(), 0));
        Self { state, most_bytes }
    }

    pub(super) fn get(&self, text: &str) -> Option<V> {
        let hash = xxh3_64(text.as_bytes());
        let (entries, _) = &mut *self.lock();
        let (known, value) = entries.get(&hash)?;
        (known.as_str() == text).then(|| value.clone())
    }

    pub(super) fn put(&self, text: Json, value: V) {
        let hash = xxh3_64(text.as_str().as_bytes());
        let (entries, bytes) = &mut *self.lock();
        *bytes += text.size();
        let replaced = entries.put(hash, (text, value));
        *bytes -= replaced.map_or(0, |(old, _)| old.size());
        while entries.len() > limits::PLAN_CACHE || entries.len() > 1 && *bytes > self.most_bytes {
            *bytes -= entries.pop_lru().map_or(0, |(_, (old, _))| old.size());
        }
    }

    fn lock(&self) -> MutexGuard<'_, (Entries<V>, usize)> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(number: usize) -> Json {
        Json::from_string(format!("{number:010}"))
    }

    #[test]
    fn an_entry_that_is_used_outlives_those_that_are_not() {
        let cache = TextCache::new(usize::MAX);
        for number in 0..=limits::PLAN_CACHE {
            cache.put(text(number), number);
            assert_eq!(cache.get(text(0).as_str()), Some(0));
        }
        assert_eq!(cache.get(text(1).as_str()), None);
    }

    #[test]
    fn the_oldest_entries_make_room_for_more_bytes() {
        let cache = TextCache::new(2 * text(0).size());
        for number in [0, 1, 2, 3, 3, 3] {
            cache.put(text(number), number);
        }
        assert_eq!(cache.get(text(1).as_str()), None);
        assert_eq!(cache.get(text(2).as_str()), Some(2));
    }

    #[test]
    fn another_text_with_the_same_hash_is_not_found() {
        let cache = TextCache::new(usize::MAX);
        cache.lock().0.put(xxh3_64(b"1"), (text(2), 2));
        assert_eq!(cache.get("1"), None);
    }
}
