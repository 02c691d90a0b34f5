//! Failures, one type per cause.

use std::io;
use std::path::PathBuf;

use crate::state_machine::ShardId;
use crate::transport::NodeId;
use crate::version::Unreadable;

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// Log, snapshots or rows could not be opened.
    #[error("storage cannot be opened: {0}")]
    Storage(#[from] io::Error),
    /// A build with another data format wrote the data directory. Nothing in it was modified.
    #[error(
        "the data directory {} has data format {found}, but this build uses format {expected}. It was left unchanged: run the \
         build that wrote it, or use an empty directory",
        .dir.display()
    )]
    IncompatibleFormat {
        /// The data directory.
        dir: PathBuf,
        /// The format of the directory.
        found: u16,
        /// The format of this build.
        expected: u16,
    },
    /// The links cannot be served: port taken, certificate unreadable.
    #[error("links cannot be opened: {0}")]
    Links(String),
    /// The configuration contradicts itself.
    #[error("configuration refused: {0}")]
    Config(String),
    /// This build cannot read an entry of the log or a snapshot.
    #[error(transparent)]
    Unreadable(Unreadable),
    /// A replica must be filled anew before it opens.
    #[error("the replica must be filled anew first")]
    ResyncPending,
    /// The Raft core of a shard did not start.
    #[error("shard {shard} did not start: {reason}")]
    Raft {
        /// The shard.
        shard: ShardId,
        /// What openraft said.
        reason: String,
    },
}

/// Why a cluster was not initialised.
#[derive(Debug, thiserror::Error)]
pub enum InitError {
    /// This node is not among the given nodes.
    #[error("this node ({0}) must be one of the nodes")]
    NotAmongNodes(NodeId),
    /// This node, or one of the others, belongs to a cluster already.
    #[error("node {0} belongs to a cluster already")]
    AlreadyInCluster(NodeId),
    /// One of the nodes did not answer.
    #[error("node {0} does not answer: {1}")]
    Unreachable(NodeId, String),
    /// The node runs a build with another data format.
    #[error("node {0} runs an incompatible build: {1}")]
    Incompatible(NodeId, String),
    /// The cluster was made, but a shard has no leader yet; calling again goes on where this call ended.
    #[error("shard {0} has no leader yet; try again")]
    NoLeader(ShardId),
    /// A replica could not be opened.
    #[error("a replica cannot be opened: {0}")]
    Start(#[from] StartError),
}

/// Why a command was not acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// No leader was reached within the deadline; the command was certainly not proposed.
    #[error("shard {0} has no reachable leader")]
    NoLeader(ShardId),
    /// The leader's queue is at its bound; not proposed.
    #[error("overloaded; retry after {retry_after_ms} ms")]
    Overloaded {
        /// When to try again, milliseconds.
        retry_after_ms: u64,
    },
    /// The command may or may not be applied: ask again under the same idempotency key.
    #[error("outcome unknown")]
    OutcomeUnknown,
    /// The command is larger than [`crate::limits::COMMAND_MAX_BYTES`].
    #[error("command too large")]
    TooLarge,
    /// The leader's disk is nearly full, and no other node can lead; not proposed.
    #[error("no room on the disks of the cluster")]
    DiskFull,
    /// The command failed the leader's validation and was not proposed.
    #[error(transparent)]
    Invalid(InvalidCommand),
    /// This node stops.
    #[error("node stops")]
    Stopped,
}

/// The reason why a leader kept a command out of the log. Once committed, such a command would stop replicas.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, thiserror::Error)]
pub enum InvalidCommand {
    /// The leader's build cannot decode the command. Holds the decoder's error.
    #[error("the leader cannot decode the command ({0})")]
    Undecodable(String),
    /// The command belongs to a version that the leader has not switched on.
    #[error("the command needs version {needs}, and version {on} is on")]
    VersionNotEnabled {
        /// The first version that has the command.
        needs: u16,
        /// The version in force on the leader.
        on: u16,
    },
}

/// Why a linearizable read is not possible now. Nothing was changed; it may be tried again.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// No leader was reached within the deadline, or it could not confirm its leadership.
    #[error("shard {0} has no reachable leader")]
    NoLeader(ShardId),
    /// This node has no replica of the shard.
    #[error("no local replica of shard {0}")]
    NoReplica(ShardId),
    /// The local replica did not catch up within the deadline.
    #[error("replica of shard {0} lags")]
    Lagging(ShardId),
    /// This node stops.
    #[error("node stops")]
    Stopped,
}

/// Why a change of membership or leadership was not made.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    /// The shard has no reachable leader.
    #[error("shard {0} has no reachable leader")]
    NoLeader(ShardId),
    /// The node is not known here.
    #[error("node {0} is not a member")]
    UnknownNode(NodeId),
    /// The node did not answer.
    #[error("node {0} does not answer: {1}")]
    Unreachable(NodeId, String),
    /// The node runs a build with another data format.
    #[error("node {0} runs an incompatible build: {1}")]
    Incompatible(NodeId, String),
    /// The change would leave the shard without a safe quorum.
    #[error("shard {shard}: refused, quorum would be at risk: {reason}")]
    QuorumAtRisk {
        /// The shard.
        shard: ShardId,
        /// What is missing.
        reason: String,
    },
    /// The change did not finish in time; asking again goes on where it stopped.
    #[error("shard {0}: not finished in time: {1}")]
    Timeout(ShardId, String),
    /// The build of a node does not read the version that is on, or that is to be switched on.
    #[error("shard {shard}: {reason}")]
    TooOld {
        /// The shard.
        shard: ShardId,
        /// Which node, and what it reads.
        reason: String,
    },
    /// The node belongs to another cluster.
    #[error("node {0} belongs to another cluster")]
    OtherCluster(NodeId),
    /// This node stops, or is in no cluster.
    #[error("node stops or is in no cluster")]
    Stopped,
}
