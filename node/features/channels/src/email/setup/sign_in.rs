//! The routes of a mailbox's OAuth sign-in. The pending request is replicated, so any node can finish it, once.

use axum::Json;
use axum::extract::State;
use axum::response::Redirect;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::{AppState, Reply, routes};
use protocol::access::{Identity, Permission};
use protocol::mailbox::MailboxError;
use routing::ids::TenantId;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use runtime::secrets::{hash_token, random_secret};
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;

use super::draft::MailboxDraft;
use super::model::{MailboxSignIn, MailboxSignInRequest};
use crate::email::health::{self, Direction, Observation};
use crate::email::oauth::{OAuthClient, needs_sign_in};
use crate::email::state::{MailboxStore, PendingSignIn};

const SIGN_IN_LIFETIME_MS: u64 = 15 * 60_000;

pub(super) fn admin_routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(start))
}

pub(crate) fn public_routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(callback))
}

pub(super) fn redirect_uri(state: &AppState) -> String {
    format!("{}/v1/mailbox-sign-in/callback", state.public_url)
}

fn misconfigured(error: MailboxError) -> Problem {
    Problem::unprocessable("channel_misconfigured", error.reason)
}

/// Starts signing in to a mailbox's OAuth provider.
///
/// Open the returned URL in a browser. Also requires the `events:read` permission.
///
/// # Errors
/// Returns `unknown_resource` if the mailbox does not exist, `channel_misconfigured` if it has no valid `oauth`
/// settings, and `invalid_value` if `return_to` is not a path.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/mailboxes/{name}/sign-in", tag = "channels", request_body = MailboxSignInRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the channel account.")),
    responses((status = 200, body = MailboxSignIn)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("always: start_mailbox_sign_in")))
)]
async fn start(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    JsonBody(MailboxSignInRequest { return_to }): JsonBody<MailboxSignInRequest>,
) -> Reply<MailboxSignIn> {
    let identity = admin.within(tenant);
    identity.require(Permission::EventsRead)?;
    let is_plain = return_to
        .bytes()
        .all(|byte| byte.is_ascii_graphic() && !b"\\#".contains(&byte));
    if !is_plain || !return_to.starts_with('/') || return_to.starts_with("//") {
        return Err(Problem::invalid(
            "invalid_value",
            "/return_to",
            "this must be a path on this site, without a fragment",
        ));
    }
    let draft = MailboxDraft::existing(&state, tenant, &name).await?;
    let settings = &draft.settings;
    let client = OAuthClient::new(settings, &draft.account(&state).await?).map_err(misconfigured)?;
    let (parameter, redirect_uri) = (format!("{tenant}~{}~{name}", random_secret()), redirect_uri(&state));
    let user = settings.user.as_ref().unwrap_or(&settings.address);
    let (url, verifier) = client
        .authorization_url(&parameter, &redirect_uri, user)
        .map_err(misconfigured)?;
    let store = MailboxStore::new(&state, tenant, &name);
    let pending = PendingSignIn {
        binding: client.binding,
        state_hash: hash_token(&parameter),
        sealed_verifier: store.seal(&verifier).await?,
        redirect_uri,
        return_to,
        expires_ms: now_ms() + SIGN_IN_LIFETIME_MS,
    };
    state.audit_change(&identity, "start_mailbox_sign_in", name).await?;
    store
        .update(|stored| {
            stored.sign_in = Some(pending.clone());
            true
        })
        .await?;
    Ok(Json(MailboxSignIn { url }))
}

/// The query parameters of the provider's redirect. Unknown parameters are ignored.
#[derive(Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(default)]
struct CallbackParams {
    /// The `state` value of the authorization request.
    state: String,
    /// The authorization code. The provider omits it if access was not granted.
    code: Option<String>,
}

/// Completes signing in to a mailbox's OAuth provider.
///
/// This is the redirect URI to register with the provider.
///
/// # Errors
/// Returns `bad_parameter` if the sign-in is unknown, has expired or is already complete.
#[utoipa::path(
    get, path = "/v1/mailbox-sign-in/callback", tag = "channels", params(CallbackParams), security(()),
    responses((status = 303, description = "A redirect to the sign-in's `return_to`")),
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("sometimes: change_resources")))
)]
async fn callback(
    State(state): State<AppState>,
    QueryParams(params): QueryParams<CallbackParams>,
) -> Result<Redirect, Problem> {
    let (store, pending) = take_pending(&state, &params.state).await?;
    let outcome = match params.code {
        Some(code) => Box::pin(finish(&store, &pending, code)).await?,
        None => "denied",
    };
    let separator = if pending.return_to.contains('?') { '&' } else { '?' };
    Ok(Redirect::to(&format!(
        "{}{separator}oauth={outcome}",
        pending.return_to
    )))
}

/// Removes and returns the sign-in that a `state` parameter identifies.
async fn take_pending(state: &AppState, parameter: &str) -> Result<(MailboxStore, PendingSignIn), Problem> {
    let unknown = || {
        Problem::bad_request(
            "bad_parameter",
            "this sign-in has expired or is already complete; start it again from the mailbox's page",
        )
    };
    let (tenant, rest) = parameter.split_once('~').ok_or_else(unknown)?;
    let (_, name) = rest.split_once('~').ok_or_else(unknown)?;
    let store = MailboxStore::new(state, tenant.parse().map_err(|_| unknown())?, name);
    // The caller is anonymous, and must not learn which tenants and mailboxes exist.
    let stored = store
        .read()
        .await
        .map_err(|problem| if problem.status < 500 { unknown() } else { problem })?;
    let pending = stored
        .sign_in
        .filter(|pending| pending.state_hash == hash_token(parameter) && now_ms() < pending.expires_ms);
    let pending = pending.ok_or_else(unknown)?;
    let is_taken = store
        .update(|stored| stored.sign_in.take().as_ref() == Some(&pending))
        .await?;
    is_taken.then_some((store, pending)).ok_or_else(unknown)
}

/// Obtains the tokens, and returns the value of the `oauth` parameter.
async fn finish(store: &MailboxStore, pending: &PendingSignIn, code: String) -> Result<&'static str, Problem> {
    let (state, tenant) = (&store.app, store.tenant);
    let draft = MailboxDraft::existing(state, tenant, &store.account.name).await?;
    let client = OAuthClient::new(&draft.settings, &draft.account(state).await?).map_err(misconfigured)?;
    if let Err(error) = client.finish_sign_in(pending, code).await {
        tracing::info!(%tenant, account = draft.name, %error, "the sign-in to a mailbox failed");
        // An earlier grant keeps working.
        if needs_sign_in(&draft.settings, &store.read().await?) {
            for direction in [Direction::Receiving, Direction::Sending] {
                health::record(store, direction, Observation::Failed(error.clone())).await;
            }
        }
        return Ok("failed");
    }
    // A new version makes the leader reconnect and retry waiting email at once. Otherwise it does so after its backoff.
    let _ = draft
        .save(
            state,
            &Identity::operator(tenant, "mail"),
            "Signed in to the OAuth provider",
        )
        .await;
    Ok("ok")
}
