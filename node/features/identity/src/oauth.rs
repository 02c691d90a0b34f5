//! An OAuth 2.0 authorization server for the client credentials grant (RFC 6749, section 4.4).
//!
//! Every API key is a client: its ID is the client ID, and its secret is the client secret.

use std::net::IpAddr;

use axum::extract::{FromRequest, Request, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Form, Json, Router};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use engine::AppState;
use engine::http::api_key::{api_key_identity, record_use};
use engine::http::audit::audited;
use engine::http::caller::check_rate_limit;
use engine::http::client_address::ClientAddress;
use engine::http::input::whole;
use engine::service::abuse::Client;
use engine::service::credentials::{ACCESS_TOKEN_PREFIX, issue_access_token, verify_api_key};
use engine::service::sign_in_policy::check_network;
use percent_encoding::percent_decode_str;
use protocol::access::{Permission, Permissions};
use runtime::budgets::Budget;
use runtime::limits::BODY_DEADLINE;
use runtime::problem::Problem;
use runtime::{clock, metrics};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const TOKEN_PATH: &str = "/oauth/token";
const AUTHORIZATION_PATH: &str = "/oauth/authorize";
const GRANT_TYPE: &str = "client_credentials";
const REQUEST_MAX_BYTES: usize = 8 * 1024;

/// Returns the token endpoint and the server's metadata. An access token adds nothing to its API key, so issuing one is
/// not audited.
pub(crate) fn router(state: AppState) -> Router {
    Router::new()
        .route(
            "/.well-known/oauth-authorization-server",
            audited("none", get(metadata)),
        )
        .route(AUTHORIZATION_PATH, audited("none", get(authorize)))
        .route(TOKEN_PATH, audited("none", post(token)))
        .with_state(state)
}

/// Returns the issuer for a request: the URL of the node that `Host` names, or else `auth.public_url`. Clients reject
/// metadata that names another origin than the one they asked.
pub fn issuer(state: &AppState, headers: &HeaderMap) -> String {
    let host = headers
        .get(header::HOST)
        .and_then(|host| host.to_str().ok())
        .unwrap_or_default();
    let metadata = state.backend.metadata();
    let mut known = std::iter::once(&*state.public_url).chain(metadata.nodes.values().map(String::as_str));
    let named = known.find(|url| {
        url.split_once("://")
            .is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(host))
    });
    named.unwrap_or(&state.public_url).to_owned()
}

/// Returns the metadata of RFC 8414. It omits `scopes_supported`, because MCP clients would request all of them.
async fn metadata(State(state): State<AppState>, headers: HeaderMap) -> Json<Value> {
    let issuer = issuer(&state, &headers);
    Json(json!({
        "issuer": issuer,
        "authorization_endpoint": format!("{issuer}{AUTHORIZATION_PATH}"),
        "token_endpoint": format!("{issuer}{TOKEN_PATH}"),
        "grant_types_supported": [GRANT_TYPE],
        "response_types_supported": [],
        "token_endpoint_auth_methods_supported": ["client_secret_basic", "client_secret_post"],
    }))
}

/// Refuses interactive sign-in. The endpoint exists because the MCP SDKs reject metadata without one.
async fn authorize() -> OAuthError {
    let description = "interactive authorization is not supported: use an API key or the client_credentials grant";
    OAuthError::new("unsupported_response_type", description)
}

#[derive(Deserialize)]
struct TokenRequest {
    grant_type: String,
    // An empty parameter counts as omitted (section 3.2).
    #[serde(default)]
    scope: String,
    #[serde(default)]
    client_id: String,
    #[serde(default)]
    client_secret: String,
}

#[derive(Serialize)]
struct TokenResponse {
    access_token: String,
    token_type: &'static str,
    expires_in: u64,
    scope: String,
}

/// An error response (section 5.2).
struct OAuthError {
    status: StatusCode,
    error: &'static str,
    description: String,
    retry_after_ms: Option<u64>,
}

impl OAuthError {
    fn new(error: &'static str, description: impl Into<String>) -> Self {
        Self {
            status: StatusCode::BAD_REQUEST,
            error,
            description: description.into(),
            retry_after_ms: None,
        }
    }

    fn invalid_client() -> Self {
        let description = "the client ID and secret must be the ID and secret of a valid API key";
        Self {
            status: StatusCode::UNAUTHORIZED,
            ..Self::new("invalid_client", description)
        }
    }
}

impl From<Problem> for OAuthError {
    fn from(problem: Problem) -> Self {
        Self {
            status: StatusCode::from_u16(problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR),
            error: match problem.status {
                401 => "invalid_client",
                429 | 502..=504 => "temporarily_unavailable",
                400..500 => "unauthorized_client",
                _ => "server_error",
            },
            description: problem.detail,
            retry_after_ms: problem.retry_after_ms,
        }
    }
}

