//! The record of a request whose response is stored.

use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::response::Response;
use engine::engine::disk_reserve::REQUESTS_COLLECTION;
use engine::service::records::Collection;
use routing::ids::Millis;
use routing::limits::IDEMPOTENCY_TTL_MS;
use serde::{Deserialize, Serialize};

pub(super) const REQUESTS: Collection<RequestRecord> = Collection::new(REQUESTS_COLLECTION);
/// The prefix of the keys of the records that may describe a contact.
pub(super) const CONTACT_PREFIX: &str = "contact/";

#[derive(Serialize, Deserialize)]
pub(super) struct RequestRecord {
    pub fingerprint: u64,
    pub written_at_ms: Millis,
    pub progress: Progress,
}

impl RequestRecord {
    pub(super) fn is_expired(&self, at_ms: Millis) -> bool {
        self.written_at_ms + IDEMPOTENCY_TTL_MS <= at_ms
    }
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Progress {
    /// The attempt with this random ID is running, as long as it keeps rewriting the record.
    Running(u64),
    /// An attempt ended, and it is unknown whether it had its effect.
    Interrupted,
    /// The sealed JSON of a [`StoredResponse`], or `None` if the response could not be stored.
    Done(Option<String>),
}

#[derive(Serialize, Deserialize)]
pub(super) struct StoredResponse {
    pub status: u16,
    pub headers: Vec<(String, String)>,
    pub body: String,
    /// The hash of an upload's content.
    pub content: Option<u64>,
    /// A hash of the caller's permissions and queues. A replay skips the handler's checks, so these must be the same.
    pub access: u64,
}

impl StoredResponse {
    pub(super) fn restore(self) -> Option<Response> {
        let mut response = Response::new(self.body.into());
        *response.status_mut() = StatusCode::from_u16(self.status).ok()?;
        for (name, value) in self.headers {
            let (name, value) = (
                HeaderName::try_from(name).ok()?,
                HeaderValue::try_from(value.into_bytes()).ok()?,
            );
            response.headers_mut().append(name, value);
        }
        Some(response)
    }
}
