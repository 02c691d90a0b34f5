//! The `[search]` settings.

use std::path::PathBuf;

use super::Secret;

/// The `[search]` settings, which select the search engine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SearchSettings {
    /// The URL of an OpenSearch cluster, or `None` to use the embedded engine.
    pub opensearch_url: Option<String>,
    /// The user name for HTTP basic authentication.
    pub username: Option<String>,
    /// The password that belongs to `username`.
    pub password: Option<Secret>,
    /// The PEM file with the certificate authorities to trust instead of the system's.
    pub ca_file: Option<PathBuf>,
    /// The timeout of a request to OpenSearch, in milliseconds.
    pub timeout_ms: u64,
    /// The number of primary shards of each new OpenSearch index.
    pub shards: u64,
}
