//! Web Push for staff, with a VAPID key that is generated for each tenant.

use std::time::Duration;

use channels::channel::SendResult;
use channels::push::web::{WebPayload, WebPush, generate_key};
use engine::AppState;
use engine::notifications::NotificationKind;
use engine::service::records::Collection;
use policy::resources::browser_push_services;
use routing::ids::{Millis, TenantId};
use runtime::problem::Problem;

use crate::inbox::Item;
use crate::preferences::Device;
use crate::reading::Wording;
use crate::texts::{summary, text};

/// The tenant's sealed VAPID private key.
pub(crate) const KEYS: Collection<String> = Collection::new("notifications.keys");
const KEY: &str = "vapid";

const SEND_TIMEOUT: Duration = Duration::from_secs(10);
/// The most notifications that are pushed at once. More become one summary, as after quiet hours.
const SEPARATE_MAX: usize = 3;

/// Returns the tenant's client, and generates its key at the first call.
///
/// It reaches the push services of the common browsers, and those that the tenant's push accounts allow.
pub(crate) async fn client(state: &AppState, tenant: TenantId) -> Result<WebPush, Problem> {
    let store = state.records(tenant);
    let sealed = match store.get(KEYS, KEY).await? {
        Some(record) => record.value,
        None => {
            let new = state.seal(tenant, &generate_key()).await?;
            let keep_first = |old: Option<String>| Ok(old.unwrap_or_else(|| new.clone()));
            store.update(KEYS, KEY, keep_first).await?.value
        }
    };
    // Another node may have just created the tenant's data key.
    state.backend.ensure_data_key(tenant).await?;
    let mut allowed = browser_push_services();
    for (_, account) in channels::accounts(state, tenant).await? {
        allowed.extend(account.push.map(|push| push.allowed_endpoints).unwrap_or_default());
    }
    let contact = match state.public_url.starts_with("https://") {
        true => state.public_url.to_string(),
        false => "mailto:notifications@example.org".to_owned(),
    };
    WebPush::new(&state.unseal(tenant, &sealed)?, contact, allowed, state.egress.clone())
        .map_err(|_| Problem::internal())
}

/// What a device may be sent, by the state of the session in which it subscribed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Standing {
    SignedIn,
    /// The session has expired, so nobody can revoke it anymore. The device learns only that something is unread.
    Expired,
    /// The member signed out, or the session was revoked.
    SignedOut,
}

pub(crate) fn standing(state: &AppState, tenant: TenantId, device: &Device, now_ms: Millis) -> Standing {
    match device.session {
        Some((_, expires_at_ms)) if expires_at_ms <= now_ms => Standing::Expired,
        Some((id, _)) if state.backend.metadata().accounts.session(tenant, id).is_none() => Standing::SignedOut,
        _ => Standing::SignedIn,
    }
}

/// A push notification.
#[derive(Debug)]
pub(crate) struct Message {
    pub title: String,
    pub body: String,
    path: String,
    tag: String,
    rings: bool,
}

/// Returns what a device is sent for the items that are due.
pub(crate) fn messages(language: &str, due: &[(Item, Wording)], standing: Standing) -> Vec<Message> {
    if standing == Standing::SignedIn && due.len() <= SEPARATE_MAX {
        let message = |(item, wording): &(Item, Wording)| {
            let lines = [wording.context.as_deref(), wording.text.as_deref()];
            Message {
                title: wording.title.clone(),
                body: Vec::from_iter(lines.into_iter().flatten()).join("\n"),
                path: wording.path.clone(),
                tag: item
                    .conversation
                    .map_or_else(|| item.id.to_string(), |id| id.to_string()),
                rings: item.kind == NotificationKind::Offer,
            }
        };
        return due.iter().map(message).collect();
    }
    let body = match (standing, due.last()) {
        (Standing::SignedIn, Some((_, newest))) => newest.title.clone(),
        _ => text(language, "push.signed_out"),
    };
    vec![Message {
        title: summary(language, due.len()),
        body,
        path: "/inbox".to_owned(),
        tag: "summary".to_owned(),
        rings: due.iter().all(|(item, _)| item.kind == NotificationKind::Offer),
    }]
}

/// Sends `messages` to one device, and stops at the first failure.
pub(crate) async fn send(client: &WebPush, device: &Device, messages: &[Message]) -> Result<(), SendResult> {
    for message in messages {
        let payload = WebPayload {
            title: &message.title,
            body: &message.body,
            url: Some(&message.path),
            tag: &message.tag,
            rings: message.rings,
        };
        let sent = client.send(&device.endpoint, &device.p256dh, &device.auth, &payload);
        let Ok(result) = tokio::time::timeout(SEND_TIMEOUT, sent).await else {
            return Err(SendResult::Retry(
                "the push service did not respond in time".to_owned(),
                0,
            ));
        };
        result?;
    }
    Ok(())
}
