//! The errors of reading and restoring a backup that a script can act on.

use cluster::log_archive::Timeline;
use cluster::state_machine::ShardId;

/// Why data cannot be recovered from a backup location. Each message has a stable code in parentheses.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// No backup and archived log cover the requested time.
    #[error("{time} is outside the restorable window (time_not_restorable)\n{windows}")]
    NotRestorable {
        /// The requested time.
        time: String,
        /// A description of the periods that can be restored.
        windows: String,
    },
    /// The location has files of both timelines.
    #[error(
        "the location has files of different clusters, or from before and after a site promotion: move the files of \
         timeline {0} or {1} to another location (timelines_mixed)"
    )]
    TimelinesMixed(Timeline, Timeline),
    /// A file of the archived log is unavailable, is damaged or has another key.
    #[error("{0} (log_file_unreadable)")]
    LogFileUnreadable(String),
    /// The location has no files of this shard.
    #[error("shard {0} has no backup and no archived log (shard_missing)")]
    ShardMissing(ShardId),
    /// The requested tenant did not exist.
    #[error("the backup has no tenant `{wanted}`; its tenants are `{}` (tenant_not_in_backup)", .names.join("`, `"))]
    TenantNotInBackup {
        /// The requested name or ID.
        wanted: String,
        /// The names of the tenants that did exist.
        names: Vec<String>,
    },
    /// Deleted attachments must be put back, but the node has no bucket.
    #[error("the cluster kept attachments in a bucket: set `files.bucket` for this node (bucket_not_configured)")]
    BucketNotConfigured,
    /// A deleted attachment could not be put back.
    #[error("cannot restore a deleted attachment, which --skip-damaged skips (attachment_not_restored)")]
    AttachmentNotRestored,
    /// The copy of an archive object is damaged or missing.
    #[error("{0}. To continue without this object, add --skip-damaged (object_unreadable)")]
    ObjectUnreadable(String),
    /// Files from after the restored time cannot be searched for erasures. Contains their errors, one per line.
    #[error(
        "cannot search these files for later erasures (later_file_unreadable):\n{0}\nTo restore without them, add \
         --skip-damaged. Erased data can then come back"
    )]
    LaterFileUnreadable(String),
    /// The shards disagree about a tenant's move or deletion at the requested time.
    #[error("{0}: choose a time a few seconds earlier (time_inconsistent)")]
    Inconsistent(String),
}
