//! Admin routes that initialize the cluster and manage its nodes, replicas, leaders, backups and upgrades.

use std::collections::BTreeMap;

use axum::body::Body;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use cluster::state_machine::ShardId;
use cluster::status::{CatchUpProgress, ClusterStatus, NodeHealth, Role, ShardStatus, Upgrade};
use cluster::transport::{NoAddress, NodeId, PeerAddress};
use cluster::version::Versions;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::metadata::{MetadataCommand, SHARDS_MAX};
use engine::{AppState, Reply, routes};
use policy::time_zones::current;
use protocol::status::{CatchUpBody, NodeHealthBody, ShardBody, StatusBody, TimeZonesBody, UpgradeBody, VersionsBody};
use routing::ids::TenantId;
use routing::platform::archive::{ArchiveObject, ObjectId, ObjectKind};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use crate::health::NodeControl;

/// The lowest replication factor that can be set.
const REPLICAS_MIN: u16 = 3;

/// Returns the admin routes that manage the cluster.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(init))
        .routes(routes!(status))
        .routes(routes!(add_node))
        .routes(routes!(remove_node))
        .routes(routes!(set_replicas))
        .routes(routes!(transfer_leader))
        .routes(routes!(enable_version))
        .routes(routes!(backup))
        .routes(routes!(backup_object))
        .merge(super::backup_index::routes())
        .merge(super::backup_key::routes())
}

/// A cluster node and the address at which its peers reach it.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NodeBody {
    /// The ID of the node. It must be unique, and it cannot be reused after the node is removed.
    pub id: u64,
    /// The `host:port` address at which other nodes reach this node. A host name is resolved again for each connection.
    #[schema(example = "kaiwa-1.example:7000")]
    pub address: String,
}

/// The initial membership and shard count of a new cluster.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct InitBody {
    /// The nodes of the cluster, including the node that receives the request.
    pub nodes: Vec<NodeBody>,
    /// The number of tenant shards, not counting the metadata shard. Defaults to the `cluster.shard_count` setting of
    /// the node that receives the request.
    #[schema(minimum = 1, maximum = 1024)]
    pub shards: Option<u32>,
}

/// A newly initialized cluster.
#[derive(Debug, Serialize, ToSchema)]
pub struct InitClusterResponse {
    /// The ID of the cluster.
    pub cluster: String,
    /// The number of tenant shards, not counting the metadata shard.
    pub shards: u32,
}

