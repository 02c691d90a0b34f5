//! The identity of a request that presents a tenant's API key.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use moka::sync::Cache;
use policy::resources::{Team, id_of};
use protocol::access::{Identity, IdentityKind, Permission, Permissions, QueueScope};
use routing::ids::{ApiKeyId, Millis, QueueId, TenantId};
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

/// Returns the identity of an API key, with its scopes and the current queues of its teams.
///
/// # Errors
/// Returns an error if the key's teams cannot be read.
pub async fn api_key_identity(backend: &dyn Backend, verified: &VerifiedApiKey) -> Result<Identity, Problem> {
    let (tenant, key) = (verified.tenant, &verified.key);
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
    let queues = queues.map_or(QueueScope::All, |queues| QueueScope::Only(Arc::new(queues)));
    let permissions = queues.confine(scopes_of(key));
    Ok(Identity {
        queues,
        ..Identity::new(tenant, IdentityKind::ApiKey(key.name.clone()), permissions)
    })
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
    if is_recent || !RECORDING.entry(key.id).or_insert(()).is_fresh() {
        return;
    }
    let (backend, command) = (Arc::clone(backend), AccountCommand::TouchApiKey { id: key.id, at_ms });
    tokio::spawn(async move {
        if let Err(error) = backend
            .update_metadata(MetadataCommand::Accounts { tenant, command })
            .await
        {
            tracing::warn!(%tenant, %error, "failed to record the use of an API key");
        }
    });
}
