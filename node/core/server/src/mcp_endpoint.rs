//! The MCP endpoint of the public port. It authenticates the caller, and runs each tool through the node's REST router.

use axum::body::{Body, to_bytes};
use axum::extract::{FromRequestParts, Request, State};
use axum::http::{Extensions, HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse, Response};
use axum::routing::{any, get};
use axum::{Json, Router};
use engine::AppState;
use engine::http::audit::audited;
use engine::http::caller::{Caller, Staff, bearer};
use engine::http::client::scope_client;
use engine::http::client_address::ClientAddress;
use engine::http::input::{QueryParams, whole};
use engine::service::auth::AuthError;
use futures::future::BoxFuture;
use gateway::cors::AllowedOrigins;
use identity::oauth::issuer;
use mcp::{Api, ApiRequest, Server};
use runtime::limits::{BODY_DEADLINE, REQUEST_MAX_BYTES};
use runtime::metrics;
use runtime::problem::Problem;
use serde::Deserialize;
use serde_json::{Value, json};
use tower::ServiceExt;

const PATH: &str = "/mcp";
const METADATA_PATH: &str = "/.well-known/oauth-protected-resource/mcp";
/// The maximum size of a tool's result, which is held in memory.
const RESULT_MAX_BYTES: usize = 8 << 20;

#[derive(Clone)]
struct Endpoint {
    state: AppState,
    rest: Router,
    origins: AllowedOrigins,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Options {
    allow_send: bool,
}

/// Returns the MCP endpoint and its metadata. `rest` is the router of the public API, whose routes audit each tool.
pub(crate) fn router(state: &AppState, rest: Router, origins: AllowedOrigins) -> Router {
    let headers = [
        "authorization",
        "content-type",
        "mcp-protocol-version",
        "mcp-method",
        "mcp-name",
    ];
    let cors = origins
        .layer()
        .allow_headers(headers.map(HeaderName::from_static))
        .expose_headers([header::RETRY_AFTER, header::WWW_AUTHENTICATE]);
    Router::new()
        .route(PATH, audited("none", any(handle)))
        .route(METADATA_PATH, audited("none", get(metadata)))
        .route_layer(from_fn_with_state(state.budgets.clone(), scope_client))
        .route_layer(cors)
        .with_state(Endpoint {
            state: state.clone(),
            rest,
            origins,
        })
}

/// Returns the protected resource metadata of RFC 9728.
async fn metadata(State(endpoint): State<Endpoint>, headers: HeaderMap) -> Json<Value> {
    let issuer = issuer(&endpoint.state, &headers);
    Json(json!({
        "resource": format!("{issuer}{PATH}"),
        "resource_name": "kaiwa",
        "authorization_servers": [issuer],
        "bearer_methods_supported": ["header"],
    }))
}

async fn handle(State(endpoint): State<Endpoint>, request: Request) -> Response {
    let issuer = issuer(&endpoint.state, request.headers());
    let mut response = serve(endpoint, request).await.into_response();
    if let Some(challenge) = response.headers_mut().get_mut(header::WWW_AUTHENTICATE)
        && let Ok(plain) = challenge.to_str()
        && let Ok(extended) =
            HeaderValue::try_from(format!("{plain}, resource_metadata=\"{issuer}{METADATA_PATH}\"").into_bytes())
    {
        *challenge = extended;
    }
    response
}

async fn serve(Endpoint { state, rest, origins }: Endpoint, request: Request) -> Result<Response, Problem> {
    let (mut parts, body) = request.into_parts();
    check_origin(&origins, &parts.headers)?;
    // A session cookie is not enough.
    bearer(&parts.headers).ok_or(AuthError::Missing)?;
    let Staff(identity) = Staff::from_request_parts(&mut parts, &state).await?;
    let QueryParams(Options { allow_send }) = QueryParams::from_request_parts(&mut parts, &state).await?;
    let body = whole(body, REQUEST_MAX_BYTES, BODY_DEADLINE).await?;
    // With the caller already present, the REST router checks permissions without charging the rate limit again.
    let mut extensions = Extensions::new();
    extensions.insert(Caller(identity));
    extensions.insert(ClientAddress::of(&parts.extensions));
    let server = Server::new(LocalApi { rest, extensions }, allow_send);
    Ok(server.serve_http(Request::from_parts(parts, body.into())).await)
}

fn check_origin(origins: &AllowedOrigins, headers: &HeaderMap) -> Result<(), Problem> {
    // `Host` is left out, because it equals the origin after DNS rebinding.
    let origin = headers
        .get(header::ORIGIN)
        .map(|origin| (header::ORIGIN, origin.clone()));
    if origins.allow(&HeaderMap::from_iter(origin)) {
        return Ok(());
    }
    let detail = "pages of this origin cannot use the MCP endpoint: add it to `auth.allowed_origins`";
    Err(Problem::new(StatusCode::FORBIDDEN, "cross_origin_request", detail))
}

/// This node's REST API, called on behalf of one authenticated request.
struct LocalApi {
    rest: Router,
    extensions: Extensions,
}

impl Api for LocalApi {
    fn send(&self, call: ApiRequest) -> BoxFuture<'_, anyhow::Result<(StatusCode, String)>> {
        Box::pin(async move {
            let mut request = Request::builder()
                .method(call.method)
                .uri(call.path)
                .header(header::CONTENT_TYPE, "application/json")
                .body(call.body.map_or_else(Body::empty, |body| body.to_string().into()))?;
            *request.extensions_mut() = self.extensions.clone();
            let response = self.rest.clone().oneshot(request).await?;
            let status = response.status();
            metrics::mcp_tool_call(call.tool, status);
            let body = to_bytes(response.into_body(), RESULT_MAX_BYTES).await?;
            Ok((status, String::from_utf8_lossy(&body).into_owned()))
        })
    }
}
