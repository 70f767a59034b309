//! Translates between [`ClusterFeature`], a feature that may be used only once all nodes know it, and the older methods
//! of [`RunStore`] that each concern one such feature. Those methods are *released*: they are public API and must keep
//! working.
//!
//! The store of a third party implements only the released methods, and gets the others from the functions here. Our
//! stores implement [`RunStore::supports`], and get the released queries from `released_queries!`.

use futures_core::future::BoxFuture;

use crate::features::Announcement;
use crate::{ClusterFeature, Error, RunStore};

/// The default of [`RunStore::supports`]. A feature that has no released method is not supported.
pub(crate) fn supports<S: RunStore + ?Sized>(
    store: &S,
    feature: ClusterFeature,
) -> BoxFuture<'_, Result<bool, Error>> {
    match feature.announcement() {
        Announcement::LargeTables => store.keeps_large_tables(),
        Announcement::Additions => store.keeps_additions(),
        Announcement::Level(_) => Box::pin(std::future::ready(Ok(false))),
    }
}

/// The default of [`RunStore::begin_using`].
pub(crate) fn begin_using<S: RunStore + ?Sized>(
    store: &S,
    feature: ClusterFeature,
) -> BoxFuture<'_, Result<bool, Error>> {
    if feature == ClusterFeature::Chunks {
        store.begin_chunks()
    } else {
        store.supports(feature)
    }
}

/// Implements the released queries by [`RunStore::supports`]. The store must define that method, since its default calls
/// these.
macro_rules! released_queries {
    () => {
        fn keeps_large_tables(
            &self,
        ) -> futures_core::future::BoxFuture<'_, Result<bool, $crate::Error>> {
            self.supports($crate::ClusterFeature::LargeTables)
        }

        fn keeps_additions(
            &self,
        ) -> futures_core::future::BoxFuture<'_, Result<bool, $crate::Error>> {
            self.supports($crate::ClusterFeature::Additions)
        }
    };
}
pub(crate) use released_queries;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::double::Double;
    use crate::memory::MemoryStore;

    /// Refuses chunks by the released method.
    #[derive(Debug)]
    struct WithoutChunks(MemoryStore);

    impl Double for WithoutChunks {
        fn inner(&self) -> &dyn RunStore {
            &self.0
        }

        fn begin_chunks(&self) -> BoxFuture<'_, Result<bool, Error>> {
            Box::pin(std::future::ready(Ok(false)))
        }
    }

    #[tokio::test]
    async fn features_and_released_methods_agree() {
        let store = WithoutChunks(MemoryStore::new());
        for feature in [ClusterFeature::LargeTables, ClusterFeature::Additions] {
            assert!(supports(&store, feature).await.unwrap());
            assert!(begin_using(&store, feature).await.unwrap());
        }
        assert!(!begin_using(&store, ClusterFeature::Chunks).await.unwrap());
        assert!(!store.begin_using(ClusterFeature::Chunks).await.unwrap());
    }
}
