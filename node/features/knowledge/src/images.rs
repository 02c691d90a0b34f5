//! The images of articles. An image's ID is a hash of its content. Only staff can download an image that no public
//! article shows.

use axum::Json;
use axum::extract::State;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::service::receipt::Empty;
use engine::service::records::Collection;
use engine::{AppState, Reply, routes};
use routing::ids::TenantId;
use runtime::problem::Problem;
use runtime::task::spawn_blocking;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// The image files in Base64, by ID.
pub(crate) const IMAGES: Collection<String> = Collection::new("knowledge.images");
/// The length of the hash whose hexadecimal form is an image's ID.
const ID_BYTES: usize = 16;
const IMAGE_MAX_BYTES: usize = 2 << 20;
const UPLOAD_MAX_BYTES: usize = 3 << 20;
/// SVG is excluded because it can contain scripts.
const MEDIA_TYPES: [&str; 4] = ["image/png", "image/jpeg", "image/gif", "image/webp"];

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(upload)).routes(routes!(delete))
}

/// Returns the media type and content of a Base64-encoded image.
async fn decode(encoded: String) -> Result<(&'static str, Vec<u8>), Problem> {
    let bytes = spawn_blocking(move || STANDARD.decode(encoded)).await;
    let bytes = bytes.map_err(|_| Problem::internal())?.unwrap_or_default();
    if bytes.len() > IMAGE_MAX_BYTES {
        return Err(Problem::invalid(
            "too_large",
            "/data",
            "the image exceeds 2 MiB; scale it down",
        ));
    }
    match infer::get(&bytes).map(|kind| kind.mime_type()) {
        Some(media_type) if MEDIA_TYPES.contains(&media_type) => Ok((media_type, bytes)),
        _ => Err(Problem::invalid(
            "invalid_value",
            "/data",
            "the image must be a PNG, JPEG, GIF or WebP file in Base64",
        )),
    }
}

/// Returns the IDs in the image paths of an article's Markdown.
pub(crate) fn ids_in(text: &str) -> impl Iterator<Item = &str> {
    text.split("/images/")
        .skip(1)
        .filter_map(|rest| rest.get(..2 * ID_BYTES))
}

pub(crate) fn unknown_image() -> Problem {
    Problem::not_found("unknown_file", "the image was not found")
}

/// Returns the media type and content of a stored image.
pub(crate) async fn read(state: &AppState, tenant: TenantId, id: &str) -> Result<(&'static str, Vec<u8>), Problem> {
    let record = state.records(tenant).get(IMAGES, id).await?;
    decode(record.ok_or_else(unknown_image)?.value).await
}

/// An image to store for articles.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ArticleImageUpload {
    /// A PNG, JPEG, GIF or WebP file of up to 2 MiB, in Base64.
    data: String,
}

/// A stored image.
#[derive(Debug, Serialize, ToSchema)]
struct ArticleImage {
    /// The path to use in an article's Markdown. Only staff can download the image until a public article shows it.
    path: String,
}

/// Stores an image for articles.
///
/// Uploading the same file again returns the same path.
///
/// # Errors
/// Returns 422 `invalid_value` if the format is not supported, and 422 `too_large` if the file exceeds 2 MiB.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/knowledge/images", tag = "knowledge", request_body = ArticleImageUpload,
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = ArticleImage)),
    extensions(("x-permission" = json!("content:write")), ("x-audit" = json!("request: upload_article_image")))
)]
async fn upload(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(ArticleImageUpload { data }): JsonBody<ArticleImageUpload, UPLOAD_MAX_BYTES>,
) -> Reply<ArticleImage> {
    let (_, bytes) = decode(data.clone()).await?;
    let (id, records) = (hex::encode(&Sha256::digest(bytes)[..ID_BYTES]), state.records(tenant));
    if records.version(IMAGES, &id).await? == 0 {
        records.put(IMAGES, &id, &data).await?;
    }
    Ok(Json(ArticleImage {
        path: format!("/help/{tenant}/images/{id}"),
    }))
}

/// Deletes an image, even if articles still show it.
///
/// # Errors
/// Returns 404 `unknown_file` if the image does not exist.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/knowledge/images/{id}", tag = "knowledge",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("id" = String, Path, description = "The last segment of the image's path.")),
    responses((status = 200, body = Empty)),
    extensions(("x-permission" = json!("content:write")), ("x-audit" = json!("always: delete_article_image")))
)]
async fn delete(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, id)): PathParams<(TenantId, String)>,
) -> Reply<Empty> {
    let records = state.records(tenant);
    if records.version(IMAGES, &id).await? == 0 {
        return Err(unknown_image());
    }
    state
        .audit_change(&admin.within(tenant), "delete_article_image", &id)
        .await?;
    records.delete(IMAGES, &id).await?;
    Ok(Json(Empty {}))
}
