//! The identity of a request that presents a tenant's API key.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use policy::resources::{Team, id_of};
use protocol::access::{Identity, IdentityKind, Permission, Permissions, QueueScope};
use routing::ids::{ApiKeyId, Millis, QueueId, TenantId};
use runtime::cache::Cache;
use runtime::clock;
use runtime::problem::Problem;

use crate::metadata::MetadataCommand;
use crate::metadata::accounts::{AccountCommand, ApiKey};
use crate::query;
use crate::service::backend::Backend;
use crate::service::credentials::VerifiedApiKey;

/// The precision of a key's last-used time, in milliseconds. Each update is a write to the cluster metadata.
const LAST_USED_PRECISION_MS: Millis = 10 * 60_000;

/// The keys whose use this node has just tried to record, so that a burst of requests causes one write.
static RECORDING: LazyLock<Cache<ApiKeyId, ()>> =
    LazyLock::new(|| Cache::builder().time_to_live(Duration::from_secs(60)).build());

/// Returns the permissions that a key's scopes name.
pub fn scopes_of(key: &ApiKey) -> Permissions {
    key.scopes
        .iter()
        .filter_map(|scope| scope.parse::<Permission>().ok())
        .collect()
}

/// Returns the identity of an authenticated API key. See [`current_access`].
///
/// # Errors
/// Returns `api_key_invalid` (401) if the key's creator is disabled or was removed. Also fails if a query fails.
pub async fn api_key_identity(backend: &dyn Backend, verified: &VerifiedApiKey) -> Result<Identity, Problem> {
    let identity = current_access(backend, verified.tenant, &verified.key).await?;
    let identity = identity.map(|identity| Identity {
        permissions: identity.permissions.intersection(verified.scopes),
        ..identity
    });
    identity.ok_or_else(|| {
        runtime::metrics::auth_failure("disabled");
        let detail = "the member who created this API key no longer has access; another member can rotate the key";
        Problem::unauthenticated("api_key_invalid", detail)
    })
}

/// Returns what a key may do now: its scopes and the queues of its teams, limited to the current access of the members
/// who created it and its parent keys. Returns `None` if one of them is disabled or was removed.
///
/// # Errors
/// Returns an error if a query fails.
pub async fn current_access(
    backend: &dyn Backend,
    tenant: TenantId,
    key: &ApiKey,
) -> Result<Option<Identity>, Problem> {
    let mut queues = key.queues.clone();
    if !key.teams.is_empty() {
        let mut listed = BTreeSet::new();
        for team in &key.teams {
            // A team that was deleted or lists no queues adds none, so that changing it cannot lift the limit.
            listed.extend(queues_of_team(backend, tenant, team).await?.unwrap_or_default());
        }
        listed.retain(|queue| key.queues.as_ref().is_none_or(|inherited| inherited.contains(queue)));
        queues = Some(listed);
    }
    let metadata = backend.metadata();
    let (mut permissions, mut next) = (scopes_of(key), Some(key));
    while let Some(current) = next {
        next = current
            .parent
            .and_then(|id| metadata.accounts.api_key(tenant, id))
            .map(Arc::as_ref);
        let Some(agent) = current.creator() else { continue };
        let creator = backend.query(tenant, query::Access::ById(agent)).await?;
        let Some(creator) = creator.filter(|_| !metadata.is_disabled(tenant, agent)) else {
            return Ok(None);
        };
        permissions = permissions.intersection(creator.permissions);
        if let Some(mut limit) = creator.queues {
            limit.retain(|queue| queues.as_ref().is_none_or(|own| own.contains(queue)));
            queues = Some(limit);
        }
    }
    let queues = queues.map_or(QueueScope::All, |queues| QueueScope::Only(Arc::new(queues)));
    let permissions = confine_scopes(&queues, permissions);
    Ok(Some(Identity {
        queues,
        ..Identity::new(tenant, IdentityKind::ApiKey(key.name.clone()), permissions)
    }))
}

/// Returns the scopes that have effect for a key that is limited to `queues`. An owner keeps `workspace:own` in order to
/// lift their own limit, but a key does not.
pub fn confine_scopes(queues: &QueueScope, scopes: Permissions) -> Permissions {
    match queues.is_all() {
        true => scopes,
        false => queues.confine(scopes).without(Permission::WorkspaceOwn),
    }
}

/// Returns the queues that a team lists, or `None` if it does not exist or sets no limit.
///
/// # Errors
/// Returns an error if the query fails.
pub async fn queues_of_team(
    backend: &dyn Backend,
    tenant: TenantId,
    name: &str,
) -> Result<Option<Vec<QueueId>>, Problem> {
    let (id, version) = (id_of::<Team>(name), None);
    let stored = backend.query(tenant, query::Resource { id, version }).await?;
    let team = stored.and_then(|stored| serde_json::from_str::<Team>(stored.body.as_deref()?).ok());
    Ok(team.and_then(|team| team.queues))
}

/// Updates the last-used time of the caller's API key in the background. Does nothing for other callers.
pub fn record_use(backend: &Arc<dyn Backend>, identity: &Identity) {
    let IdentityKind::ApiKey(name) = &identity.who else {
        return;
    };
    let (metadata, tenant, at_ms) = (backend.metadata(), identity.tenant, clock::now_ms());
    let Some(key) = metadata.accounts.api_key_named(tenant, name) else {
        return;
    };
    let is_recent = key
        .last_used_at_ms
        .is_some_and(|last_ms| at_ms.saturating_sub(last_ms) < LAST_USED_PRECISION_MS);
    let mut is_first = false;
    if !is_recent {
        RECORDING.get_with(key.id, || is_first = true);
    }
    if !is_first {
        return;
    }
    let (backend, command) = (Arc::clone(backend), AccountCommand::TouchApiKey { id: key.id, at_ms });
    runtime::task::spawn(async move {
        if let Err(error) = backend
            .update_metadata(MetadataCommand::Accounts { tenant, command })
            .await
        {
            tracing::warn!(%tenant, %error, "failed to record the use of an API key");
        }
    });
}
