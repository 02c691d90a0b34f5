//! Uploads of media for direct messages.

use std::time::Duration;

use serde_json::{Value, json};

use super::api::Api;
use crate::Failure;
use crate::json::Lenient;
use crate::outbound::OutboundFile;
use crate::transport::{FormField, Request, segment};

const CHUNK_BYTES: usize = 4 << 20;
const POLLS_MAX: usize = 12;
const POLL_DELAY_MAX_SECONDS: u64 = 5;

/// Uploads a file, and returns its media ID once a message can use it.
pub(super) async fn upload(api: &Api, file: &OutboundFile) -> Result<String, Failure> {
    match file.media_type.as_str() {
        kind if kind.starts_with("image/gif") => upload_in_chunks(api, file, "dm_gif").await,
        kind if kind.starts_with("video/") => upload_in_chunks(api, file, "dm_video").await,
        _ => {
            let fields = vec![
                FormField::text("media_category", "dm_image"),
                FormField::file("media", file),
            ];
            media_id(
                &api.call(Request::post(api.url("media/upload")).multipart(fields))
                    .await?,
            )
        }
    }
}

fn media_id(media: &Value) -> Result<String, Failure> {
    (media["id"].text()).ok_or_else(|| Failure::retry("X returned no ID for the uploaded file"))
}

async fn upload_in_chunks(api: &Api, file: &OutboundFile, category: &str) -> Result<String, Failure> {
    let body = json!({ "media_category": category, "media_type": file.media_type, "total_bytes": file.content.len() });
    let id = media_id(
        &api.call(Request::post(api.url("media/upload/initialize")).json(&body))
            .await?,
    )?;
    let step = |name: &str| Request::post(api.url(&format!("media/upload/{}/{name}", segment(&id))));
    for (index, chunk) in file.content.chunks(CHUNK_BYTES).enumerate() {
        let media = FormField {
            content: file.content.slice_ref(chunk),
            ..FormField::file("media", file)
        };
        let fields = vec![FormField::text("segment_index", index.to_string()), media];
        api.call(step("append").multipart(fields)).await?;
    }
    let mut media = api.call(step("finalize")).await?;
    for _ in 0..POLLS_MAX {
        let processing = &media["processing_info"];
        match processing["state"].as_str() {
            None | Some("succeeded") => return Ok(id),
            Some("failed") => {
                return Err(Failure::permanent("X cannot process this video or animation"));
            }
            Some(_) => {}
        }
        let seconds = processing["check_after_secs"].integer().unwrap_or(1);
        tokio::time::sleep(Duration::from_secs(seconds.min(POLL_DELAY_MAX_SECONDS))).await;
        let status = Request::get(api.url("media/upload")).query(&[("command", "STATUS"), ("media_id", &id)]);
        media = api.call(status).await?;
    }
    Err(Failure::retry("X took too long to process the file"))
}
