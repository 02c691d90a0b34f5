//! The cluster: making it, its nodes, its leaders.

use std::collections::BTreeMap;

use axum::body::Body;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use cluster::state_machine::ShardId;
use cluster::status::{ClusterStatus, Role, ShardStatus, Upgrade};
use cluster::transport::{NoAddress, NodeId, PeerAddress};
use cluster::version::Versions;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::metadata::MetadataCommand;
use engine::{AppState, Reply};
use policy::time_zones::current;
use protocol::status::{ShardBody, StatusBody, TimeZonesBody, UpgradeBody, VersionsBody};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::health::NodeControl;

/// Shards of one cluster.
const SHARDS_MAX: u32 = 1_024;
/// Of a shard.
const REPLICAS_MIN: u16 = 3;

/// The routes of this file.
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
}

/// A node and where the others reach it.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NodeBody {
    /// Its number, unique for ever.
    pub id: u64,
    /// Cluster address, `host:port`, as the other nodes reach it. A host name is looked up at each connect.
    #[schema(example = "kaiwa-1.example:7000")]
    pub address: String,
}

/// A cluster to be made.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct InitBody {
    /// Its nodes, the one that is asked included.
    pub nodes: Vec<NodeBody>,
    /// Shards for tenants, beside the directory; as the node that is asked has it in `cluster.shard_count`, unless given.
    #[schema(minimum = 1, maximum = 1024)]
    pub shards: Option<u32>,
}

/// A cluster that was made.
#[derive(Debug, Serialize, ToSchema)]
pub struct InitClusterResponse {
    /// The cluster's number.
    pub cluster: String,
    /// Its shards for tenants.
    pub shards: u32,
}

/// Makes the cluster, once. May be repeated with the same nodes when it was cut short.
#[utoipa::path(
    post, path = "/v1/admin/cluster/init", tag = "cluster", request_body = InitBody,
    responses((status = 200, body = InitClusterResponse))
)]
pub async fn init(
    State(state): State<AppState>,
    _: Administrator,
    JsonBody(InitBody { nodes, shards }): JsonBody<InitBody>,
) -> Reply<InitClusterResponse> {
    if nodes.is_empty() {
        return Err(Problem::invalid("invalid", "/nodes", "a cluster has at least one node"));
    }
    let shards = shards.unwrap_or(state.extension::<NodeControl>().shard_count);
    if !(1..=SHARDS_MAX).contains(&shards) {
        return Err(Problem::invalid("invalid", "/shards", format!("1 to {SHARDS_MAX}")));
    }
    let mut peers = BTreeMap::new();
    for (index, NodeBody { id, address }) in nodes.into_iter().enumerate() {
        let address = parse_node_address(&address, format!("/nodes/{index}/address"))?;
        if peers.insert(NodeId(id), address).is_some() {
            return Err(Problem::invalid(
                "invalid",
                format!("/nodes/{index}/id"),
                format!("node {id} is there twice"),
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

fn replica(from: &ShardStatus) -> ShardBody {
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
            .peers
            .iter()
            .map(|(node, progress)| (node.to_string(), progress.lag))
            .collect(),
    }
}

/// What this node knows of nodes, shards, leaders, indexes, lag. Answered locally, also without a quorum.
#[utoipa::path(
    get, path = "/v1/admin/cluster/status", tag = "cluster",
    responses((status = 200, body = StatusBody))
)]
pub async fn status(State(state): State<AppState>, _: Administrator) -> Reply<StatusBody> {
    let ClusterStatus {
        node,
        cluster,
        nodes,
        versions,
        upgrade,
        shards,
        remote_shards,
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
        shards: shards.iter().map(replica).collect(),
        remote_shards: remote_shards.iter().map(|shard| shard.0).collect(),
        replicas: directory.placement.replicas,
        zones: {
            let zones = directory.placement.zones.iter();
            zones.map(|(node, zone)| (node.to_string(), zone.clone())).collect()
        },
    }))
}

