//! The limits that widgets set on the files of customers.
//!
//! The attribute `chat_widget` says whose limits apply. The widget sets it, unless the customer's token does. A chat
//! without a known widget, such as one from a tenant's own client, accepts a file that at least one widget accepts.
//! `node/web/widget/views/attachments.ts` applies the limits before the upload.

use axum::http::StatusCode;
use engine::AppState;
use engine::executor::list_resources;
use policy::resources::{Resource, Widget};
use protocol::access::Identity;
use protocol::attribute::reserved::CHAT_WIDGET;
use routing::command::{TOKEN_ATTRIBUTES, Value};
use routing::event::ConversationView;
use routing::limits::FILE_MAX_BYTES;
use runtime::problem::Problem;

/// The names that the widget gives its recordings. `voice_messages` governs these instead of the limits on files.
const VOICE_MESSAGES: [&str; 3] = ["voice-message.m4a", "voice-message.ogg", "voice-message.webm"];
/// The extensions by which `infer` names programs.
const PROGRAMS: [&str; 4] = ["dll", "elf", "exe", "mach"];

/// Checks a customer's file by its name and size and, once they have arrived, by its `first` bytes.
///
/// # Errors
/// Returns `body_too_large` (413) or `file_type_not_allowed` (422). Also fails if the cluster is unavailable.
pub(crate) async fn check(
    state: &AppState,
    uploader: &Identity,
    conversation: &ConversationView,
    name: &str,
    bytes: u64,
    first: Option<&[u8]>,
) -> Result<(), Problem> {
    if uploader.customer().is_none() {
        return Ok(());
    }
    let signed = format!("{TOKEN_ATTRIBUTES}{CHAT_WIDGET}");
    // What the page has claimed counts only if no token has named a widget.
    let named = (conversation.attributes.get(&signed))
        .or_else(|| uploader.signed.get(CHAT_WIDGET))
        .or_else(|| conversation.attributes.get(CHAT_WIDGET));
    if let Some(Value::Text(named)) = named
        && let Some(widget) = state.resource::<Widget>(uploader.tenant, named).await?
    {
        return check_for(&widget, name, bytes, first);
    }
    let mut verdict = Ok(());
    for stored in list_resources(&*state.backend, uploader.tenant, Widget::KIND).await? {
        let Some(body) = stored.body else { continue };
        let widget: Widget = serde_json::from_str(&body).map_err(|_| Problem::internal())?;
        verdict = check_for(&widget, name, bytes, first);
        if verdict.is_ok() {
            break;
        }
    }
    verdict
}

fn check_for(widget: &Widget, name: &str, bytes: u64, first: Option<&[u8]>) -> Result<(), Problem> {
    if widget.voice_messages && VOICE_MESSAGES.contains(&name) && first.is_none_or(is_audio) {
        return Ok(());
    }
    let refuse = |detail: &str| Err(Problem::unprocessable("file_type_not_allowed", detail));
    let max_bytes = widget.file_max_mib.map_or(FILE_MAX_BYTES, |mib| u64::from(mib) << 20);
    if max_bytes == 0 {
        return refuse("this chat accepts no files");
    }
    if !widget.file_types.is_empty() {
        let extension = name.rsplit_once('.').map_or("", |(_, extension)| extension);
        let extension = extension.to_ascii_lowercase();
        if !widget.file_types.contains(&extension) {
            let types = widget.file_types.join(", ");
            return refuse(&format!("this chat accepts only files of these types: {types}"));
        }
        if first.is_some_and(|first| is_disguised(&extension, first)) {
            return refuse("the file's content does not match the extension of its name");
        }
    }
    if bytes > max_bytes {
        let detail = format!("the file exceeds the size limit of {max_bytes} bytes");
        return Err(Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "body_too_large", detail));
    }
    Ok(())
}

fn is_audio(first: &[u8]) -> bool {
    let detected = infer::get(first).map_or("", |kind| kind.mime_type());
    detected.starts_with("audio/") || crate::audio::audio_type(detected, first).is_some()
}

/// Returns whether a file's signature contradicts its extension. Many formats have no signature, or share one.
fn is_disguised(extension: &str, first: &[u8]) -> bool {
    let detected = infer::get(first).map(|kind| kind.extension());
    match extension {
        // Saving a picture under another picture's extension is a common accident.
        "gif" | "heic" | "jpeg" | "jpg" | "png" | "webp" => !infer::is_image(first),
        "pdf" => detected != Some("pdf"),
        _ => detected.is_some_and(|detected| PROGRAMS.contains(&detected)) && !PROGRAMS.contains(&extension),
    }
}
