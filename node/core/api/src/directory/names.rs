//! The directory without presence. Each node builds and compresses it once per change of settings.

use std::collections::BTreeMap;
use std::io::Read;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use axum::response::{IntoResponse, Response};
use engine::AppState;
use engine::http::caller::Staff;
use engine::service::display_names::DisplayNames;
use engine::watch::settings_version;
use flate2::Compression;
use flate2::read::GzEncoder;
use routing::ids::{AgentId, TenantId};
use routing::state::SettingsVersion;
use runtime::cache::{Cache, TtlCache};
use runtime::error::EngineError;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;
use xxhash_rust::xxh3::xxh3_64;

use super::modules::{self, WorkspaceModule};
use super::{Directory, DirectoryEntry, DirectoryQueue, load};
use crate::out_of_office::{self, OutOfOffice};

/// How long names are kept after their last use. Erasing a member changes the version, so none is served afterward.
const CACHE_IDLE: Duration = Duration::from_secs(60);
const CACHE_BYTES: u64 = 64 << 20;

/// The agents, queues, teams and statuses of a workspace, without presence. Each list is ordered by name.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct DirectoryNames {
    /// The workspace's display name, or else its name.
    workspace: String,
    /// All members and bots.
    agents: Vec<DirectoryName>,
    /// All queues.
    queues: Vec<DirectoryQueue>,
    /// All teams.
    teams: Vec<DirectoryEntry>,
    /// The `agent_status` resources, or Break, Lunch, Meeting and Training if there are none.
    statuses: Vec<DirectoryEntry>,
    /// The modules that the web application hides, as the `modules` resource describes. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    hidden_modules: Vec<WorkspaceModule>,
    /// The display names that all staff may read, by kind and then by name, as in `{"tag": {"vip": "Key account"}}`.
    /// Absent if there are none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    display_names: BTreeMap<String, BTreeMap<String, String>>,
}

/// A member of the workspace, or a bot.
#[derive(Debug, Serialize, ToSchema)]
struct DirectoryName {
    /// The agent's ID.
    agent: AgentId,
    /// The agent's display name.
    name: String,
    /// Whether the agent is a bot.
    bot: bool,
    /// Whether the member is deactivated and cannot sign in. Absent if they are active.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    disabled: bool,
    /// Whether the member is an owner or administrator, who can change other members' access. Absent if not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    administrator: bool,
    /// Whether the member has a built-in role that can redact messages. Absent if not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    can_redact: bool,
    /// The names of the agent's teams.
    teams: Vec<String>,
    /// The member's absence. Absent if they have none.
    #[serde(skip_serializing_if = "Option::is_none")]
    out_of_office: Option<OutOfOffice>,
}

impl DirectoryNames {
    fn new(
        (directory, display_names): (Directory, DisplayNames),
        hidden_modules: Vec<WorkspaceModule>,
        mut absences: BTreeMap<AgentId, OutOfOffice>,
    ) -> Self {
        let agents = directory.agents.into_iter().map(|agent| DirectoryName {
            agent: agent.agent,
            name: agent.name,
            bot: agent.bot,
            disabled: agent.disabled,
            administrator: agent.administrator,
            can_redact: agent.can_redact,
            teams: agent.teams,
            out_of_office: absences.remove(&agent.agent),
        });
        Self {
            workspace: directory.workspace,
            agents: agents.collect(),
            queues: directory.queues,
            teams: directory.teams,
            statuses: directory.statuses,
            hidden_modules,
            display_names,
        }
    }
}

/// A serialized [`DirectoryNames`].
pub(super) struct Encoded {
    /// A hash of `json`.
    pub version: String,
    json: Bytes,
    gzip: Bytes,
}

async fn encode(state: &AppState, tenant: TenantId) -> Result<Arc<Encoded>, Problem> {
    let (directory, hidden, absences) = futures::future::try_join3(
        load(state, tenant),
        modules::hidden(state, tenant),
        out_of_office::all(state, tenant),
    )
    .await?;
    let encoded = runtime::task::spawn_blocking(move || {
        let json = serde_json::to_vec(&DirectoryNames::new(directory, hidden, absences)).ok()?;
        let mut gzip = Vec::new();
        GzEncoder::new(&json[..], Compression::default())
            .read_to_end(&mut gzip)
            .ok()?;
        Some(Arc::new(Encoded {
            version: format!("{:016x}", xxh3_64(&json)),
            json: json.into(),
            gzip: gzip.into(),
        }))
    });
    encoded.await.ok().flatten().ok_or_else(Problem::internal)
}

/// The names of each tenant, by the version of its settings. They are at least as new as that version.
#[derive(Clone)]
pub(crate) struct NamesCache(TtlCache<(TenantId, SettingsVersion), Arc<Encoded>>);

impl Default for NamesCache {
    fn default() -> Self {
        let cache = Cache::builder().max_capacity(CACHE_BYTES).time_to_idle(CACHE_IDLE);
        Self(
            cache
                .weigher(|_, names: &Arc<Encoded>| names.json.len() + names.gzip.len())
                .build_async(),
        )
    }
}

pub(super) async fn cached(
    state: &AppState,
    tenant: TenantId,
    version: SettingsVersion,
) -> Result<Arc<Encoded>, Problem> {
    let cache = &state.extension::<NamesCache>().0;
    cache.get_or_load((tenant, version), encode(state, tenant)).await
}

/// Returns whether a header's comma-separated list has `item`.
fn lists(headers: &HeaderMap, name: HeaderName, item: &str) -> bool {
    let values = headers
        .get_all(name)
        .into_iter()
        .filter_map(|value| value.to_str().ok());
    values
        .flat_map(|value| value.split(','))
        .any(|listed| listed.trim() == item)
}

/// Lists the names of the workspace's agents, queues, teams and agent statuses.
///
/// Use it to show names instead of IDs, and to fill pickers for assignment and mentions. The response has an `ETag`,
/// and is compressed with gzip on request. The topic `settings` tells when it has changed.
///
/// # Errors
/// Returns `forbidden` if the caller is not a member of the workspace.
#[utoipa::path(
    get, path = "/v1/directory/names", tag = "me",
    params(("If-None-Match" = Option<String>, Header, description = "The `ETag` of an earlier response.")),
    responses((status = 200, body = DirectoryNames), (status = 304, description = "The names have not changed.")),
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none")))
)]
pub(super) async fn names(
    State(state): State<AppState>,
    Staff(identity): Staff,
    request: HeaderMap,
) -> Result<Response, Problem> {
    let names = match settings_version(&*state.backend, identity.tenant).await {
        // This node has no replica, and the leader may still be of the previous release.
        Err(EngineError::NotSwitchedOn { .. }) => encode(&state, identity.tenant).await?,
        version => cached(&state, identity.tenant, version?).await?,
    };
    // It is weak because both encodings have it.
    let etag = format!("W/\"{}\"", names.version);
    let headers = [
        (header::ETAG, etag.as_str()),
        (header::CACHE_CONTROL, "private, no-cache"),
        (header::VARY, "accept-encoding"),
    ];
    let json = [(header::CONTENT_TYPE, "application/json")];
    Ok(if lists(&request, header::IF_NONE_MATCH, &etag) {
        (StatusCode::NOT_MODIFIED, headers).into_response()
    } else if lists(&request, header::ACCEPT_ENCODING, "gzip") {
        (headers, json, [(header::CONTENT_ENCODING, "gzip")], names.gzip.clone()).into_response()
    } else {
        (headers, json, names.json.clone()).into_response()
    })
}