/// Adds a node that runs with an empty disk: learner, caught up, voter, shard by shard. Repeat it when it was cut short.
#[utoipa::path(
    post, path = "/v1/admin/cluster/nodes", tag = "cluster", request_body = NodeBody,
    responses((status = 204))
)]
pub async fn add_node(
    State(state): State<AppState>,
    _: Administrator,
    JsonBody(NodeBody { id, address }): JsonBody<NodeBody>,
) -> Result<StatusCode, Problem> {
    let address = parse_node_address(&address, "/address")?;
    if state.backend.metadata().retired.contains(&id) {
        let why = format!("node {id} was removed, and its number is never used again: give the new one another");
        return Err(Problem::new(StatusCode::CONFLICT, "node_id_in_use", why));
    }
    state.backend.add_node(NodeId(id), address).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Takes a node out of every shard. Refused when a quorum would be at risk.
#[utoipa::path(
    delete, path = "/v1/admin/cluster/nodes/{node}", tag = "cluster",
    params(("node" = u64, Path, description = "The node's number")),
    responses((status = 204))
)]
pub async fn remove_node(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(node): PathParams<u64>,
) -> Result<StatusCode, Problem> {
    state.backend.remove_node(NodeId(node)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// On how many nodes.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReplicasBody {
    /// So many hold each shard; absent: all of them.
    #[schema(minimum = 3, maximum = 65_535)]
    pub replicas: Option<u16>,
}

/// Says how many nodes hold each shard. Replicas then move by themselves, one at a time, so that each node holds as much as the others and
/// the replicas of a shard are spread over zones. The directory is on every node.
#[utoipa::path(
    put, path = "/v1/admin/cluster/replicas", tag = "cluster", request_body = ReplicasBody,
    responses((status = 204))
)]
pub async fn set_replicas(
    State(state): State<AppState>,
    _: Administrator,
    JsonBody(ReplicasBody { replicas }): JsonBody<ReplicasBody>,
) -> Result<StatusCode, Problem> {
    let replicas = replicas.unwrap_or(u16::MAX);
    if replicas < REPLICAS_MIN {
        let why = format!("{REPLICAS_MIN} or more: fewer survive the loss of none");
        return Err(Problem::invalid("invalid", "/replicas", why));
    }
    let command = MetadataCommand::SetReplicas { replicas };
    state.backend.update_metadata(command).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Who shall lead.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LeaderBody {
    /// A voter of the shard.
    pub node: u64,
}

/// Hands a shard's leadership to another node.
#[utoipa::path(
    post, path = "/v1/admin/cluster/shards/{shard}/leader", tag = "cluster", request_body = LeaderBody,
    params(("shard" = u32, Path, description = "The shard; 0 is the directory")),
    responses((status = 204))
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

/// What of it.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct BackupParams {
    /// Rows written after this entry of the log; 0, the default: all.
    #[serde(default)]
    #[param(value_type = Option<u64>)]
    pub after: u64,
}

/// A backup of a shard, with everything that was acknowledged before: for `kaiwa backup create`. The cluster goes on meanwhile.
#[utoipa::path(
    get, path = "/v1/admin/cluster/shards/{shard}/backup", tag = "cluster",
    params(("shard" = u32, Path, description = "The shard; 0 is the directory"), BackupParams),
    responses((status = 200, content_type = "application/octet-stream", body = Vec<u8>))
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

/// Which version.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EnableVersionRequest {
    /// The version; absent: the newest that the node which is asked reads.
    #[schema(maximum = 250)]
    pub to: Option<u16>,
}

/// What is on.
#[derive(Debug, Serialize, ToSchema)]
pub struct EnableVersionResponse {
    /// The version.
    pub version: u16,
}

/// Switches a version on in every shard. Refused when a node runs a build that does not read it. There is no way back: until then
/// every node may return to the build before.
#[utoipa::path(
    post, path = "/v1/admin/cluster/version", tag = "cluster", request_body = EnableVersionRequest,
    responses((status = 200, body = EnableVersionResponse))
)]
pub async fn enable_version(
    State(state): State<AppState>,
    _: Administrator,
    JsonBody(EnableVersionRequest { to }): JsonBody<EnableVersionRequest>,
) -> Reply<EnableVersionResponse> {
    let version = state.backend.enable_version(to).await?;
    Ok(axum::Json(EnableVersionResponse { version }))
}
