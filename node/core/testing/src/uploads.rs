//! Test helpers for file uploads.

use axum::body::Body;
use axum::http::Request;

use crate::TestNode;

/// Test file content that starts with the PNG signature but is not a complete image.
pub const PNG: &[u8] = b"\x89PNG\r\n\x1a\nand what follows";

/// Sends a request with a binary body and extra headers to the public API, and returns the unbuffered response.
pub async fn send(
    rig: &TestNode,
    method: &str,
    path: &str,
    token: &str,
    headers: &[(&str, &str)],
    body: &[u8],
) -> axum::response::Response {
    use tower::ServiceExt;
    let mut request = Request::builder()
        .method(method)
        .uri(path)
        .header("authorization", format!("Bearer {token}"));
    request = request.header("content-length", body.len());
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    rig.public
        .clone()
        .oneshot(request.body(Body::from(body.to_vec())).unwrap())
        .await
        .unwrap()
}
