//! Fetches the display names that a service leaves out of its events.

use std::time::Duration;

use axum::http::StatusCode;
use engine::AppState;
use messaging::inbound::Member;
use routing::command::{Command, Value};
use routing::ids::{ConversationId, TenantId};
use routing::limits::ATTRIBUTE_VALUE_MAX_BYTES;
use routing::platform::contacts::NAME;
use runtime::cache::TtlCache;
use runtime::problem::Problem;
use tokio::time::timeout;

use super::{Receiver, active_channel};
use crate::truncate;

const NAME_TTL: Duration = Duration::from_secs(3_600);
/// How long an event waits for a group member's name. An entry cannot get the name later.
const MEMBER_TIMEOUT: Duration = Duration::from_millis(300);

#[derive(Clone, PartialEq, Eq, Hash)]
struct NameKey {
    tenant: TenantId,
    account: String,
    address: String,
    member: Option<String>,
}

impl NameKey {
    fn new(receiver: Receiver<'_>, address: &str, member: Option<String>) -> Self {
        Self {
            tenant: receiver.tenant,
            account: receiver.account.to_owned(),
            address: address.to_owned(),
            member,
        }
    }
}

/// A node's cache of display names. `None` means that the service does not disclose the name.
#[derive(Clone)]
pub(crate) struct NameCache(TtlCache<NameKey, Option<String>>);

impl Default for NameCache {
    fn default() -> Self {
        Self(TtlCache::new(NAME_TTL))
    }
}

/// Trims a name and limits its length. Returns `None` if it is blank.
pub(super) fn clean(name: Option<&str>) -> Option<String> {
    let name = name.map(str::trim).filter(|name| !name.is_empty())?;
    Some(truncate(name, ATTRIBUTE_VALUE_MAX_BYTES).to_owned())
}

/// Returns a name from the cache or the service. After a failure, the next event tries again.
async fn fetch(state: AppState, key: NameKey) -> Option<String> {
    let load = async {
        let active = active_channel(&state, key.tenant, &key.account).await?;
        let name = active.channel.display_name(&key.address, key.member.as_deref()).await;
        name.map(|name| clean(name.as_deref()))
            .map_err(|failure| Problem::new(StatusCode::BAD_GATEWAY, "integration_unavailable", failure.to_string()))
    };
    match state.extension::<NameCache>().0.get_or_load(key.clone(), load).await {
        Ok(name) => name,
        Err(Problem { detail: reason, .. }) => {
            tracing::debug!(tenant = %key.tenant, account = key.account, reason, "failed to fetch a display name");
            None
        }
    }
}

/// Returns the name of a member of the group `address`, or else their ID.
pub(super) async fn of_member(receiver: Receiver<'_>, address: &str, member: &Member) -> Option<String> {
    if let Some(name) = clean(member.name.as_deref()) {
        return Some(name);
    }
    let key = NameKey::new(receiver, address, Some(member.id.clone()?));
    // The task outlives the timeout, and fills the cache for the member's next message.
    let task = runtime::task::spawn(fetch(receiver.state.clone(), key));
    let name = timeout(MEMBER_TIMEOUT, task).await.ok().and_then(Result::ok).flatten();
    name.or_else(|| clean(member.id.as_deref()))
}

/// Fetches the name of the chat `address` in the background, and makes it the conversation's attribute `name`. The
/// contact takes its name from there.
pub(super) fn fetch_later(receiver: Receiver<'_>, address: &str, conversation: ConversationId) {
    let (state, tenant) = (receiver.state.clone(), receiver.tenant);
    let key = NameKey::new(receiver, address, None);
    runtime::task::spawn(async move {
        let Some(name) = fetch(state.clone(), key).await else {
            return;
        };
        let command = Command::SetAttributes {
            conversation,
            attributes: [(NAME.to_owned(), Some(Value::Text(name)))].into(),
        };
        if let Err(error) = state.backend.command(tenant, None, command).await {
            tracing::debug!(%tenant, %conversation, %error, "failed to save a display name");
        }
    });
}
