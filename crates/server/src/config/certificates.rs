//! Checks the certificates and keys that settings name: each file must exist and be valid, and a key
//! must belong to its certificate. Only a server reads them: a key is for the node alone.

use std::path::Path;

use super::Config;
use super::reader::Reader;
use crate::server::tls;

/// Reports each file that cannot be used.
pub(super) fn check(reader: &mut Reader, config: &Config) {
    if let Some(files) = &config.api.tls {
        pair(reader, [tls::CERT, tls::KEY], &files.cert, &files.key);
    }
    if let Some(files) = &config.cluster.tls {
        let names = ["cluster.tls_cert", "cluster.tls_key"];
        pair(reader, names, &files.cert, &files.key);
        checked(reader, tls::authority("cluster.tls_ca", &files.ca));
    }
    let postgres = config.store.postgres.as_ref();
    if let Some(file) = postgres.and_then(|postgres| postgres.ca.as_deref()) {
        checked(reader, tls::authority("store.ca", file));
    }
}

fn pair(reader: &mut Reader, [cert, key]: [&'static str; 2], chain: &Path, private: &Path) {
    let read_chain = checked(reader, tls::chain(cert, chain));
    let read_key = checked(reader, tls::private_key(key, private));
    if let (Some(certificates), Some(private_key)) = (read_chain, read_key) {
        let files = (chain, private);
        checked(reader, tls::fitting(key, files, certificates, private_key));
    }
}

/// The value that was read; an error is reported to `reader`.
fn checked<T>(reader: &mut Reader, read: Result<T, tls::Error>) -> Option<T> {
    read.map_err(|error| {
        let tls::Error {
            setting,
            file,
            problem,
        } = error;
        reader.complain(setting, format!("{file:?} {problem}"));
    })
    .ok()
}
