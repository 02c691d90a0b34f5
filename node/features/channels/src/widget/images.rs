//! Serves logos and avatars at URLs that contain a digest of their content, so that browsers can cache them.

use axum::http::{HeaderName, header};
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use policy::image::InlineImage;
use runtime::problem::Problem;
use sha2::{Digest, Sha256};

/// Returns the last segment of the URL at which an image is served.
pub(super) fn digest(data_url: &str) -> String {
    URL_SAFE_NO_PAD.encode(&Sha256::digest(data_url.as_bytes())[..12])
}

/// Responds with the image, or with `unknown_file` if there is none or it has another digest.
pub(super) fn respond(data_url: Option<&str>, wanted_digest: &str) -> Result<Response, Problem> {
    let data_url = data_url.filter(|data_url| digest(data_url) == wanted_digest);
    let data_url = data_url.ok_or_else(|| Problem::not_found("unknown_file", "the image was replaced or removed"))?;
    let image = InlineImage::parse(data_url).map_err(|_| Problem::internal())?;
    let headers = [
        (header::CONTENT_TYPE, image.media_type),
        // One day, so that a removed picture of a person also leaves shared caches.
        (header::CACHE_CONTROL, "public, max-age=86400, immutable"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (HeaderName::from_static("cross-origin-resource-policy"), "cross-origin"),
    ];
    Ok((headers, image.bytes).into_response())
}