/// Initializes a new cluster.
///
/// A cluster is initialized only once. If the request is interrupted, repeat it with the same nodes.
///
/// # Errors
/// Returns `invalid` or `invalid_value` if the node list or shard count is invalid, and `node_not_listed` if the list
/// omits the node that receives the request. Returns `already_in_cluster`, `node_unreachable` or `incompatible_format`
/// if a node already belongs to a cluster, cannot be reached or uses a different data format. Returns
/// `node_non_voting` if a node is non-voting.
#[utoipa::path(
    post, path = "/v1/admin/cluster/init", tag = "cluster", request_body = InitBody,
    responses((status = 200, body = InitClusterResponse)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn init(
    State(state): State<AppState>,
    _: Administrator,
    JsonBody(InitBody { nodes, shards }): JsonBody<InitBody>,
) -> Reply<InitClusterResponse> {
    if nodes.is_empty() {
        return Err(Problem::invalid(
            "invalid",
            "/nodes",
            "a cluster needs at least one node",
        ));
    }
    let shards = shards.unwrap_or(state.extension::<NodeControl>().shard_count);
    if !(1..=SHARDS_MAX).contains(&shards) {
        return Err(Problem::invalid(
            "invalid",
            "/shards",
            format!("the shard count must be from 1 to {SHARDS_MAX}"),
        ));
    }
    let mut peers = BTreeMap::new();
    for (index, NodeBody { id, address }) in nodes.into_iter().enumerate() {
        let address = parse_node_address(&address, format!("/nodes/{index}/address"))?;
        if peers.insert(NodeId(id), address).is_some() {
            return Err(Problem::invalid(
                "invalid",
                format!("/nodes/{index}/id"),
                format!("node {id} is listed more than once"),
            ));
        }
    }
    let cluster = state.backend.init(peers, shards).await?;
    Ok(axum::Json(InitClusterResponse {
        cluster: cluster.to_string(),
        shards,
    }))
}

fn parse_node_address(address: &str, place: impl Into<String>) -> Result<PeerAddress, Problem> {
    let wrong = |error: NoAddress| Problem::invalid("invalid_value", place, error.to_string());
    address.parse().map_err(wrong)
}

fn numbers(nodes: &[NodeId]) -> Vec<u64> {
    nodes.iter().map(|node| node.0).collect()
}

fn replica(from: &ShardStatus, health: &BTreeMap<NodeId, NodeHealth>) -> ShardBody {
    let role = match from.role {
        Role::Leader => "leader",
        Role::Follower => "follower",
        Role::Candidate => "candidate",
        Role::Learner => "learner",
        Role::Stopped => "stopped",
    };
    ShardBody {
        shard: from.shard.0,
        role: role.to_owned(),
        term: from.term,
        leader: from.leader.map(|node| node.0),
        voters: numbers(&from.voters),
        learners: numbers(&from.learners),
        last_index: from.last_index,
        commit_index: from.commit_index,
        applied_index: from.applied_index,
        snapshot_index: from.snapshot_index,
        purged_index: from.purged_index,
        digest_index: from.digest_index,
        digest: format!("{:016x}", from.digest),
        version: from.version,
        closed: from.closed.as_ref().map(ToString::to_string),
        pending: from.pending,
        lag: from
            .lags(health)
            .into_iter()
            .map(|(node, lag)| (node.to_string(), lag))
            .collect(),
    }
}

fn catch_up(from: &CatchUpProgress) -> CatchUpBody {
    CatchUpBody {
        shard: from.shard.0,
        node: from.node.0,
        phase: from.phase.name().to_owned(),
        sent_bytes: from.sent_bytes,
        lag: from.lag,
        missing_bytes: from.missing_bytes,
        idle_s: from.idle_ms.map(|ms| ms / 1_000),
    }
}

fn node_health(from: NodeHealth) -> NodeHealthBody {
    NodeHealthBody {
        state: from.state.name().to_owned(),
        shards: from.shards.iter().map(|shard| shard.0).collect(),
        reason: from.reason,
    }
}

/// Parameters of the cluster status.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ClusterStatusParams {
    /// Whether to ask every node for its condition, and return it in `health`. Concurrent requests share one probe.
    /// This takes up to four seconds if a node does not respond.
    #[serde(default)]
    #[param(value_type = Option<bool>)]
    pub probe: bool,
}

