//! The layer that implements the `Idempotency-Key` header
//! (<https://datatracker.ietf.org/doc/draft-ietf-httpapi-idempotency-key-header/>).
//!
//! The replicated state binds each key to one request. `Mode` describes how a route gets its first result back.
//!
//! WebSocket commands are numbered, and the state keeps a small window of results per client. A REST client's **opaque
//! key** is hashed, together with a fingerprint of its request, into the same two numbers. The state keeps those
//! results for a day (`routing/src/state/request_results.rs`), atomically with the command, so a keyed message costs no
//! further read or write.
//!
//! A route that is not one command runs under a lease, and its sealed response is a record (`idempotency/stored.rs`). A
//! new `POST` route gets this by default. List it in `idempotency/modes.rs` if it changes nothing, cannot safely run
//! twice, or returns personal data.

mod cleanup;
mod fingerprint;
mod modes;
mod record;
mod stored;

use std::sync::Arc;

use axum::Json;
use axum::body::{Body, to_bytes};
use axum::extract::{FromRequestParts, MatchedPath, RawPathParams, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use engine::http::caller::{Administrator, Caller, IDEMPOTENCY_KEY, IDEMPOTENT_REPLAYED, idempotency_key};
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, query};
use protocol::access::Identity;
use routing::command::IdempotencyKey;
use routing::event::Receipt;
use routing::ids::ConversationId;
use runtime::metrics;
use runtime::problem::{ErrorCode, Problem};
use serde::Deserialize;

pub use self::cleanup::{RESPONSES_MAX, RESPONSES_MAX_BYTES, count_within_limits, delete_expired_responses};
pub(crate) use self::cleanup::{ResponseExpiry, erase_contact_responses};
use self::modes::Mode;
pub(crate) use self::modes::{Modes, describe};

/// An authorized request that has an idempotency key.
struct KeyedRequest {
    state: AppState,
    identity: Identity,
    key: RequestKey,
    route: MatchedPath,
    /// The conversation in the path, if any.
    conversation: Option<ConversationId>,
}

impl KeyedRequest {
    fn command_key(&self) -> IdempotencyKey {
        self.identity.key(self.key.instance, self.key.number)
    }

    /// Returns the receipt of an earlier attempt. Fails with `key_reused` if the key belongs to another request.
    async fn earlier_receipt(&self) -> Result<Option<Receipt>, Problem> {
        let query = query::RequestResult(self.command_key());
        self.state.query(self.identity.tenant, query).await
    }
}

/// Middleware that carries out a request at most once per key. It must run after the access layer.
pub(crate) async fn deduplicate(
    State((modes, state)): State<(Arc<Modes>, AppState)>,
    request: Request,
    next: Next,
) -> Response {
    let has_key = request.headers().contains_key(IDEMPOTENCY_KEY);
    let Some((route, mode)) = has_key.then(|| modes.find(&request)).flatten() else {
        return next.run(request).await;
    };
    let mut response = Box::pin(run(state, route, mode, request, next)).await.into_response();
    if error_code(&response) == Some("key_reused") {
        response = reused().into_response();
    }
    metrics::idempotent_request(match error_code(&response) {
        Some("idempotency_key_reused") => "reused",
        Some("idempotency_key_in_use") => "in_use",
        Some("idempotency_result_unavailable") => "unavailable",
        _ if response.headers().contains_key(IDEMPOTENT_REPLAYED) => "replayed",
        _ => return response,
    });
    response
}

async fn run(
    state: AppState,
    route: MatchedPath,
    mode: Mode,
    request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let (mut parts, body) = request.into_parts();
    let target = target(&mut parts).await;
    let (text, (identity, conversation)) = match (idempotency_key(&parts.headers), target) {
        (Ok(Some(text)), Some(target)) => (text, target),
        (Err(problem), _) if mode.stores_response() => return Err(problem),
        // The handler reports a malformed key or path. A test relies on this to find handlers that ignore the key.
        _ => return Ok(next.run(Request::from_parts(parts, body)).await),
    };
    let (key, body) = match mode {
        Mode::Upload => (fingerprint::of_upload(text, &parts), body),
        _ => fingerprint::of_request(text, &identity, &parts, body).await?,
    };
    let keyed = KeyedRequest {
        state,
        identity,
        key,
        route,
        conversation,
    };
    // The write of a stored response uses the key itself.
    parts
        .extensions
        .insert(if mode.stores_response() { key.part(0) } else { key });
    let request = Request::from_parts(parts, body);
    match mode {
        Mode::Message => run_message(&keyed, request, next).await,
        Mode::Receipt | Mode::Object => run_command(&keyed, mode, request, next).await,
        Mode::Stored | Mode::AtMostOnce | Mode::Upload => stored::run(keyed, mode, request, next).await,
    }
}

