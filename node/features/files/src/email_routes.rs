//! Routes with which staff read the body of an email, and emails that are attached to other emails.

use axum::extract::State;
use engine::http::caller::Staff;
use engine::http::input::{PathParams, QueryParams};
use engine::{AppState, Reply, routes};
use protocol::email::{AttachedEmail, AttachedEmailPart, EmailContent};
use routing::conversation::email::Mailbox;
use routing::conversation::files::clean_name;
use routing::ids::FileId;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;

use crate::email::{CONTENT_MEDIA_TYPE, read_body};
use crate::eml;
use crate::routes::{inspect, sign_link, unknown, visible_file};

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(email_content))
        .routes(routes!(attached_email))
}

/// Returns the complete text and the sanitized HTML of an email.
///
/// Pass the `content` of an `email` entry. The file is stored shortly after the entry, and a redaction deletes it.
///
/// # Errors
///
/// Returns 404 `unknown_file` if the file does not exist, is not an email's content or is not visible to the caller.
#[utoipa::path(
    get, path = "/v1/files/{file}/email-content", tag = "files",
    params(("file" = String, Path, description = "`file_…`")),
    responses((status = 200, body = EmailContent)),
    extensions(
        ("x-permission" = json!("conversations:handle | conversations:read")),
        ("x-audit" = json!("sometimes: view"))
    )
)]
async fn email_content(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(file): PathParams<FileId>,
) -> Reply<EmailContent> {
    // The HTML in an uploaded JSON file was never sanitized.
    if visible_file(&state, &identity, file).await?.media_type != CONTENT_MEDIA_TYPE {
        return Err(unknown());
    }
    read_body(&state, identity.tenant, file).await.map(axum::Json)
}

/// The query parameters for reading an attached email.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
struct AttachedEmailParams {
    /// The `part` of an attachment from an earlier response, to read an email inside the file.
    part: Option<String>,
}

/// Reads a file that is an email, such as an `.eml` attachment.
///
/// # Errors
///
/// - 404 `unknown_file` if the file or the part does not exist, or the caller cannot see its conversation.
/// - 422 `invalid_value` if it is not an email.
#[utoipa::path(
    get, path = "/v1/files/{file}/email", tag = "files",
    params(("file" = String, Path, description = "`file_…`"), AttachedEmailParams),
    responses((status = 200, body = AttachedEmail)),
    extensions(
        ("x-permission" = json!("conversations:handle | conversations:read")),
        ("x-audit" = json!("read: download_file"))
    )
)]
async fn attached_email(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(file): PathParams<FileId>,
    QueryParams(AttachedEmailParams { part }): QueryParams<AttachedEmailParams>,
) -> Reply<AttachedEmail> {
    visible_file(&state, &identity, file).await?;
    let prefix = part.as_ref().map(|part| format!("{part}.")).unwrap_or_default();
    let message = inspect(&state, identity.tenant, file, move |raw| match part {
        Some(part) => eml::parse(&eml::attachment(raw, &part)?.content),
        None => eml::parse(&raw),
    })
    .await?;
    let mut attachments = Vec::new();
    for (index, attachment) in message.attachments.into_iter().enumerate() {
        let part = format!("{prefix}{index}");
        attachments.push(AttachedEmailPart {
            url: sign_link(&state, identity.tenant, file, Some(part.clone())).await?.url,
            part,
            name: clean_name(&attachment.name),
            media_type: attachment.media_type,
            bytes: attachment.content.len() as u64,
            content_id: attachment.content_id,
            inline: attachment.is_inline,
        });
    }
    let mailbox = |mail::Mailbox { name, address }| Mailbox { name, address };
    Ok(axum::Json(AttachedEmail {
        from: message.from.map(mailbox),
        reply_to: message.reply_to.into_iter().map(mailbox).collect(),
        to: message.to.into_iter().map(mailbox).collect(),
        cc: message.cc.into_iter().map(mailbox).collect(),
        subject: message.subject,
        date_ms: message.date_ms,
        text: message.text,
        html: message.html,
        attachments,
    }))
}