/// Retrieves this node's view of the cluster.
///
/// The status includes nodes, shards, leaders, log indexes and replication lag. The node answers from its local state,
/// so this endpoint works without a quorum.
///
/// # Errors
/// Returns `unauthenticated` or `api_key_invalid` if the API key is missing or invalid.
#[utoipa::path(
    get, path = "/v1/admin/cluster/status", tag = "cluster", params(ClusterStatusParams),
    responses((status = 200, body = StatusBody)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn status(
    State(state): State<AppState>,
    _: Administrator,
    QueryParams(ClusterStatusParams { probe }): QueryParams<ClusterStatusParams>,
) -> Reply<StatusBody> {
    let health = match probe {
        true => state.backend.survey_health().await,
        false => BTreeMap::new(),
    };
    let ClusterStatus {
        node,
        cluster,
        nodes,
        versions,
        upgrade,
        shards,
        remote_shards,
        catching_up,
        repairing,
    } = state.backend.status();
    let directory = state.backend.metadata();
    Ok(axum::Json(StatusBody {
        node: node.0,
        cluster: cluster.map(|cluster| cluster.to_string()),
        nodes: nodes
            .iter()
            .map(|(node, peer)| (node.to_string(), peer.to_string()))
            .collect(),
        public_urls: directory
            .nodes
            .iter()
            .map(|(node, url)| (node.to_string(), url.clone()))
            .collect(),
        draining: directory.draining.iter().copied().collect(),
        non_voting: nodes
            .iter()
            .filter_map(|(node, peer)| peer.is_non_voting().then_some(node.0))
            .collect(),
        versions: versions
            .iter()
            .map(|(node, Versions { oldest, newest })| {
                let (oldest, newest) = (*oldest, *newest);
                (node.to_string(), VersionsBody { oldest, newest })
            })
            .collect(),
        upgrade: upgrade.map(|Upgrade { to, due_ms }| UpgradeBody {
            to,
            due_s: due_ms.map(|ms| ms.div_ceil(1_000)),
        }),
        time_zones: {
            let zones = current();
            Some(TimeZonesBody {
                release: zones.release().to_owned(),
                source: zones.source(),
            })
        },
        shards: shards.iter().map(|shard| replica(shard, &health)).collect(),
        remote_shards: remote_shards.iter().map(|shard| shard.0).collect(),
        catching_up: catching_up.iter().map(catch_up).collect(),
        repairing: repairing.iter().map(|shard| shard.0).collect(),
        health: health
            .into_iter()
            .map(|(node, health)| (node.to_string(), node_health(health)))
            .collect(),
        replicas: directory.placement.replicas,
        zones: {
            let zones = directory.placement.zones.iter();
            zones.map(|(node, zone)| (node.to_string(), zone.clone())).collect()
        },
    }))
}

/// Adds a node to the cluster.
///
/// The node must be running with an empty data directory. For each shard, it joins as a learner, catches up and is
/// promoted to voter. The request lasts as long as the node makes progress, which the cluster status reports in
/// `catching_up`. If the request is interrupted, repeat it. A node with the setting `node.non_voting` stays a learner.
///
/// # Errors
/// Returns `node_id_in_use` if the ID belonged to a removed node, `node_unreachable` if the node cannot be reached, and
/// `cluster_mismatch` if it belongs to another cluster. Returns `incompatible_format` or `build_too_old` if its build
/// is incompatible, and `not_finished` if the change made no progress for two minutes. Returns `feature_not_enabled` for
/// a non-voting node until log version 2 is enabled.
#[utoipa::path(
    post, path = "/v1/admin/cluster/nodes", tag = "cluster", request_body = NodeBody,
    responses((status = 204)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn add_node(
    State(state): State<AppState>,
    _: Administrator,
    JsonBody(NodeBody { id, address }): JsonBody<NodeBody>,
) -> Result<StatusCode, Problem> {
    let address = parse_node_address(&address, "/address")?;
    if state.backend.metadata().retired.contains(&id) {
        let why = format!("node {id} was removed and its ID cannot be reused; give the new node a different ID");
        return Err(Problem::new(StatusCode::CONFLICT, "node_id_in_use", why));
    }
    state.backend.add_node(NodeId(id), address).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Removes a node from every shard of the cluster.
///
/// # Errors
/// Returns `quorum_at_risk` if the removal would endanger a shard's quorum. Returns `not_finished` if the change timed
/// out, in which case you can repeat the request. Returns `unknown_node` if the node was never a member.
#[utoipa::path(
    delete, path = "/v1/admin/cluster/nodes/{node}", tag = "cluster",
    params(("node" = u64, Path, minimum = 1, description = "The ID of the node.")),
    responses((status = 204)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn remove_node(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(node): PathParams<u64>,
) -> Result<StatusCode, Problem> {
    let (status, metadata) = (state.backend.status(), state.backend.metadata());
    // A node whose removal has started or finished is still known to the metadata, so the request can be repeated.
    let is_known = status.nodes.contains_key(&NodeId(node))
        || metadata.nodes.contains_key(&node)
        || metadata.placement.leaving.contains(&node)
        || metadata.retired.contains(&node);
    if status.cluster.is_some() && !is_known {
        let members: Vec<String> = status.nodes.keys().map(NodeId::to_string).collect();
        let why = format!(
            "node {node} is not a member of the cluster (members: {})",
            members.join(", ")
        );
        return Err(Problem::new(StatusCode::NOT_FOUND, "unknown_node", why));
    }
    state.backend.remove_node(NodeId(node)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// The replication factor of tenant shards.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReplicasBody {
    /// The number of nodes that store each tenant shard. If omitted, every node stores every shard.
    #[schema(minimum = 3, maximum = 65_535)]
    pub replicas: Option<u16>,
}

/// Sets the replication factor of tenant shards.
///
/// Replicas then move automatically, one at a time, until they are spread evenly over nodes and zones. The metadata
/// shard stays on every node.
///
/// # Errors
/// Returns `invalid` if `replicas` is less than 3.
#[utoipa::path(
    put, path = "/v1/admin/cluster/replicas", tag = "cluster", request_body = ReplicasBody,
    responses((status = 204)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn set_replicas(
    State(state): State<AppState>,
    _: Administrator,
    JsonBody(ReplicasBody { replicas }): JsonBody<ReplicasBody>,
) -> Result<StatusCode, Problem> {
    let replicas = replicas.unwrap_or(u16::MAX);
    if replicas < REPLICAS_MIN {
        let why = format!("at least {REPLICAS_MIN} replicas are required to tolerate the loss of a node");
        return Err(Problem::invalid("invalid", "/replicas", why));
    }
    let command = MetadataCommand::SetReplicas { replicas };
    state.backend.update_metadata(command).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// A request to make a specific node the leader of a shard.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LeaderBody {
    /// The ID of the node that should become the leader. It must be a voter of the shard.
    pub node: u64,
}

/// Transfers leadership of a shard to another node.
///
/// # Errors
/// Returns `unknown_node` if the node is not a voter of the shard, `no_leader` if the shard has no leader, and
/// `not_finished` if the transfer timed out. Returns `node_non_voting` for a non-voting node.
#[utoipa::path(
    post, path = "/v1/admin/cluster/shards/{shard}/leader", tag = "cluster", request_body = LeaderBody,
    params(("shard" = u32, Path, description = "The ID of the shard. Shard 0 holds the cluster metadata.")),
    responses((status = 204)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn transfer_leader(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(shard): PathParams<u32>,
    JsonBody(LeaderBody { node }): JsonBody<LeaderBody>,
) -> Result<StatusCode, Problem> {
    state.backend.transfer_leader(ShardId(shard), NodeId(node)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Parameters that select a full or incremental backup.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct BackupParams {
    /// For an incremental backup, includes only the rows written after this log index. The default, 0, produces a full
    /// backup.
    #[serde(default)]
    #[param(value_type = Option<u64>)]
    pub after: u64,
}

/// Streams a backup of a shard.
///
/// The backup contains every write that was acknowledged before the request. The cluster continues to serve requests in
/// the meantime. `kaiwa backup create` uses this endpoint.
///
/// # Errors
/// Returns `unknown_shard` if this node has no replica of the shard, and `no_leader` if it cannot take an up-to-date
/// snapshot.
#[utoipa::path(
    get, path = "/v1/admin/cluster/shards/{shard}/backup", tag = "cluster",
    params(("shard" = u32, Path, description = "The ID of the shard. Shard 0 holds the cluster metadata."), BackupParams),
    responses((status = 200, content_type = "application/octet-stream", body = Vec<u8>)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn backup(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(shard): PathParams<u32>,
    QueryParams(BackupParams { after }): QueryParams<BackupParams>,
) -> Result<Response, Problem> {
    let stream = state.backend.back_up(ShardId(shard), after).await?;
    let stream = futures::stream::unfold(stream, |mut stream| async { Some((stream.recv().await?, stream)) });
    let kind = [(header::CONTENT_TYPE, "application/octet-stream")];
    Ok((kind, Body::from_stream(stream)).into_response())
}

/// Parameters that identify an archive object, as the catalog in a backup describes it.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct BackupObjectParams {
    /// The ID of the tenant that owns the object.
    #[param(value_type = String, pattern = "^ten_[0-9a-f]{32}$")]
    pub tenant: TenantId,
    /// The ID of the object.
    #[param(value_type = String, pattern = "^obj_[0-9a-f]{32}$")]
    pub object: ObjectId,
    /// The object's size in bytes.
    pub bytes: u32,
    /// The object's SHA-256 digest, as 64 hexadecimal digits.
    #[param(pattern = "^[0-9a-fA-F]{64}$")]
    pub sha256: String,
}

/// Downloads an archive object for a backup.
///
/// A shard's backup lists its archive objects but does not contain them. `kaiwa backup create` uses this endpoint for
/// those that the backup location lacks. The node deletes no objects until 30 seconds after the last such request.
///
/// # Errors
/// Returns `archive_unavailable` if the archive does not respond, and `archive_corrupt` if it has no such object.
#[utoipa::path(
    get, path = "/v1/admin/cluster/backup-object", tag = "cluster", params(BackupObjectParams),
    responses((status = 200, content_type = "application/octet-stream", body = Vec<u8>)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn backup_object(
    State(state): State<AppState>,
    _: Administrator,
    QueryParams(params): QueryParams<BackupObjectParams>,
) -> Result<Response, Problem> {
    let invalid = || Problem::bad_request("bad_parameter", "`sha256` must be 64 hexadecimal digits");
    let object = ArchiveObject {
        id: params.object,
        bytes: params.bytes.into(),
        sha256: parse_digest(&params.sha256).ok_or_else(invalid)?,
        // The remaining fields play no part in finding or verifying an object.
        kind: ObjectKind::Reports {
            from_ms: 0,
            until_ms: 0,
        },
        index: 0,
        items: 0,
        sealed_at_ms: 0,
    };
    let content = state.backend.backup_object(params.tenant, &object).await?;
    Ok(([(header::CONTENT_TYPE, "application/octet-stream")], content).into_response())
}

fn parse_digest(hex: &str) -> Option<[u8; 32]> {
    let byte = |start: usize| u8::from_str_radix(hex.get(start..start + 2)?, 16).ok();
    let bytes: Option<Vec<u8>> = (0..hex.len()).step_by(2).map(byte).collect();
    bytes?.try_into().ok()
}

/// A request to finalize a rolling upgrade.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EnableVersionRequest {
    /// The version of the replicated log format to enable. It determines which features the cluster may use. Defaults
    /// to the newest version supported by the node that receives the request.
    #[schema(maximum = 250)]
    pub to: Option<u16>,
}

/// The result of finalizing a rolling upgrade.
#[derive(Debug, Serialize, ToSchema)]
pub struct EnableVersionResponse {
    /// The version of the replicated log format that is now enabled. It determines which features the cluster may use.
    pub version: u16,
}

/// Finalizes a rolling upgrade, which enables the features of the new build.
///
/// This enables a log version (the set of commands that the replicated log may contain) in every shard, and cannot be
/// undone. Until the version is enabled, any node can be rolled back to its previous build.
///
/// # Errors
/// Returns `build_too_old` if a node runs a build that does not support the version. Returns `not_finished` if the
/// change timed out, in which case you can repeat the request.
#[utoipa::path(
    post, path = "/v1/admin/cluster/version", tag = "cluster", request_body = EnableVersionRequest,
    responses((status = 200, body = EnableVersionResponse)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn enable_version(
    State(state): State<AppState>,
    _: Administrator,
    JsonBody(EnableVersionRequest { to }): JsonBody<EnableVersionRequest>,
) -> Reply<EnableVersionResponse> {
    let version = state.backend.enable_version(to).await?;
    Ok(axum::Json(EnableVersionResponse { version }))
}
