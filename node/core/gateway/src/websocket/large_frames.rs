//! Parses the frames that would delay the other sockets of a thread.
//!
//! Clients hardly ever need such a frame, so a node parses them one at a time, at low priority and at a limited rate. A
//! socket reads nothing while its frame waits, which also limits the time spent on receiving them.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use axum::extract::ws::Utf8Bytes;
use engine::http::body_budget::ParsedSize;
use protocol::frames::{BadFrame, ClientEnvelope};
use runtime::low_priority::{Lane, Pool};
use runtime::metrics;
use tokio::sync::Mutex;

/// The size up to which a frame is never large.
const SMALL_MAX_BYTES: usize = 4 << 10;
const LARGE_BYTES: usize = 128 << 10;
const LARGE_PARSED_BYTES: usize = 1 << 20;
const BYTES_PER_SECOND: f64 = (8 << 20) as f64;

static PARSER: LazyLock<Mutex<Arc<Pool>>> = LazyLock::new(|| Mutex::new(Pool::new("large-frames", 1)));

/// Returns whether `text` must be parsed with [`parse`].
pub(super) fn is_large(text: &str) -> bool {
    text.len() > SMALL_MAX_BYTES && (text.len() > LARGE_BYTES || ParsedSize::of(text.as_bytes()) > LARGE_PARSED_BYTES)
}

/// Waits for the node's earlier large frames, and parses this one.
pub(super) async fn parse(text: Utf8Bytes) -> Result<ClientEnvelope, BadFrame> {
    metrics::expensive_request();
    let parser = PARSER.lock().await;
    tokio::time::sleep(Duration::from_secs_f64(text.len() as f64 / BYTES_PER_SECOND)).await;
    let parsed = parser
        .run(Lane::Interactive, move || ClientEnvelope::parse(&text))
        .await;
    parsed.unwrap_or_else(|error| {
        Err(BadFrame {
            id: None,
            code: "internal",
            detail: format!("the frame could not be parsed: {error}"),
        })
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_frame_is_large_by_its_size_or_its_number_of_values() {
        assert!(!is_large(&json!({"text": "[{,".repeat(10_000)}).to_string()));
        assert!(is_large(&json!({"text": "x".repeat(LARGE_BYTES)}).to_string()));
        assert!(is_large(&json!({"items": vec![0; 5_000]}).to_string()));
    }
}
