//! The `[archive]`, `[log_archive]` and `[analytics]` settings, and the options for reaching a bucket.

use std::path::{Path, PathBuf};

use super::Secret;

/// The prefix of a URL that names a bucket.
pub const S3_SCHEME: &str = "s3://";

/// The endpoint and credentials of an S3-compatible store. Directories ignore them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct S3Options {
    /// The store's endpoint, or `None` for Amazon S3.
    pub endpoint_url: Option<String>,
    /// The store's region. An empty string means `us-east-1`.
    pub region: String,
    /// The access key ID.
    pub access_key: Option<String>,
    /// The secret access key.
    pub secret_key: Option<Secret>,
    /// The session token of temporary credentials.
    pub session_token: Option<Secret>,
}

impl S3Options {
    /// Reads the standard `AWS_*` environment variables.
    pub fn from_env() -> Self {
        let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        let region = variable("AWS_REGION").or_else(|| variable("AWS_DEFAULT_REGION"));
        Self {
            endpoint_url: variable("AWS_ENDPOINT_URL"),
            region: region.unwrap_or_default(),
            access_key: variable("AWS_ACCESS_KEY_ID"),
            secret_key: variable("AWS_SECRET_ACCESS_KEY").map(Secret),
            session_token: variable("AWS_SESSION_TOKEN").map(Secret),
        }
    }

    /// Returns whether both the access key and the secret key are set.
    pub fn has_credentials(&self) -> bool {
        self.access_key.is_some() && self.secret_key.is_some()
    }
}

/// The `[archive]` settings, which control where and when closed conversations are archived.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchiveSettings {
    /// `s3://bucket/prefix` or the absolute path of a directory. `None` means `archive` in the data directory.
    pub url: Option<String>,
    /// The endpoint and credentials of the bucket.
    pub s3: S3Options,
    /// The maximum memory for cached footers and blocks, in bytes.
    pub cache_bytes: u64,
    /// The longest time that a closed conversation waits to be sealed into a segment, in seconds.
    pub seal_after_s: u64,
    /// The size of unsealed rows at which a segment is sealed early, in bytes.
    pub seal_bytes: u64,
    /// The time within which every object is verified once, in seconds. A value of 0 disables scrubbing.
    pub scrub_interval_s: u64,
}

impl Default for ArchiveSettings {
    fn default() -> Self {
        Self {
            url: None,
            s3: S3Options {
                region: "us-east-1".to_owned(),
                ..S3Options::default()
            },
            cache_bytes: 64 << 20,
            seal_after_s: 3_600,
            seal_bytes: 16 << 20,
            scrub_interval_s: 7 * 86_400,
        }
    }
}

impl ArchiveSettings {
    /// Returns whether the archive is in a bucket, which all nodes share.
    pub fn is_bucket(&self) -> bool {
        self.url.as_ref().is_some_and(|url| url.starts_with(S3_SCHEME))
    }

    /// Returns the archive's directory on a node with this data directory, or `None` if the archive is in a bucket.
    pub fn directory(&self, data_dir: &Path) -> Option<PathBuf> {
        let path = self
            .url
            .as_ref()
            .map_or_else(|| data_dir.join("archive"), PathBuf::from);
        (!self.is_bucket()).then_some(path)
    }
}

/// The `[analytics]` settings, which control the continuous export of Parquet files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AnalyticsSettings {
    /// `s3://bucket/prefix` or the absolute path of a directory. `None` disables the continuous export.
    pub url: Option<String>,
    /// The endpoint and credentials of the bucket.
    pub s3: S3Options,
    /// The time between updates of a tenant's export, in seconds.
    pub interval_s: u64,
}

impl Default for AnalyticsSettings {
    fn default() -> Self {
        Self {
            url: None,
            s3: ArchiveSettings::default().s3,
            interval_s: 3_600,
        }
    }
}

/// The minimum length of the passphrase that encrypts backups and the archived log.
pub const BACKUP_KEY_MIN_BYTES: usize = 32;

/// The `[log_archive]` settings, which control the continuous archiving of the Raft log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogArchiveSettings {
    /// The backup location: `s3://bucket/prefix` or the absolute path of a directory. `None` disables archiving.
    pub url: Option<String>,
    /// The endpoint and credentials of the bucket.
    pub s3: S3Options,
    /// The passphrase of the backups, if they are encrypted.
    pub backup_key: Option<Secret>,
    /// The time between uploads of a shard's new entries, in seconds.
    pub interval_s: u64,
    /// The size in bytes up to which a shard's log keeps entries that are not archived yet.
    pub hold_bytes: u64,
}