/// Returns the caller and the conversation in the path, or `None` if the path is invalid.
async fn target(parts: &mut Parts) -> Option<(Identity, Option<ConversationId>)> {
    let params = RawPathParams::from_request_parts(parts, &()).await.ok()?;
    let param = |wanted: &str| params.iter().find(|(name, _)| *name == wanted).map(|(_, value)| value);
    let identity = match parts.extensions.get::<Caller>() {
        Some(Caller(identity)) => identity.clone(),
        None => {
            let operator = parts.extensions.get::<Administrator>()?.clone();
            operator.within(param("tenant")?.parse().ok()?)
        }
    };
    Some((identity, param("conversation").and_then(|id| id.parse().ok())))
}

async fn run_message(keyed: &KeyedRequest, request: Request, next: Next) -> Result<Response, Problem> {
    let response = next.run(request).await;
    if is_refusal(&response)
        && let Some(receipt) = keyed.earlier_receipt().await?
    {
        return Ok(replayed(Json(ReceiptBody::from(receipt))));
    }
    mark_repeated_receipt(response).await
}

async fn run_command(keyed: &KeyedRequest, mode: Mode, request: Request, next: Next) -> Result<Response, Problem> {
    let Some(receipt) = keyed.earlier_receipt().await? else {
        return mark_repeated_receipt(next.run(request).await).await;
    };
    // Running the handler could store an erased customer's address again.
    let is_erased = match receipt.conversation {
        Some(id) => keyed
            .state
            .query(keyed.identity.tenant, query::Conversation(id))
            .await?
            .is_none(),
        None => false,
    };
    if !is_erased {
        // The handler completes any steps that follow its command, which the state does not apply again.
        match next.run(request).await {
            response if response.status().is_success() => return Ok(replayed(response)),
            response if !is_refusal(&response) => return Ok(response),
            _ => {}
        }
    }
    match mode {
        Mode::Receipt => Ok(replayed(Json(ReceiptBody::from(receipt)))),
        _ => Err(result_unavailable()),
    }
}

/// Returns whether a check failed. The first attempt may have passed it, and may even be why it fails now.
fn is_refusal(response: &Response) -> bool {
    response.status().is_client_error() && response.status() != StatusCode::TOO_MANY_REQUESTS
}

/// Marks a response as replayed if it is or contains a receipt that says so.
async fn mark_repeated_receipt(response: Response) -> Result<Response, Problem> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Outcome {
        repeated: bool,
        receipt: Option<Box<Outcome>>,
    }
    let (parts, body) = response.into_parts();
    let body = to_bytes(body, usize::MAX).await.map_err(|_| Problem::internal())?;
    let outcome: Outcome = serde_json::from_slice(&body).unwrap_or_default();
    let response = Response::from_parts(parts, Body::from(body));
    match outcome.repeated || outcome.receipt.is_some_and(|receipt| receipt.repeated) {
        true => Ok(replayed(response)),
        false => Ok(response),
    }
}

fn replayed(response: impl IntoResponse) -> Response {
    ([(IDEMPOTENT_REPLAYED, HeaderValue::from_static("true"))], response).into_response()
}

fn error_code(response: &Response) -> Option<&'static str> {
    response.extensions().get::<ErrorCode>().map(|code| code.0)
}

fn reused() -> Problem {
    let detail =
        "this `Idempotency-Key` was used with a different method, URL or body; use a new key for a new request";
    Problem::unprocessable("idempotency_key_reused", detail)
}

fn result_unavailable() -> Problem {
    let detail = "the request was already carried out, but its result was erased or is no longer available to you";
    Problem::new(StatusCode::GONE, "idempotency_result_unavailable", detail)
}
