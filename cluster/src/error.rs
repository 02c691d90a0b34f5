//! Error types for cluster operations.

use std::io;
use std::path::PathBuf;

use crate::state_machine::ShardId;
use crate::transport::NodeId;
use crate::version::Unreadable;

/// An error that prevented a node or one of its replicas from starting.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A log, a snapshot or the row store could not be opened.
    #[error("cannot open storage: {0}")]
    Storage(io::Error),
    /// The data directory was written by a build that uses a different data format. The directory was not modified.
    #[error(
        "the data directory {} has data format {found}, but this build uses format {expected}. It was left unchanged: run the \
         build that wrote it, or use an empty directory",
        .dir.display()
    )]
    IncompatibleFormat {
        /// The data directory.
        dir: PathBuf,
        /// The data format number recorded in the data directory.
        found: u16,
        /// The data format number that this build requires.
        expected: u16,
    },
    /// Peer networking could not start, for example because the port is in use or a certificate is unreadable.
    #[error("cannot start peer networking: {0}")]
    Links(String),
    /// The configuration is inconsistent.
    #[error("invalid configuration: {0}")]
    Config(String),
    /// This build cannot read a log entry or a snapshot.
    #[error(transparent)]
    Unreadable(Unreadable),
    /// The replica must be resynchronized from the leader before it can open.
    #[error("cannot open this node's replica until it is resynchronized from the leader")]
    ResyncPending,
    /// A shard's Raft instance failed to start.
    #[error("shard {shard} failed to start: {reason}")]
    Raft {
        /// The shard that failed to start.
        shard: ShardId,
        /// The error message from openraft.
        reason: String,
    },
}

// With `#[from]`, the cause would also be the source, and a report of the error chain would print it twice.
impl From<io::Error> for StartError {
    fn from(error: io::Error) -> Self {
        Self::Storage(error)
    }
}

/// An error from initializing a new cluster.
#[derive(Debug, thiserror::Error)]
pub enum InitError {
    /// The list of initial nodes does not include this node.
    #[error("this node ({0}) must be in the list of initial nodes")]
    NotAmongNodes(NodeId),
    /// The given node already belongs to a cluster.
    #[error("node {0} already belongs to a cluster")]
    AlreadyInCluster(NodeId),
    /// A node could not be reached or could not open its replicas. Holds the node and the cause.
    #[error("node {0} is unavailable: {1}")]
    Unreachable(NodeId, String),
    /// The given node runs a build with a different data format. Also holds the error message.
    #[error("node {0} runs an incompatible build: {1}")]
    Incompatible(NodeId, String),
    /// The given node is non-voting, so it can only join an existing cluster.
    #[error("node {0} is non-voting: initialize the cluster with the voting nodes, and then add it")]
    NonVoting(NodeId),
    /// The cluster was created, but a shard has no leader yet. Calling `init` again resumes the initialization.
    #[error("shard {0} has no leader yet; try again")]
    NoLeader(ShardId),
    /// A replica could not be opened.
    #[error("cannot open a replica: {0}")]
    Start(#[from] StartError),
}

/// The reason why a proposed command was not acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// No leader was reachable before the deadline. The command was not proposed.
    #[error("shard {0} has no reachable leader")]
    NoLeader(ShardId),
    /// The leader's queue is full, or the command's deadline passed in the queue. The command was not proposed.
    #[error("the shard is overloaded; retry after {retry_after_ms} ms")]
    Overloaded {
        /// The suggested delay before retrying, in milliseconds.
        retry_after_ms: u64,
    },
    /// The command may or may not have been applied. Retry it with the same idempotency key.
    #[error("outcome unknown: the command may or may not have been applied")]
    OutcomeUnknown,
    /// The command is larger than [`crate::limits::COMMAND_MAX_BYTES`].
    #[error("the command exceeds the maximum size")]
    TooLarge,
    /// The command was not proposed, because the leader's disk is nearly full and no other node can take over as
    /// leader.
    #[error("the cluster is out of disk space")]
    DiskFull,
    /// The command failed the leader's validation and was not proposed.
    #[error(transparent)]
    Invalid(InvalidCommand),
    /// This node is shutting down.
    #[error("the node is shutting down")]
    Stopped,
}

