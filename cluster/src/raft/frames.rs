//! The messages (frames) that nodes exchange about shards, and their numeric kinds.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::codec;
use crate::limits::FRAME_MAX_BYTES;
use crate::raft::digests::DigestAt;
use crate::sites::plan::Plan;
use crate::state_machine::ShardId;
use crate::status::{CatchUpProgress, ClusterId};
use crate::transport::{NodeId, PeerAddress};

/// The schema version that begins every frame body.
const SCHEMA: u16 = 1;

/// The numeric kinds that identify frames on a peer connection. `sites/messages.rs` has 130 to 132.
pub(crate) mod kind {
    /// A Raft AppendEntries request of the leader's ordered append stream.
    pub(crate) const APPEND: u16 = 1;
    /// A Raft RequestVote request.
    pub(crate) const VOTE: u16 = 2;
    /// A Raft pre-vote request, which asks whether a vote would be granted.
    pub(crate) const PRE_VOTE: u16 = 3;
    /// A request to transfer leadership to another voter.
    pub(crate) const TRANSFER_LEADER: u16 = 4;
    /// An AppendEntries request without entries, sent outside that stream.
    pub(crate) const HEARTBEAT: u16 = 5;
    /// One message of a chunked snapshot transfer.
    pub(crate) const SNAPSHOT: u16 = 6;
    /// An AppendEntries request that only advances the commit index, sent one-way within the append stream.
    pub(crate) const COMMIT: u16 = 7;
    /// A Raft ReadIndex request. The leader returns the log index that the sender must apply before serving a
    /// linearizable read.
    pub(crate) const READ_INDEX: u16 = 101;
    /// A request to join a cluster and open replicas.
    pub(crate) const OPEN: u16 = 102;
    /// A request for the leader to perform one step of a membership change.
    pub(crate) const CHANGE: u16 = 103;
    /// A request for the peer's wall-clock time in Unix milliseconds.
    pub(crate) const TIME: u16 = 104;
    /// A request that asks whether the peer has enough free disk space.
    pub(crate) const DISK_SPACE: u16 = 105;
    /// A request for the peer's log flush latency and its eligibility to lead the shard.
    pub(crate) const FLUSHES: u16 = 106;
    /// A request for the highest term in which the peer's replica has voted or accepted a leader.
    pub(crate) const PROMISED: u16 = 107;
    /// A request for the versions of the log format that the peer's build supports.
    pub(crate) const VERSIONS: u16 = 108;
    /// A request for the peer's state digest at a log index and its full-state hash at the last checkpoint.
    pub(crate) const DIGESTS: u16 = 109;
    /// A notification that the peer's replica has diverged from the majority and must be rebuilt.
    pub(crate) const RESYNC: u16 = 110;
    /// A request for a copy of the leader's state, sent by a replica that must be rebuilt. The leader responds when the
    /// transfer is complete.
    pub(crate) const RESYNC_REQUEST: u16 = 111;
    /// One message of the state transfer that rebuilds a replica.
    pub(crate) const RESYNC_DATA: u16 = 112;
    /// A notification that the sender's network address no longer matches the one recorded in the Raft membership.
    pub(crate) const ADDRESS_CHANGED: u16 = 113;
    /// A request for the ID of the cluster that the peer belongs to.
    pub(crate) const CLUSTER: u16 = 114;
    /// A request for the list of shards that the peer hosts. The response also lists the members of each shard that the
    /// peer leads.
    pub(crate) const HOSTED_SHARDS: u16 = 115;
    /// A request for the peer to create or delete its replica of a shard.
    pub(crate) const PLACEMENT: u16 = 116;
    /// A bundle of commands forwarded to the leader, which sends one response for all of them.
    pub(crate) const PROPOSE_MANY: u16 = 117;
    /// A Raft ReadIndex request that includes the follower's current term. The term lets the leader count this follower
    /// toward the quorum that confirms its leadership.
    pub(crate) const READ_INDEX_CONFIRMED: u16 = 118;
    /// A request that asks whether the peer has also stopped hearing from the given leader.
    pub(crate) const SILENT: u16 = 119;
    /// A request for what a learner still lacks once it has applied the given log index.
    pub(crate) const CATCH_UP: u16 = 120;
    /// A request for the load of the peer's replicas and their fitness to lead.
    pub(crate) const LOAD: u16 = 121;
    /// A request for a page of rows, sent by a replica that has installed a snapshot without them.
    pub(crate) const ROWS: u16 = 122;
    /// A request for the peer's term, last log entry and membership, from a replica that may have lost part of its log.
    pub(crate) const LOG_REPORT: u16 = 123;
    /// A request for the condition of the peer's replicas and disk.
    pub(crate) const HEALTH: u16 = 124;
    /// The lowest frame kind number that the application may use for its own messages. Lower numbers are reserved for
    /// this crate.
    pub(crate) const USER: u16 = 1000;
}

