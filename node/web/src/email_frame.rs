//! The empty document in which the application shows an HTML email.
//!
//! Email needs inline styles, which the application's policy forbids. A `srcdoc` or `blob:` frame inherits that policy,
//! so the frame has a URL and a policy of its own. It shares the application's origin, so that the application can fill
//! and measure it. It must therefore never be allowed to run scripts.

use axum::Router;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use axum::routing::get;

use crate::asset::HTML;
use crate::policy::NodeUrls;

/// The application checks the ID, so that it never writes an email into an error page that lacks the policy.
const DOCUMENT: &str = r#"<!doctype html><html id="email-frame"><title>Email</title></html>"#;

pub(crate) fn routes() -> Router<NodeUrls> {
    Router::new()
        .route("/email-frame", get(async || document("data: blob:")))
        .route(
            "/email-frame/remote-images",
            get(async || document("data: blob: https: http:")),
        )
}

fn document(image_sources: &str) -> Response {
    let policy = format!(
        "default-src 'none'; style-src 'unsafe-inline'; font-src 'self'; img-src {image_sources}; \
         base-uri 'none'; form-action 'none'; frame-ancestors 'self'; \
         sandbox allow-same-origin allow-popups allow-popups-to-escape-sandbox"
    );
    let headers = [
        (header::CONTENT_TYPE, HTML),
        (header::CONTENT_SECURITY_POLICY, policy.as_str()),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        // Resolving the host of a link would tell the sender that the email was opened.
        (header::X_DNS_PREFETCH_CONTROL, "off"),
        // A cached frame also works while the node that served the application is down.
        (header::CACHE_CONTROL, "max-age=86400"),
    ];
    (headers, DOCUMENT).into_response()
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use axum::http::Request;
    use tower::ServiceExt;

    use super::*;

    #[tokio::test]
    async fn frames_run_no_scripts_and_only_one_loads_remote_images() {
        for (path, loads_images) in [("/email-frame", false), ("/email-frame/remote-images", true)] {
            let request = Request::get(path).body(Body::empty()).unwrap();
            let response = crate::router(Vec::new).oneshot(request).await.unwrap();
            let policy = response.headers()[header::CONTENT_SECURITY_POLICY].to_str().unwrap();
            assert!(policy.starts_with("default-src 'none';") && policy.contains("; sandbox "));
            assert!(!policy.contains("script"), "{policy}");
            assert_eq!(policy.contains("http"), loads_images, "{policy}");
        }
    }
}
