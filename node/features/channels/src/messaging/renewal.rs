//! Renews access tokens that expire, such as those of Instagram Login.

use engine::service::request_key::RequestKey;
use engine::{AppState, query};
use messaging::Adapter;
use policy::resources::{ChannelAccount, Resource, Secret, id_of};
use protocol::access::Identity;
use routing::command::Command;
use routing::ids::Millis;
use routing::settings::resources::ResourceChange;
use runtime::problem::Problem;

use super::health::Observation;
use super::state::AccountStore;
use crate::resource_change;

const RENEWAL_FAILED: &str = "renewal_failed";
/// The age at which a token is renewed. Instagram renews a token from the age of one day, and accepts it for 60.
const RENEWAL_AGE_MS: Millis = 7 * 24 * 3_600_000;

/// Replaces the account's expiring secret if it was saved long enough ago. A refusal by the service is shown on the
/// account's page.
///
/// # Errors
/// Fails if the cluster is unavailable, or if the secret was changed meanwhile.
pub(crate) async fn renew_if_due(
    state: &AppState,
    store: &AccountStore,
    adapter: &dyn Adapter,
    now_ms: Millis,
) -> Result<(), Problem> {
    let tenant = store.tenant;
    let account: Option<ChannelAccount> = state.resource(tenant, &store.account.name).await?;
    let Some(name) = account.and_then(|account| account.driver?.secrets.remove(adapter.expiring_secret()?)) else {
        return Ok(());
    };
    let id = id_of::<Secret>(&name);
    let saved = state.query(tenant, query::Resource { id, version: None }).await?;
    let Some(saved) = saved.filter(|saved| saved.at_ms + RENEWAL_AGE_MS <= now_ms) else {
        return Ok(());
    };
    let Some(secret) = state.resource::<Secret>(tenant, &name).await? else {
        return Ok(());
    };
    let value = match adapter.renew_secret().await {
        Ok(value) => value,
        Err(failure) => {
            Observation::Problem(RENEWAL_FAILED, &failure.to_string())
                .record(store)
                .await;
            return Ok(());
        }
    };
    // Saving a secret restarts the account's subscription, which cancels the caller.
    Observation::Resolved(RENEWAL_FAILED).record(store).await;
    let by = Identity::operator(tenant, ChannelAccount::KIND);
    let command = Command::ChangeResources {
        changes: vec![ResourceChange {
            expected: Some(saved.version),
            ..resource_change(&name, Some(&Secret { value, ..secret }))
        }],
        by: by.principal(),
        note: "Renewed automatically".to_owned(),
    };
    state.submit(&by, RequestKey::own(), command).await.map(drop)
}
