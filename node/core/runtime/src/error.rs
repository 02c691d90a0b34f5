//! The errors of commands and queries, each with a stable code and an HTTP status for clients.

use routing::ids::{Millis, ObjectId};
use routing::rejection::Rejection;

use crate::clock::written;

/// The reason why a command or query failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, serde::Serialize, serde::Deserialize)]
pub enum EngineError {
    /// The state machine rejected the request, which had no effect.
    #[error("{}", describe(.0))]
    Rejected(Rejection),
    /// The tenant does not exist.
    #[error("the tenant was not found")]
    UnknownTenant,
    /// The tenant's shard did not elect a leader before the request timed out. The request had no effect.
    #[error("the cluster is temporarily unavailable because the shard has no leader; try again")]
    NoLeader,
    /// Too many commands are queued. The request had no effect.
    #[error("the cluster is overloaded; try again in {retry_after_ms} ms")]
    Overloaded {
        /// The suggested delay before retrying, in milliseconds.
        retry_after_ms: u64,
    },
    /// The command timed out after it was sent, so it may or may not have been applied. Retry it with the same
    /// idempotency key.
    #[error("the outcome of the command is unknown; retry it with the same idempotency key")]
    OutcomeUnknown,
    /// The node is shutting down.
    #[error("this node is stopping; send the request to another node")]
    Stopping,
    /// An unexpected server error. Contains a description for the log.
    #[error("internal error: {0}")]
    Internal(String),
    /// The command was rejected because every node that could lead the shard has a nearly full disk. Reads still work.
    #[error("the cluster is out of disk space; try again later")]
    DiskFull,
    /// The command uses a feature of a newer release, and the cluster's upgrade to that release has not been finalized.
    /// The command had no effect.
    #[error(
        "this feature requires version {needs}, but the cluster is at version {on}; upgrade all nodes, then run `kaiwa cluster upgrade`"
    )]
    NotSwitchedOn {
        /// The Raft log format version that the command requires.
        needs: u16,
        /// The Raft log format version that the cluster currently uses.
        on: u16,
    },
    /// This node lacks the operator's key that protects the tenant's secrets.
    #[error(
        "this node cannot decrypt the tenant's secrets; the operator must add the missing key to `encryption.keys`"
    )]
    EncryptionKeyUnavailable,
    /// The tenant as a whole sends more requests than its quota allows. The request had no effect.
    #[error("the workspace has reached its `requests_per_second` quota; try again in {retry_after_ms} ms")]
    RequestQuotaExceeded {
        /// The suggested delay before retrying, in milliseconds.
        retry_after_ms: u64,
    },
    /// The storage that holds this object of the archive does not respond. The request had no effect.
    #[error("the archive is temporarily unavailable (object {0}); try again")]
    ArchiveUnavailable(ObjectId),
    /// Too many reads are waiting for the archive. The request had no effect.
    #[error("the archive is responding too slowly; try again")]
    ArchiveBusy,
    /// This object is in the catalog of the archive, but no intact copy was found.
    #[error("archive object {0} is missing or corrupt; the operator must restore it")]
    ArchiveCorrupt(ObjectId),
    /// A read on a thread that must not block needs the archive. The engine repeats the read on a blocking thread, so
    /// clients do not see this error.
    #[error("internal error: this read has no access to the archive")]
    ArchiveNotCached,
    /// The search index is down, or too far behind to answer the query.
    #[error("the search index is unavailable or too far behind; try again later")]
    SearchUnavailable,
    /// A search has an invalid cursor or filter, or is too broad. Contains the reason.
    #[error("{0}")]
    InvalidSearch(String),
    /// The tenant sends so many commands that it slows down others on its shard. The command had no effect.
    #[error("the workspace is throttled because its traffic slows down others; try again in {retry_after_ms} ms")]
    TenantThrottled {
        /// The suggested delay before retrying, in milliseconds.
        retry_after_ms: u64,
    },
}

/// Returns the error message for a rejected command, with timestamps shown as dates. The state machine cannot format
/// dates itself.
fn describe(why: &Rejection) -> String {
    let date = |at_ms: Millis| written(at_ms / 1000 * 1000);
    match why {
        Rejection::QueueClosed {
            opens_ms: Some(opens_ms),
            ..
        } => format!("the queue is closed: it opens at {}", date(*opens_ms)),
        Rejection::TooLateToReopen { until_ms } => format!(
            "the conversation can no longer be reopened: the deadline was {}",
            date(*until_ms)
        ),
        _ => why.to_string(),
    }
}

impl EngineError {
    /// Returns the stable, machine-readable error code that clients receive, such as `no_leader`.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Rejected(why) => why.code(),
            Self::UnknownTenant => "unknown_tenant",
            Self::NoLeader => "no_leader",
            Self::Overloaded { .. } => "overloaded",
            Self::OutcomeUnknown => "outcome_unknown",
            Self::Stopping => "stopping",
            Self::Internal(_) | Self::ArchiveNotCached => "internal",
            Self::ArchiveUnavailable(_) | Self::ArchiveBusy => "archive_unavailable",
            Self::ArchiveCorrupt(_) => "archive_corrupt",
            Self::DiskFull => "disk_full",
            Self::SearchUnavailable => "search_unavailable",
            Self::InvalidSearch(_) => "bad_parameter",
            Self::NotSwitchedOn { .. } => "feature_not_enabled",
            Self::EncryptionKeyUnavailable => "encryption_key_unavailable",
            Self::RequestQuotaExceeded { .. } => "quota_exceeded",
            Self::TenantThrottled { .. } => "tenant_throttled",
        }
    }

    /// Returns the HTTP status code with which the error is reported to clients.
    pub fn status(&self) -> u16 {
        match self {
            Self::Rejected(why) => match why {
                Rejection::UnknownTenant
                | Rejection::UnknownConversation(_)
                | Rejection::Evicted { .. }
                | Rejection::UnknownAgent(_)
                | Rejection::UnknownQueue(_)
                | Rejection::UnknownCalendar(_)
                | Rejection::UnknownSkill(_)
                | Rejection::UnknownResource(_) => 404,
                Rejection::Invalid { .. } | Rejection::UnsupportedVersion(_) => 422,
                Rejection::NotPermitted { .. } => 403,
                Rejection::InvalidRichMessage(_) => 422,
                Rejection::TooManyUploads => 429,
                Rejection::TooLarge { .. } => 413,
                _ => 409,
            },
            Self::UnknownTenant => 404,
            Self::NotSwitchedOn { .. } => 409,
            Self::NoLeader | Self::Stopping | Self::EncryptionKeyUnavailable => 503,
            Self::Overloaded { .. } | Self::RequestQuotaExceeded { .. } | Self::TenantThrottled { .. } => 429,
            Self::OutcomeUnknown => 504,
            Self::ArchiveUnavailable(_) | Self::ArchiveBusy => 503,
            Self::Internal(_) | Self::ArchiveCorrupt(_) | Self::ArchiveNotCached => 500,
            Self::DiskFull => 507,
            Self::SearchUnavailable => 503,
            Self::InvalidSearch(_) => 400,
        }
    }
}

#[cfg(test)]
mod tests {
    use routing::ids::QueueId;

    use super::*;

    #[test]
    fn rejection_messages_contain_readable_dates() {
        let queue = QueueId(1);
        let message = |opens_ms| EngineError::Rejected(Rejection::QueueClosed { queue, opens_ms }).to_string();
        let opens = "the queue is closed: it opens at 2026-12-20T09:00:00Z";
        assert_eq!(message(Some(1_797_757_200_000)), opens);
        assert_eq!(message(None), "the queue is closed");
    }
}
