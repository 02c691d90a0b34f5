//! The position of a client in a list of changes.

use axum::http::StatusCode;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// The content of a cursor. It grants no access, so it is not signed.
#[derive(Serialize, Deserialize)]
pub(super) struct Cursor {
    /// A hash of the tenant and the list.
    #[serde(rename = "l")]
    pub list: u32,
    /// A hash of the caller's queues.
    #[serde(rename = "q")]
    pub queues: u32,
    /// The last event that was examined, as a cursor of the feed. It does not move during the full sync, so whatever
    /// changes behind that scan is reported afterward.
    #[serde(rename = "e")]
    pub event: String,
    /// The last key of the full sync, which is empty at its start, or `None` after its end.
    #[serde(rename = "s", skip_serializing_if = "Option::is_none")]
    pub scanned: Option<String>,
    /// A hash of the expired ranges that were last reported.
    #[serde(rename = "r")]
    pub retention: u32,
}

impl Cursor {
    pub(super) fn parse(text: &str) -> Result<Self, Problem> {
        let json = URL_SAFE_NO_PAD.decode(text).map_err(|_| malformed())?;
        serde_json::from_slice(&json).map_err(|_| malformed())
    }

    pub(super) fn encode(&self) -> String {
        URL_SAFE_NO_PAD.encode(serde_json::json!(self).to_string())
    }
}

/// Returns a short hash that is the same on every node.
pub(super) fn hash(value: &impl Serialize) -> u32 {
    let hash = Sha256::digest(serde_json::to_vec(value).unwrap_or_default());
    hash.first_chunk().copied().map_or(0, u32::from_be_bytes)
}

pub(super) fn malformed() -> Problem {
    Problem::bad_request(
        "bad_cursor",
        "`after` must be `latest` or the `next` cursor of a page of this list",
    )
}

pub(super) fn expired(reason: &str) -> Problem {
    let detail = format!("{reason}; omit `after` to start a full sync, and delete the objects that it does not return");
    Problem::new(StatusCode::GONE, "cursor_expired", detail)
}
