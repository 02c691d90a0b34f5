//! What the widget on other people's pages asks before anybody has said anything: what it looks like, whether somebody is there, and a token
//! for a visitor whom nobody knows. Everything after that is what any customer may do.

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use engine::http::action::ActionRequest;
use engine::http::input::{JsonBody, PathParams};
use engine::service::TokenClaims;
use engine::service::availability::{Availability, prospect};
use engine::service::reads::load_secrets;
use engine::service::receipt::ReceiptBody;
use engine::{AppState, Reply};
use jsonwebtoken::{Algorithm, DecodingKey, Validation, decode};
use policy::resources::{ChannelAccount, Widget};
use protocol::access::{Action, Identity, IdentityKind};
use protocol::attribute::Attributes;
use protocol::frames::web_chat;
use protocol::token::{Grant, Role, SigningKey, TenantKey, issue_token, unix_now_s};
use routing::command::Command;
use routing::features::PushSubscription;
use routing::ids::{CustomerId, TenantId};
use runtime::cache::ResourceCache;
use runtime::metrics;
use runtime::problem::Problem;
use runtime::rate_limit::ClientAddress;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::{registry, web_push};

/// A visitor's token.
const TOKEN_TTL_S: u64 = 3_600;
/// For so long after its end it still gets them another, as the same visitor.
const RENEWAL_WINDOW_S: u64 = 30 * 24 * 3_600;

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(get, issue_visitor_token))
        .routes(routes!(set_push_subscription))
}

/// What a page shows of a widget before anybody has opened it.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct WidgetResponse {
    /// As the tenant has set it up.
    pub widget: Widget,
    /// Whether anybody is there.
    pub availability: Availability,
    /// What a browser needs to be told of answers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub notifications: Option<WebPushConfig>,
}

/// What a browser needs to be told of answers when the page is closed.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct WebPushConfig {
    /// The account that sends them.
    pub account: String,
    /// Its public key, as `applicationServerKey` wants it, in Base64 for URLs.
    pub key: String,
    /// The service worker of the site.
    pub worker: String,
}

/// Who comes back.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct VisitorTokenRequest {
    /// An earlier token of theirs. It may have ended, up to thirty days ago: they are the same customer again.
    pub token: Option<String>,
}

/// A token for a visitor.
#[derive(Debug, Serialize, ToSchema)]
pub struct VisitorToken {
    /// A customer's.
    pub token: String,
    /// When it ends.
    pub expires_at_ms: u64,
}

/// A cache of widgets and their availability.
pub type WidgetCache = ResourceCache<WidgetResponse>;

/// Id of the key that signs the tokens of a tenant's visitors.
fn kid(tenant: TenantId) -> String {
    format!("widget.{tenant}")
}

fn unknown(name: &str) -> Problem {
    let detail = format!("there is no widget `{name}` of this tenant: a resource of the kind `widget` makes one");
    Problem::not_found("unknown_widget", detail)
}

async fn find(state: &AppState, tenant: TenantId, name: String) -> Result<Arc<WidgetResponse>, Problem> {
    state
        .extension::<WidgetCache>()
        .get_or_load((tenant, name.clone()), load(state, tenant, &name))
        .await
}

async fn load(state: &AppState, tenant: TenantId, name: &str) -> Result<Arc<WidgetResponse>, Problem> {
    if !state.backend.metadata().tenants.contains_key(&tenant) {
        return Err(unknown(name));
    }
    let widget: Widget = state.resource(tenant, name).await?.ok_or_else(|| unknown(name))?;
    let somebody = Identity {
        tenant,
        who: IdentityKind::Customer(CustomerId("visitor".to_owned())),
        signed: Arc::default(),
    };
    let availability = prospect(state, &somebody, web_chat(), Attributes::new()).await?;
    let notifications = match &widget.push_channel {
        Some(account) => notifications(state, tenant, account).await?,
        None => None,
    };
    let now = WidgetResponse {
        widget,
        availability,
        notifications,
    };
    Ok(Arc::new(now))
}

/// What a browser needs for those of an account; `None`: they cannot be had as it is set.
async fn notifications(state: &AppState, tenant: TenantId, account: &str) -> Result<Option<WebPushConfig>, Problem> {
    let said: Option<ChannelAccount> = state.resource(tenant, account).await?;
    let Some(said) = said.and_then(|said| said.push) else {
        return Ok(None);
    };
    let secrets = load_secrets(state, tenant, [said.key.as_str()].into_iter()).await?;
    let key = secrets.get(&said.key).map(|secret| web_push::public_key(&secret.value));
    Ok(match key {
        Some(Ok(key)) => Some(WebPushConfig {
            account: account.to_owned(),
            key,
            worker: said.service_worker,
        }),
        Some(Err(why)) => {
            tracing::warn!(%tenant, account, why, "there are no notifications");
            None
        }
        None => None,
    })
}

/// The origin of the page that asks, if it may have the widget; none for a program.
fn allowed_origin(headers: &HeaderMap, widget: &Widget) -> Result<Option<String>, Problem> {
    let Some(origin) = headers.get(header::ORIGIN) else {
        return Ok(None);
    };
    let origin = origin.to_str().unwrap_or_default().to_owned();
    if widget.allows_origin(&origin) {
        return Ok(Some(origin));
    }
    let detail = format!("pages of {origin} may not have this widget: add it to the `origins` of the resource");
    Err(Problem::new(StatusCode::FORBIDDEN, "origin_not_allowed", detail))
}