/// Encodes a frame body, which consists of the schema version, the shard ID and `value`.
pub(crate) fn pack<T: Serialize>(shard: ShardId, value: &T) -> Bytes {
    codec::encode(&(SCHEMA, shard, value))
}

/// Decodes a frame body that [`pack`] encoded. Logs a warning and returns `None` if it is malformed or has an unknown
/// schema version.
pub(crate) fn unpack<T: DeserializeOwned>(body: &[u8]) -> Option<(ShardId, T)> {
    match codec::decode::<(u16, ShardId, T)>(body, FRAME_MAX_BYTES) {
        Ok((SCHEMA, shard, value)) => Some((shard, value)),
        Ok((schema, shard, _)) => {
            tracing::warn!(schema, %shard, "dropping a frame with an unknown schema version");
            None
        }
        Err(error) => {
            tracing::warn!(%error, "dropping a frame that cannot be decoded");
            None
        }
    }
}

/// The priority class of a command in the leader's proposal queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Lane {
    /// Commands from clients. They cannot fill the entire queue, and client groups (such as tenants) are served in
    /// round-robin order.
    Client,
    /// Routing decisions and timers. They have reserved queue capacity and are proposed before client commands. Only
    /// this lane is accepted on a nearly full disk.
    Decision,
    /// Commands from clients that are not urgent, such as read receipts. They wait for up to
    /// [`DEFER_MAX`](crate::limits::DEFER_MAX) to share a log entry with another command of their group, and reach the
    /// leader as [`Self::Client`].
    Deferred,
}

/// The result of a command that was committed and applied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposed {
    /// The index of the log entry that contains the command.
    pub index: u64,
    /// The state machine's reply to the command.
    pub reply: Bytes,
}

/// A command that is forwarded to the leader.
#[derive(Serialize, Deserialize)]
pub(crate) struct ProposeFrame {
    pub(crate) group: u64,
    pub(crate) lane: Lane,
    pub(crate) command: Bytes,
    /// The time remaining until the caller's deadline, in milliseconds.
    pub(crate) deadline_ms: u64,
}

/// The leader's response to a proposed command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ProposeResponse {
    /// The command was committed and applied.
    Done(Proposed),
    /// The command was not proposed because this node is not the leader. Contains the leader, if known.
    NotLeader(Option<NodeId>),
    /// The command was not proposed because the leader's queue is full.
    Overloaded { retry_after_ms: u64 },
    /// The command may or may not be applied.
    Unknown,
    /// The command was not proposed because it exceeds the size limit.
    TooLarge,
    /// The command was not proposed because the leader's disk is nearly full and no other node can lead.
    DiskFull,
    /// The command was not proposed because it failed validation.
    Invalid(crate::error::InvalidCommand),
}

/// The leader's response to a read index request.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum ReadResponse {
    /// The log index that a replica must apply before it serves the read.
    Index(u64),
    /// This node is not the leader, or could not confirm its leadership. Contains the leader, if known.
    NotLeader(Option<NodeId>),
}

/// A request for a node to join a cluster and open replicas.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct OpenFrame {
    pub(crate) cluster: ClusterId,
    pub(crate) shards: Vec<ShardId>,
    pub(crate) nodes: BTreeMap<NodeId, PeerAddress>,
    /// Whether the receiver is already a cluster member. If its data directory is empty, it has then lost its logs.
    pub(crate) is_member: bool,
    /// Whether the cluster's nodes have sites.
    pub(crate) has_sites: bool,
    /// The promotion that began the cluster's epoch.
    pub(crate) promotion: Option<Plan>,
}

/// A node's answer to [`OpenFrame`].
#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum OpenResponse {
    /// The node has opened its replicas.
    Open,
    /// The node belongs to another cluster.
    OtherCluster(ClusterId),
    /// The node rejected the request or could not open a replica. Contains the reason.
    Failed(String),
}

/// One step that a shard's leader performs to change the membership, the leadership or the log format version.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum ChangeFrame {
    /// Adds the node as a learner, unless it is already a member.
    AddLearner(NodeId, PeerAddress),
    /// Promotes a learner to voter once it has the log. For a voter, succeeds once it has the history too.
    Promote(NodeId),
    /// Removes a voter or learner from the shard.
    Remove(NodeId),
    /// Transfers leadership to the given voter.
    Transfer(NodeId),
    /// Enables the given version of the log format.
    Switch(u16),
    /// Updates a member's address in the membership.
    Move(NodeId, PeerAddress),
    /// Makes the members among these nodes the only voters, and one of them the leader.
    MoveVoters(BTreeSet<NodeId>),
}

