//! What a node reports about its part of the archive.

use routing::ids::TenantId;
use routing::platform::archive::ObjectId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The state of the archive on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeArchiveStatus {
    /// The node's ID.
    pub node: u64,
    /// Whether the node keeps objects in a bucket rather than in its data directory.
    pub shared: bool,
    /// The number of objects in the catalogs of the node's replicas.
    pub objects: u64,
    /// Their total size.
    pub bytes: u64,
    /// The size of the objects that the node still has to fetch from its peers.
    pub pending_bytes: u64,
    /// The number of conversations that wait to be sealed, on the shards that the node leads.
    pub unsealed_conversations: u64,
    /// How long the oldest of them has waited, in milliseconds.
    pub unsealed_age_ms: u64,
    /// Whether the node is verifying its objects.
    pub scrubbing: bool,
    /// The objects that the node could not repair, up to 1,000.
    pub damaged: Vec<DamagedObject>,
}

/// An object that is missing or corrupt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DamagedObject {
    /// The tenant that owns the object.
    pub tenant: TenantId,
    /// The object's ID.
    pub object: ObjectId,
    /// What is wrong with it.
    pub damage: ObjectDamage,
}

/// What is wrong with an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ObjectDamage {
    /// The object is in the catalog, but not in the store.
    Missing,
    /// The object does not match its checksum.
    Corrupt,
}

/// The state of the archive on all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ArchiveStatus {
    /// The nodes that responded.
    pub nodes: Vec<NodeArchiveStatus>,
    /// The IDs of the nodes that did not respond.
    pub unreachable: Vec<u64>,
}
