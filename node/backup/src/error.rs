//! The errors of a point-in-time restore that a script can act on.

use cluster::log_archive::Timeline;
use cluster::state_machine::ShardId;

/// Why a time cannot be restored. Each message has a stable code in parentheses.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PointInTimeError {
    #[error("{time} is outside the restorable window (time_not_restorable)\n{windows}")]
    NotRestorable { time: String, windows: String },
    #[error(
        "the location has files of different clusters, or from before and after a site promotion: move the files of \
         timeline {0} or {1} to another location (timelines_mixed)"
    )]
    TimelinesMixed(Timeline, Timeline),
    #[error("{0} (log_file_unreadable)")]
    LogFileUnreadable(String),
    #[error("shard {0} has no backup and no archived log (shard_missing)")]
    ShardMissing(ShardId),
    #[error("{0}: choose a time a few seconds earlier (time_inconsistent)")]
    Inconsistent(String),
}
