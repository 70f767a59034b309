//! The settings for which the released structs have no field.
//!
//! Programs construct `Config`, `StoreConfig` and [`PostgresConfig`] by naming all their fields, so none of them can get
//! another one. `store.durable_without_fsync` is therefore kept in a private flag of the database's URL. It describes
//! that one database, and ends when the URL is replaced.

use crate::config::PostgresConfig;

impl PostgresConfig {
    /// Whether the server's storage keeps commits without `fsync` and `full_page_writes`.
    #[doc(hidden)]
    pub fn is_durable_without_fsync(&self) -> bool {
        self.url.compat_flag
    }

    /// Sets `store.durable_without_fsync`.
    pub(crate) fn with_durable_without_fsync(mut self, is_durable: bool) -> Self {
        self.url.compat_flag = is_durable;
        self
    }
}