/// A node's report of the shards that it hosts and leads.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HostedShardsResponse {
    /// The shards that the node hosts, including those whose replica is closed.
    pub(crate) shards: BTreeSet<ShardId>,
    /// The shards that the node leads, with their members.
    pub(crate) led: BTreeMap<ShardId, LedShard>,
    /// The replicas that are catching up in the shards that the node leads.
    pub(crate) catching_up: Vec<CatchUpProgress>,
}

/// A shard's term and members, as reported by its leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LedShard {
    pub(crate) term: u64,
    pub(crate) voters: BTreeSet<NodeId>,
    pub(crate) learners: BTreeSet<NodeId>,
}

impl LedShard {
    pub(crate) fn has(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.learners.contains(&node)
    }
}

/// A request for a node to create or delete its replica of a shard. The response is a `Result<(), String>`, and the
/// sender retries until it is `Ok`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum PlacementFrame {
    /// Creates the replica. Succeeds once the replica is open.
    Hold,
    /// Deletes the replica. Succeeds once the replica is closed, and fails while the node is still a member of the
    /// shard.
    Release,
}

/// The leader's response to a [`ChangeFrame`].
#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum ChangeResponse {
    /// The change is complete, or was already in effect.
    Done,
    /// The learner cannot be promoted yet because it lags by this many log entries.
    Lagging(u64),
    /// This node is not the leader. Contains the leader, if known.
    NotLeader(Option<NodeId>),
    /// The node named in the request is not a member of the shard.
    Unknown,
    /// The change was rejected because too few voters would remain, or too few are responding.
    QuorumAtRisk(String),
    /// The change failed for the given reason and may be retried.
    Failed(String),
    /// The change was rejected because a node's build does not support the enabled or requested version of the log
    /// format.
    TooOld(String),
    /// The learner cannot be promoted yet because it is still catching up.
    CatchingUp(CatchUpProgress),
}

/// The response to a [`kind::CATCH_UP`] request.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct CatchUpResponse {
    /// The learner's applied log index.
    pub(crate) applied: u64,
    /// The bytes that it has to fetch outside Raft, or `None` if it has not applied the requested index.
    pub(crate) missing_bytes: Option<u64>,
}

/// The response to a [`kind::DIGESTS`] request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DigestsResponse {
    /// The state digest at the requested log index, or `None` if that entry is not applied yet or its digest was
    /// evicted.
    pub(crate) at: Option<u64>,
    /// The full-state hash at the last checkpoint, if any.
    pub(crate) whole: Option<DigestAt>,
}

/// A voter's disk status, which the leader uses to choose the target of a leadership transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FlushesResponse {
    /// The typical flush latency of the shard's log in milliseconds, or `None` if there are too few samples.
    pub(crate) took_ms: Option<u64>,
    /// Whether the node can take over as leader: it has enough free disk space and a whole replica, and is not draining.
    #[serde(rename = "has_disk_space")] // The name in the frozen format.
    pub(crate) can_lead: bool,
    /// Milliseconds since the node last transferred leadership of the shard because its disk was slow, or `None` if it
    /// never has.
    pub(crate) stepped_down_ms_ago: Option<u64>,
    /// The index of the last entry that the node has applied.
    pub(crate) applied: u64,
}

/// Reads the shard ID from a frame body without decoding the rest. The body starts with a one-byte schema version,
/// followed by the shard ID as a varint.
pub(crate) fn shard_of(body: &[u8]) -> Option<ShardId> {
    let (&schema, rest) = body.split_first()?;
    if u16::from(schema) != SCHEMA {
        return None;
    }
    let (&first, rest) = rest.split_first()?;
    match first {
        0..=250 => Some(ShardId(first.into())),
        251 => Some(ShardId(u16::from_le_bytes(rest.get(..2)?.try_into().ok()?).into())),
        252 => Some(ShardId(u32::from_le_bytes(rest.get(..4)?.try_into().ok()?))),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shard_is_read_from_the_frame_header() {
        for shard in [0, 1, 250, 251, 65_535, 65_536, u32::MAX].map(ShardId) {
            let body = pack(shard, &7_u64);
            assert_eq!(shard_of(&body), Some(shard));
            assert_eq!(unpack::<u64>(&body), Some((shard, 7)));
        }
        assert_eq!(shard_of(&[]), None);
        assert_eq!(shard_of(&[1]), None);
        assert_eq!(shard_of(&[1, 251, 0]), None);
        assert_eq!(shard_of(&[9, 0]), None);
    }
}
