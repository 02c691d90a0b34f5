//! Hashes that tell a retry from a different request under the same key.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::CONTENT_LENGTH;
use axum::http::request::Parts;
use engine::http::input::{deadline, whole};
use engine::service::request_key::RequestKey;
use futures::TryStreamExt;
use parking_lot::Mutex;
use protocol::access::Identity;
use routing::conversation::files::FileRole;
use runtime::limits::{REQUEST_MAX_BYTES, TENANT_MAX_BYTES};
use runtime::problem::Problem;
use sha2::{Digest, Sha256};

/// The headers that change the meaning of a request.
const SIGNIFICANT_HEADERS: [&str; 5] = ["if-match", "upload-length", "upload-metadata", "ce-id", "ce-source"];

fn truncate(hash: Sha256) -> u64 {
    hash.finalize().first_chunk().copied().map_or(0, u64::from_be_bytes)
}

/// Returns a 64-bit hash of a sequence of byte strings.
pub(super) fn hash<'a>(fields: impl IntoIterator<Item = &'a [u8]>) -> u64 {
    let add = |hash: Sha256, field: &[u8]| {
        hash.chain_update((field.len() as u64).to_be_bytes())
            .chain_update(field)
    };
    truncate(fields.into_iter().fold(Sha256::new(), add))
}

fn header<'a>(parts: &'a Parts, name: &str) -> &'a [u8] {
    parts.headers.get(name).map_or(&[], |value| value.as_bytes())
}

fn declared_length(parts: &Parts) -> Option<usize> {
    parts.headers.get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

fn derive(key: &str, parts: &Parts, content: &[u8]) -> RequestKey {
    let url = parts.uri.path_and_query().map_or("", |url| url.as_str());
    // The key is not stored, so as a salt it keeps anyone from testing guesses of an erased body.
    let start = [key, parts.method.as_str(), url].map(str::as_bytes);
    let headers = SIGNIFICANT_HEADERS.map(|name| header(parts, name));
    let fingerprint = hash(start.into_iter().chain(headers).chain([content]));
    RequestKey::opaque(hash([key.as_bytes()]), fingerprint as u32)
}

/// Reads the body, and returns it with the request's key.
pub(super) async fn of_request(
    key: &str,
    identity: &Identity,
    parts: &Parts,
    body: Body,
) -> Result<(RequestKey, Body), Problem> {
    // These are the largest bodies that any route accepts from such a caller.
    let limit = match identity.customer() {
        Some(_) => REQUEST_MAX_BYTES,
        None => TENANT_MAX_BYTES,
    };
    let expected = declared_length(parts).unwrap_or(limit).min(limit);
    let body = whole(body, limit, deadline(expected)).await?;
    Ok((derive(key, parts, &body), Body::from(body)))
}

/// Returns the key of an upload, which covers only the length of its body. [`ContentHash`] covers the rest.
pub(super) fn of_upload(key: &str, parts: &Parts) -> RequestKey {
    derive(key, parts, header(parts, CONTENT_LENGTH.as_str()))
}

/// The hash of a body that is too large to hold in memory, computed while it is read.
#[derive(Clone, Default)]
pub(super) struct ContentHash(Arc<Mutex<Sha256>>);

impl ContentHash {
    /// Returns the same request, with a body that updates this hash.
    pub(super) fn observe(&self, request: Request) -> Request {
        let hash = Arc::clone(&self.0);
        request.map(|body| {
            Body::from_stream(
                body.into_data_stream()
                    .inspect_ok(move |chunk| hash.lock().update(chunk)),
            )
        })
    }

    /// Returns the hash of what has been read.
    pub(super) fn value(&self) -> u64 {
        truncate(self.0.lock().clone())
    }

    /// Reads and discards the body of an [observed](Self::observe) request, and returns its hash.
    pub(super) async fn drain(&self, request: Request) -> Result<u64, Problem> {
        let (parts, body) = request.into_parts();
        let length = declared_length(&parts).filter(|length| *length as u64 <= FileRole::Staged.max_bytes());
        let unreadable = || Problem::bad_request("body_unreadable", "the request body is incomplete or too large");
        let read = body.into_data_stream().try_for_each(|_| async { Ok(()) });
        match tokio::time::timeout(deadline(length.ok_or_else(unreadable)?), read).await {
            Ok(Ok(())) => Ok(self.value()),
            _ => Err(unreadable()),
        }
    }
}
