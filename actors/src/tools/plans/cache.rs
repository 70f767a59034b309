//! A bounded cache by JSON text.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crane_core::{Json, limits};
use xxhash_rust::xxh3::xxh3_64;

/// A cache in two generations: what was not used during one filling of the younger is dropped.
#[derive(Debug)]
pub(super) struct TextCache<V> {
    generations: Mutex<Generations<V>>,
}

/// Entries by the hash of their text. A client can make hashes collide, so the text is always compared, and a
/// collision only evicts an entry.
#[derive(Debug)]
struct Generations<V> {
    young: HashMap<u64, (Json, V)>,
    old: HashMap<u64, (Json, V)>,
    /// Bytes of the texts that have come into `young`.
    bytes: usize,
    most_bytes: usize,
}

impl<V: Clone> TextCache<V> {
    /// A cache whose generations each end with [`limits::PLAN_CACHE`]` / 2` entries or with `most_bytes` of text.
    pub(super) fn new(most_bytes: usize) -> Self {
        Self {
            generations: Mutex::new(Generations {
                young: HashMap::new(),
                old: HashMap::new(),
                bytes: 0,
                most_bytes,
            }),
        }
    }

    pub(super) fn get(&self, text: &str) -> Option<V> {
        let hash = xxh3_64(text.as_bytes());
        let mut generations = self.lock();
        if let Some((known, value)) = generations.young.get(&hash) {
            return (known.as_str() == text).then(|| value.clone());
        }
        let (known, value) = generations.old.remove(&hash)?;
        (known.as_str() == text).then(|| {
            generations.insert(hash, known, value.clone());
            value
        })
    }

    pub(super) fn put(&self, text: Json, value: V) {
        let hash = xxh3_64(text.as_str().as_bytes());
        self.lock().insert(hash, text, value);
    }

    fn lock(&self) -> MutexGuard<'_, Generations<V>> {
        self.generations
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

impl<V> Generations<V> {
    fn insert(&mut self, hash: u64, text: Json, value: V) {
        if self.young.len() >= limits::PLAN_CACHE / 2 || self.bytes >= self.most_bytes {
            self.old = std::mem::take(&mut self.young);
            self.bytes = 0;
        }
        self.bytes = self.bytes.saturating_add(text.size());
        self.young.insert(hash, (text, value));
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
    fn a_generation_ends_with_its_bytes() {
        let cache = TextCache::new(20);
        for number in 0..5 {
            cache.put(text(number), number);
        }
        assert_eq!(cache.get(text(1).as_str()), None);
        assert_eq!(cache.get(text(2).as_str()), Some(2));
    }

    #[test]
    fn another_text_with_the_same_hash_is_not_found() {
        let cache = TextCache::new(usize::MAX);
        cache.lock().insert(xxh3_64(b"1"), text(2), 2);
        assert_eq!(cache.get("1"), None);
    }
}