/// The reason why a leader rejected a command without adding it to the log. If such a command were committed, replicas
/// would be unable to apply it and would stop.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, thiserror::Error)]
pub enum InvalidCommand {
    /// The leader's build cannot decode the command. Holds the decoder's error.
    #[error("the shard's leader cannot decode the command ({0})")]
    Undecodable(String),
    /// The command requires a newer version of the log format than the cluster has enabled.
    #[error(
        "the command requires log format version {needs}, but the cluster has enabled only version {on}: finalize the cluster upgrade first"
    )]
    VersionNotEnabled {
        /// The oldest version of the log format that supports the command.
        needs: u16,
        /// The version of the log format that is enabled on the leader.
        on: u16,
    },
}

/// An error from a linearizable read. The read is safe to retry.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The read timed out because the shard's leader was unreachable or could not confirm that it is still the leader.
    #[error("shard {0} has no reachable leader")]
    NoLeader(ShardId),
    /// This node has no replica of the shard.
    #[error("this node has no replica of shard {0}")]
    NoReplica(ShardId),
    /// The local replica did not catch up within the deadline.
    #[error("the local replica of shard {0} did not catch up in time")]
    Lagging(ShardId),
    /// The local replica is up to date, but has not copied the shard's older rows yet.
    #[error("this node is still copying the data of shard {0}: use another node")]
    Incomplete(ShardId),
    /// This node is shutting down.
    #[error("the node is shutting down")]
    Stopped,
}

/// An error from a membership change or a leadership transfer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    /// The shard has no reachable leader.
    #[error("shard {0} has no reachable leader")]
    NoLeader(ShardId),
    /// The node is not a member of the cluster or shard.
    #[error("node {0} is not a member of the cluster or shard")]
    UnknownNode(NodeId),
    /// The node could not be reached or could not open its replicas. Holds the node and the cause.
    #[error("node {0} is unavailable: {1}")]
    Unreachable(NodeId, String),
    /// The given node runs a build with a different data format. Also holds the error message.
    #[error("node {0} runs an incompatible build: {1}")]
    Incompatible(NodeId, String),
    /// The change was rejected because the shard would have too few voters, or too few responsive ones, to keep a
    /// quorum safely.
    #[error("shard {shard}: the membership change would put the quorum at risk: {reason}")]
    QuorumAtRisk {
        /// The shard whose quorum would be at risk.
        shard: ShardId,
        /// An explanation, such as how many voters would remain.
        reason: String,
    },
    /// The change did not finish in time. Repeat the request to resume it. Holds the shard and the most recent reason
    /// for the delay.
    #[error("shard {0}: the change timed out: {1}")]
    Timeout(ShardId, String),
    /// A node's build is too old to support the cluster's current or requested log format version.
    #[error("shard {shard}: {reason}")]
    TooOld {
        /// The shard that rejected the change.
        shard: ShardId,
        /// A message that names the node and the versions that it supports.
        reason: String,
    },
    /// The given node is non-voting, and the cluster has not enabled the log format version that this requires, or its
    /// witness has not confirmed it.
    #[error(
        "node {0} is non-voting, which requires log format version 2: finalize the cluster upgrade first, and \
         upgrade and start the witness if there is one"
    )]
    NonVotingNotEnabled(NodeId),
    /// The given node is non-voting, so it cannot lead.
    #[error("node {0} is non-voting, so it cannot lead a shard")]
    NonVoting(NodeId),
    /// The node belongs to another cluster.
    #[error("node {0} belongs to another cluster")]
    OtherCluster(NodeId),
    /// This node is shutting down or does not belong to a cluster.
    #[error("the node is shutting down or does not belong to a cluster")]
    Stopped,
}
