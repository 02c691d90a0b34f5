//! The route that stores the attachments of imported conversations.

use axum::extract::{Request, State};
use engine::http::body_budget::opaque;
use engine::http::caller::Administrator;
use engine::http::input::{PathParams, QueryParams, deadline, whole};
use engine::service::scope;
use engine::{AppState, Reply, routes};
use protocol::import::{FILE_MAX_BYTES, ImportedFile};
use routing::conversation::files::{FileRole, clean_name};
use routing::ids::{ConversationId, FileId, TenantId};
use runtime::problem::Problem;
use serde::Deserialize;
use sha2::{Digest, Sha256};
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;

use crate::inbound::{self, InboundFile};

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(import_file))
}

/// The description of an imported attachment.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
struct ImportFileParams {
    /// The conversation's ID, from a dry run of its import.
    conversation: ConversationId,
    /// The file name.
    name: String,
    /// A number that distinguishes identical files in one conversation.
    #[serde(default)]
    position: u32,
    /// Whether the file belongs to a note or to a third party's message, which only staff see.
    #[serde(default)]
    private: bool,
    /// The media type. It is used only for a few harmless types that cannot be detected.
    media_type: Option<String>,
}

/// Stores an attachment of a conversation that you are about to import.
///
/// Get the conversation's ID from a dry run, upload its files, and then import it with their IDs. A file can have 64 MiB.
/// Repeating a request returns the same file.
///
/// # Errors
/// Returns `body_too_large` or `file_infected` if the file cannot be stored, `unknown_conversation` if the conversation
/// was erased, and `file_store_unavailable` if storage is full.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/import/files", tag = "tenants",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ImportFileParams),
    request_body(content = Vec<u8>, content_type = "application/octet-stream", description = "The file's content."),
    responses((status = 200, description = "The stored file.", body = ImportedFile)),
    extensions(("x-permission" = json!("workspace:own")), ("x-audit" = json!("batch: import_file")))
)]
async fn import_file(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(params): QueryParams<ImportFileParams>,
    request: Request,
) -> Reply<ImportedFile> {
    let identity = admin.within(tenant);
    scope::require_all_queues(&identity)?;
    let content = whole(opaque(request), FILE_MAX_BYTES, deadline(FILE_MAX_BYTES)).await?;
    let (conversation, private, name) = (params.conversation, params.private, clean_name(&params.name));
    let (key, hashed) = (
        format!("{conversation}/{}/{private}/{name}/", params.position),
        content.clone(),
    );
    let hash = runtime::task::spawn_blocking(move || Sha256::new().chain_update(key).chain_update(hashed).finalize());
    let hash = hash.await.map_err(|_| Problem::internal())?;
    let file = FileId(hash.first_chunk().copied().map_or(0, u128::from_be_bytes));
    let attachment = InboundFile {
        conversation,
        file,
        name,
        media_type: inbound::media_type(params.media_type.as_deref().unwrap_or_default(), &content),
        role: FileRole::Imported { private },
        content,
    };
    inbound::store(&state, &identity, attachment).await?;
    Ok(axum::Json(ImportedFile { file }))
}