impl IntoResponse for OAuthError {
    fn into_response(self) -> Response {
        let mut headers = HeaderMap::new();
        if self.status == StatusCode::UNAUTHORIZED {
            headers.insert(
                header::WWW_AUTHENTICATE,
                HeaderValue::from_static("Basic realm=\"kaiwa\""),
            );
        }
        if let Some(wait_ms) = self.retry_after_ms {
            headers.insert(header::RETRY_AFTER, wait_ms.div_ceil(1_000).max(1).into());
        }
        let body = json!({ "error": self.error, "error_description": self.description });
        (self.status, headers, Json(body)).into_response()
    }
}

async fn token(
    State(state): State<AppState>,
    ClientAddress(address): ClientAddress,
    headers: HeaderMap,
    request: Request,
) -> Response {
    let mut result = grant(&state, address, &headers, request).await;
    if matches!(&result, Err(error) if error.status == StatusCode::UNAUTHORIZED)
        && let Err(problem) = Client::new(state.budgets.clone(), address).charge_address(None, Budget::AuthFailures)
    {
        result = Err(problem.into());
    }
    metrics::oauth_grant(result.as_ref().map_or_else(|error| error.error, |_| "issued"));
    let headers = [(header::CACHE_CONTROL, "no-store"), (header::PRAGMA, "no-cache")];
    (headers, result.map(Json)).into_response()
}

async fn read_form(request: Request) -> Result<TokenRequest, OAuthError> {
    let (parts, body) = request.into_parts();
    let body = whole(body, REQUEST_MAX_BYTES, BODY_DEADLINE).await;
    let body = body.map_err(|problem| OAuthError::new("invalid_request", problem.detail))?;
    let form = Form::<TokenRequest>::from_request(Request::from_parts(parts, body.into()), &()).await;
    let description = "send an application/x-www-form-urlencoded body that has grant_type and repeats no parameter";
    form.map(|form| form.0)
        .map_err(|_| OAuthError::new("invalid_request", description))
}

async fn grant(
    state: &AppState,
    address: IpAddr,
    headers: &HeaderMap,
    request: Request,
) -> Result<TokenResponse, OAuthError> {
    let request = read_form(request).await?;
    if request.grant_type != GRANT_TYPE {
        return Err(OAuthError::new(
            "unsupported_grant_type",
            "grant_type must be client_credentials",
        ));
    }
    let (id, secret) = client_credentials(headers, &request)?;
    let (backend, now_ms) = (&*state.backend, clock::now_ms());
    let verified = verify_api_key(backend, &secret, now_ms).await?;
    // An access token must not obtain another one.
    if id != verified.key.id.to_string() || secret.starts_with(ACCESS_TOKEN_PREFIX) {
        return Err(OAuthError::invalid_client());
    }
    let identity = api_key_identity(backend, &verified).await?;
    check_network(backend, &identity, address)?;
    check_rate_limit(state, &identity)?;
    let scopes = granted_scopes(&request.scope, identity.permissions)?;
    let (access_token, expires_in) = issue_access_token(backend, &verified, &secret, scopes, now_ms).await?;
    record_use(&state.backend, &identity);
    Ok(TokenResponse {
        access_token,
        token_type: "Bearer",
        expires_in,
        scope: scope_list(scopes),
    })
}

/// Returns the client ID and secret from the `Authorization` header or the body (section 2.3.1).
fn client_credentials(headers: &HeaderMap, request: &TokenRequest) -> Result<(String, String), OAuthError> {
    match headers.get(header::AUTHORIZATION) {
        None => Ok((request.client_id.clone(), request.client_secret.clone())),
        Some(value) if request.client_secret.is_empty() => {
            basic_credentials(value).ok_or_else(OAuthError::invalid_client)
        }
        Some(_) => Err(OAuthError::new(
            "invalid_request",
            "send the client secret either in the Authorization header or in the body",
        )),
    }
}

fn basic_credentials(value: &HeaderValue) -> Option<(String, String)> {
    let (scheme, encoded) = value.to_str().ok()?.split_once(' ')?;
    let pair = String::from_utf8(STANDARD.decode(encoded.trim()).ok()?).ok()?;
    let (id, secret) = pair.split_once(':')?;
    // Some clients percent-encode even `_` and `-`.
    let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
    scheme
        .eq_ignore_ascii_case("basic")
        .then(|| (decode(id), decode(secret)))
}

/// Returns the requested scopes, or all of `held` if none were requested.
fn granted_scopes(requested: &str, held: Permissions) -> Result<Permissions, OAuthError> {
    let requested: Result<Permissions, _> = requested.split_whitespace().map(str::parse::<Permission>).collect();
    match requested {
        Ok(scopes) if scopes.is_empty() => Ok(held),
        Ok(scopes) if scopes.is_subset(held) => Ok(scopes),
        _ => Err(OAuthError::new(
            "invalid_scope",
            format!("this API key has only these scopes: {}", scope_list(held)),
        )),
    }
}

fn scope_list(scopes: Permissions) -> String {
    Vec::from_iter(scopes.iter().map(Permission::as_str)).join(" ")
}
