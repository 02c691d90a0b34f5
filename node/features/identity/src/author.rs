//! Limits single sign-on settings and account links to the current access of their author.

use engine::AppState;
use engine::http::api_key::current_access;
use engine::http::caller::staff_identity;
use engine::metadata::{Author, SsoConfig};
use protocol::access::{Identity, IdentityKind, Permission, Permissions};
use routing::ids::TenantId;
use runtime::clock::now_ms;
use runtime::problem::Problem;

/// Returns the caller in the form in which a grant stores its author.
pub(crate) fn of(state: &AppState, by: &Identity) -> Result<Author, Problem> {
    let metadata = state.backend.metadata();
    let author = match &by.who {
        IdentityKind::Operator(_) => Some(Author::Operator),
        IdentityKind::ApiKey(name) => {
            let key = metadata.accounts.api_key_named(by.tenant, name);
            key.map(|key| Author::ApiKey(key.id))
        }
        _ => by.agent().map(Author::Member),
    };
    author.ok_or_else(|| Problem::forbidden("your credential cannot grant access"))
}

/// Returns what an author may do now, or `None` if the member is disabled or removed, or the key is no longer valid.
pub(crate) async fn current(state: &AppState, tenant: TenantId, author: Author) -> Result<Option<Identity>, Problem> {
    match author {
        Author::Operator => Ok(Some(Identity::operator(tenant, "author"))),
        Author::Member(agent) => match staff_identity(&*state.backend, tenant, agent).await {
            Err(problem) if problem.status == 403 => Ok(None),
            outcome => outcome.map(Some),
        },
        Author::ApiKey(id) => {
            let key = state.backend.metadata().accounts.api_key(tenant, id).cloned();
            match key.filter(|key| key.expires_at_ms.is_none_or(|expiry_ms| now_ms() < expiry_ms)) {
                Some(key) => current_access(&*state.backend, tenant, &key).await,
                None => Ok(None),
            }
        }
    }
}

/// Returns the identity under which the identity provider acts through `channel`. It has no permissions once the author
/// of the settings has lost `security:write`, because they may still know the secrets or control the provider.
pub(crate) async fn delegate(
    state: &AppState,
    tenant: TenantId,
    config: &SsoConfig,
    channel: &str,
) -> Result<Identity, Problem> {
    let author = current(state, tenant, config.author).await?;
    let author = author.filter(|author| author.has(Permission::SecurityWrite));
    let limit = author.map_or(Permissions::NONE, |author| author.permissions);
    let saved = config.saved_identity(tenant, channel);
    Ok(Identity {
        permissions: saved.permissions.intersection(limit),
        ..saved
    })
}
