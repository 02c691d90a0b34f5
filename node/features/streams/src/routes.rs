//! Admin routes that report the status of streams and replay their events.

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, routes};
use policy::resources::{Resource, Stream};
use routing::ids::TenantId;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use webhooks::routes::{RedeliveryRequest, WebhookStatus, redeliver, statuses};

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list_streams))
        .routes(routes!(replay_stream))
}

/// The delivery status of a tenant's streams.
#[derive(Debug, Serialize, ToSchema)]
struct StreamStatusList {
    /// The status of each stream, sorted by name. The receiver is the stream's broker.
    streams: Vec<WebhookStatus>,
}

/// Lists a tenant's NATS and Kafka streams with their delivery status.
///
/// Streams are configured as resources of kind `stream`.
///
/// # Errors
///
/// Returns 404 `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/streams", tag = "webhooks",
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = StreamStatusList)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
async fn list_streams(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<StreamStatusList> {
    let streams = statuses(&state, tenant, Stream::KIND).await?;
    Ok(axum::Json(StreamStatusList { streams }))
}

/// Replays a stream's dead-lettered events, or all events after a cursor.
///
/// A stopped stream resumes publishing. Events keep their IDs, so consumers can deduplicate them.
///
/// # Errors
///
/// Returns 404 `unknown_resource` if the stream does not exist, or 400 `bad_cursor` if `after` is invalid.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/streams/{name}/replay", tag = "webhooks", request_body = RedeliveryRequest,
    params(("tenant" = String, Path, description = "`ten_…`"), ("name" = String, Path, description = "The name of the stream")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("request: replay_deliveries")))
)]
async fn replay_stream(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    key: RequestKey,
    JsonBody(request): JsonBody<RedeliveryRequest>,
) -> Reply<ReceiptBody> {
    redeliver::<Stream>(&state, (tenant, &name), admin, key, request).await
}
