//! Site messages, the only ones that pass between epochs.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::plan::{Epoch, FrozenReplica, Plan};
use super::state::NodeRecord;
use super::{ShardReplication, SiteRole};
use crate::codec;
use crate::limits::FRAME_MAX_BYTES;
use crate::state_machine::ShardId;
use crate::status::ClusterId;
use crate::storage::LogPosition;
use crate::transport::{NodeId, Purpose, Transport};

/// The frame kind of a [`Request`].
pub(crate) const SITE: u16 = 130;
/// The frame kind that wraps any other frame after a promotion.
pub(crate) const IN_EPOCH: u16 = 131;
/// The frame kind of a [`WitnessRequest`].
pub(crate) const WITNESS: u16 = 132;
/// The frame kind that asks a witness for the newest log version whose plans it can store. Release 1.0 does not answer.
pub(crate) const WITNESS_VERSION: u16 = 133;

/// A request to a node.
#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    /// Exchanges heartbeats.
    Heartbeat(Box<Heartbeat>),
    /// Asks for the set of shards for which a quorum confirms the node's leadership.
    Available,
    /// Asks the node to promise the epoch. The response is a `Result<Frozen, String>`.
    Freeze(Epoch),
    /// Marks a fenced node for a rejoin. The response is whether it is marked.
    Rejoin,
    /// Asks a shard's leader whether the entry with this index would survive any promotion.
    IsOnStandby(Epoch, ShardId, u64),
    /// Asks for the set of shards whose log may lack entries that the node has confirmed. Release 1.0 does not answer,
    /// and never replaces a log.
    LostLogs,
}

/// A node's periodic report. As a response, it grants a lease to nodes in the epoch `promised` or later.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Heartbeat {
    pub(crate) record: NodeRecord,
    pub(crate) role: SiteRole,
    pub(crate) promised: Epoch,
    /// The newest plan, unless the receiver is known to be in its epoch.
    pub(crate) plan: Option<Plan>,
    /// The last applied entry of each open replica, with its timestamp in Unix milliseconds.
    pub(crate) applied: BTreeMap<ShardId, (LogPosition, u64)>,
    pub(crate) led: BTreeMap<ShardId, ShardReplication>,
}

/// The data of a node that has promised an epoch.
#[derive(Serialize, Deserialize)]
pub(crate) struct Frozen {
    /// The plan that began the epoch of the data.
    pub(crate) plan: Option<Plan>,
    pub(crate) replicas: BTreeMap<ShardId, FrozenReplica>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct WitnessRequest {
    pub(crate) cluster: ClusterId,
    /// The epoch of the sender's data.
    pub(crate) epoch: Epoch,
    pub(crate) plan: Option<Plan>,
    /// An epoch that the witness should promise, and the site that is being promoted.
    pub(crate) claim: Option<(Epoch, String)>,
    pub(crate) applied: BTreeMap<ShardId, u64>,
}

/// The witness's state. It grants a lease to nodes in the epoch `promised` or later.
#[derive(Serialize, Deserialize)]
pub(crate) struct WitnessResponse {
    pub(crate) promised: Epoch,
    /// The newest plan, if the sender is not in its epoch.
    pub(crate) plan: Option<Plan>,
    /// The highest index of each shard that a node in the sender's epoch has applied.
    pub(crate) applied: BTreeMap<ShardId, u64>,
}

pub(crate) fn decode<T: DeserializeOwned>(body: &[u8]) -> Option<T> {
    codec::decode(body, FRAME_MAX_BYTES).ok()
}

/// Sends a site message. Returns `None` if there is no valid response in time.
pub(crate) async fn call<T: DeserializeOwned>(
    transport: &dyn Transport,
    to: NodeId,
    kind: u16,
    request: &impl Serialize,
    timeout: Duration,
) -> Option<T> {
    // A backlog of log entries on the Raft link must not delay a lease.
    let response = transport.call(to, Purpose::Commands, kind, codec::encode(request), timeout);
    decode(&response.await.ok()?)
}