/// What a page shows of a widget.
#[utoipa::path(
    get, path = "/v1/widgets/{tenant}/{widget}", tag = "widget", security(()),
    params(("tenant" = String, Path, description = "`ten_…`"), ("widget" = String, Path, description = "Its name")),
    responses((status = 200, body = WidgetResponse))
)]
pub async fn get(
    State(state): State<AppState>,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    headers: HeaderMap,
) -> Reply<WidgetResponse> {
    let widget = find(&state, tenant, name).await?;
    allowed_origin(&headers, &widget.widget)?;
    Ok(axum::Json(WidgetResponse::clone(&widget)))
}

/// A token for a visitor of a page with the widget: a customer whom nobody knows yet. Pages of the same origin alone can use it.
#[utoipa::path(
    post, path = "/v1/widgets/{tenant}/{widget}", tag = "widget", security(()), request_body = VisitorTokenRequest,
    params(("tenant" = String, Path, description = "`ten_…`"), ("widget" = String, Path, description = "Its name")),
    responses((status = 200, body = VisitorToken))
)]
pub async fn issue_visitor_token(
    State(state): State<AppState>,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    comes_from: Option<Extension<ClientAddress>>,
    headers: HeaderMap,
    JsonBody(VisitorTokenRequest { token }): JsonBody<VisitorTokenRequest>,
) -> Reply<VisitorToken> {
    let origin = allowed_origin(&headers, &find(&state, tenant, name).await?.widget)?;
    check_rate_limit(&state, tenant, comes_from)?;
    let key = state.signing_key(tenant, kid(tenant)).await?;
    let known = token.and_then(|token| previous_visitor(&token, &key));
    let subject = known.unwrap_or_else(|| format!("visitor-{:020x}", rand::random::<u128>() >> 48));
    let now_s = unix_now_s();
    let TokenClaims { audience, issuer } = state.token_claims.clone();
    let grant = Grant {
        tenant,
        role: Role::Customer,
        subject,
        audience,
        issuer,
        origin,
        attributes: Attributes::new(),
        not_before_s: now_s,
        expires_at_s: now_s + TOKEN_TTL_S,
    };
    let token = issue_token(&key.kid, &SigningKey::Hs256(key.material), &grant);
    Ok(axum::Json(VisitorToken {
        token: token.map_err(|_| Problem::internal())?,
        expires_at_ms: grant.expires_at_s * 1_000,
    }))
}

/// All visitors of one address together have what one customer has: whoever makes up visitors gains nothing by it.
fn check_rate_limit(
    state: &AppState,
    tenant: TenantId,
    comes_from: Option<Extension<ClientAddress>>,
) -> Result<(), Problem> {
    let Some(Extension(ClientAddress(address))) = comes_from else {
        return Ok(());
    };
    let who = IdentityKind::Customer(CustomerId(format!("visitors of {address}")));
    let signed = Arc::default();
    let allowance = state.rates.of(&Identity { tenant, who, signed });
    allowance.take(tokio::time::Instant::now()).map_err(|retry_after_ms| {
        metrics::rate_limited("requests");
        let detail = "too many visitors come from this address at once";
        let problem = Problem::new(StatusCode::TOO_MANY_REQUESTS, "rate_limited", detail);
        Problem {
            retry_after_ms: Some(retry_after_ms),
            ..problem
        }
    })
}

#[derive(Deserialize)]
struct PreviousVisitorClaims {
    sub: String,
    exp: u64,
}

/// Whose token it was, if it is one of ours.
fn previous_visitor(token: &str, key: &TenantKey) -> Option<String> {
    let mut validation = Validation::new(Algorithm::HS256);
    validation.validate_aud = false;
    validation.validate_exp = false;
    let was = decode::<PreviousVisitorClaims>(token, &DecodingKey::from_secret(key.material.as_bytes()), &validation);
    let PreviousVisitorClaims { sub, exp } = was.ok()?.claims;
    (unix_now_s() < exp + RENEWAL_WINDOW_S).then_some(sub)
}

/// A change of the customer's Web Push subscription.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PushSubscriptionBody {
    /// The new subscription. Omit it to unsubscribe.
    pub subscription: Option<PushSubscription>,
}

/// Sets or removes the Web Push subscription that is notified of replies after the customer has left the page. For the customer only. No
/// response contains the subscription. Fails with 404 `unknown_channel` if the account does not send notifications.
#[utoipa::path(
    put, path = "/v1/conversations/{conversation}/push-subscription", tag = "messages", request_body = PushSubscriptionBody,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn set_push_subscription(
    State(state): State<AppState>,
    ActionRequest(on, PushSubscriptionBody { subscription }): ActionRequest<PushSubscriptionBody>,
) -> Reply<ReceiptBody> {
    on.authorize(Action::SetPushSubscription).await?;
    if let Some(PushSubscription { account, .. }) = &subscription {
        let found: Option<ChannelAccount> = state.resource(on.identity.tenant, account).await?;
        if found.is_none_or(|found| !registry::capabilities(&found).is_notification_only()) {
            let detail = format!("there is no channel account `{account}` that sends push notifications");
            return Err(Problem::not_found("unknown_channel", detail).at("/subscription/account"));
        }
    }
    let command = Command::SetPushSubscription {
        conversation: on.conversation,
        subscription,
    };
    on.submit(command).await
}
