//! The API with which browsers and apps subscribe to the notifications of a conversation.

use axum::extract::State;
use engine::http::action::ActionRequest;
use engine::service::reads::load_secrets;
use engine::service::receipt::ReceiptBody;
use engine::{AppState, Reply, routes};
use policy::resources::{ChannelAccount, PushService};
use protocol::access::Action;
use routing::command::Command;
use routing::conversation::features::{PushChange, PushSubscription, PushTransport};
use routing::ids::TenantId;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use super::web;

pub(crate) fn router() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(set_push_subscription))
}

/// The settings that a browser needs to subscribe to Web Push notifications of replies.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct WebPushConfig {
    /// The name of the push channel account.
    pub account: String,
    /// The account's base64url-encoded VAPID public key, for use as `applicationServerKey`.
    pub key: String,
    /// The path of the site's service worker.
    pub worker: String,
}

async fn push_settings(state: &AppState, tenant: TenantId, account: &str) -> Result<Option<PushService>, Problem> {
    let found: Option<ChannelAccount> = state.resource(tenant, account).await?;
    Ok(found.and_then(|found| found.push))
}

/// Returns the browser's settings for `account`, or `None` unless it is a push account with a valid VAPID key. The
/// account's health reports an invalid one.
pub(crate) async fn web_config(
    state: &AppState,
    tenant: TenantId,
    account: &str,
) -> Result<Option<WebPushConfig>, Problem> {
    let Some(PushService {
        key: Some(name),
        service_worker,
        ..
    }) = push_settings(state, tenant, account).await?
    else {
        return Ok(None);
    };
    let secrets = load_secrets(state, tenant, [name.as_str()].into_iter()).await?;
    let key = secrets
        .get(&name)
        .and_then(|secret| web::public_key(&secret.value).ok());
    Ok(key.map(|key| WebPushConfig {
        account: account.to_owned(),
        key,
        worker: service_worker,
    }))
}

/// A change to the browsers and devices that are notified. Set one field, or none to remove them all.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PushSubscriptionBody {
    /// A browser to add.
    subscription: Option<WebPushSubscription>,
    /// A mobile device to add.
    device: Option<PushDevice>,
    /// The endpoint of a browser or the token of a device to remove.
    #[schema(min_length = 1, max_length = 2048)]
    remove: Option<String>,
}

/// A browser's Web Push subscription (RFC 8030 and RFC 8291).
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct WebPushSubscription {
    /// The name of the push channel account. The browser must have subscribed with this account's public key.
    #[schema(min_length = 1, max_length = 64, example = "push")]
    account: String,
    /// The URL to which notifications are sent. It is issued by the browser's push service.
    #[schema(min_length = 1, max_length = 2048)]
    endpoint: String,
    /// The browser's public key, in base64url.
    #[schema(min_length = 1, max_length = 128)]
    p256dh: String,
    /// The browser's authentication secret, in base64url.
    #[schema(min_length = 1, max_length = 128)]
    auth: String,
}

/// An installation of a mobile app.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PushDevice {
    /// The name of the push channel account.
    #[schema(min_length = 1, max_length = 64, example = "push")]
    account: String,
    /// The service that issued the token.
    service: PushDeviceService,
    /// The Firebase installation ID or FCM registration token, or the APNs device token in hexadecimal.
    #[schema(min_length = 1, max_length = 2048)]
    token: String,
}

/// A push service for mobile apps.
#[derive(Clone, Copy, Debug, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum PushDeviceService {
    /// Firebase Cloud Messaging.
    Fcm,
    /// APNs for App Store and TestFlight builds.
    Apns,
    /// APNs for development builds.
    ApnsSandbox,
}

impl PushSubscriptionBody {
    fn into_change(self) -> Result<PushChange, Problem> {
        match (self.subscription, self.device, self.remove) {
            (Some(browser), None, None) => Ok(PushChange::Add(PushSubscription {
                account: browser.account,
                address: browser.endpoint,
                transport: PushTransport::Web {
                    p256dh: browser.p256dh,
                    auth: browser.auth,
                },
            })),
            (None, Some(device), None) => device.into_subscription().map(PushChange::Add),
            (None, None, Some(address)) => Ok(PushChange::Remove(address)),
            (None, None, None) => Ok(PushChange::Clear),
            _ => Err(Problem::unprocessable(
                "invalid_value",
                "set only one of `subscription`, `device` and `remove`",
            )),
        }
    }
}

impl PushDevice {
    fn into_subscription(self) -> Result<PushSubscription, Problem> {
        let transport = match self.service {
            PushDeviceService::Fcm => PushTransport::Fcm,
            PushDeviceService::Apns => PushTransport::Apns { sandbox: false },
            PushDeviceService::ApnsSandbox => PushTransport::Apns { sandbox: true },
        };
        // An APNs token becomes part of a URL.
        if transport != PushTransport::Fcm && !self.token.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            let detail = "an APNs device token must be hexadecimal, without spaces or brackets";
            return Err(Problem::invalid("invalid_value", "/device/token", detail));
        }
        Ok(PushSubscription {
            account: self.account,
            address: self.token,
            transport,
        })
    }
}

/// Adds or removes a browser or mobile device that receives push notifications.
///
/// It is notified of replies after the customer has left the chat. A conversation keeps the five that were added last.
/// They are never included in a response.
///
/// # Errors
/// Returns 403 `forbidden` if the caller is not a customer, 404 `unknown_conversation` if the conversation does not
/// exist or is not visible to the caller, 404 `unknown_channel` if the account has no settings for the push service, and
/// 422 `invalid_value` if a token is malformed or several fields are set.
#[utoipa::path(
    put, path = "/v1/conversations/{conversation}/push-subscription", tag = "messages", request_body = PushSubscriptionBody,
    params(("conversation" = String, Path, description = "The conversation ID (`conv_…`)")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("customer")), ("x-audit" = json!("none")))
)]
async fn set_push_subscription(
    State(state): State<AppState>,
    ActionRequest(on, body): ActionRequest<PushSubscriptionBody>,
) -> Reply<ReceiptBody> {
    on.authorize(Action::SetPushSubscription).await?;
    let change = body.into_change()?;
    if let PushChange::Add(PushSubscription { account, transport, .. }) = &change {
        let push = push_settings(&state, on.identity.tenant, account).await?;
        let (service, field, is_set_up) = match transport {
            PushTransport::Web { .. } => ("Web Push", "subscription", push.is_some_and(|push| push.key.is_some())),
            PushTransport::Fcm => ("FCM", "device", push.is_some_and(|push| push.fcm.is_some())),
            PushTransport::Apns { .. } => ("APNs", "device", push.is_some_and(|push| push.apns.is_some())),
        };
        if !is_set_up {
            let detail = format!("channel account `{account}` was not found or has no settings for {service}");
            return Err(Problem::not_found("unknown_channel", detail).at(format!("/{field}/account")));
        }
    }
    let conversation = on.conversation;
    on.submit(Command::SetPushSubscription { conversation, change }).await
}
