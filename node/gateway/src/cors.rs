//! Pages of which origins may speak with this node: one rule for WebSocket and REST.
//!
//! A browser names the origin of the page that asks, and keeps answers from pages that the node does not allow (CORS). Whoever is no
//! browser names none, and has nothing to ask for here: what they may do is a matter of their token.

use std::sync::Arc;
use std::time::Duration;

use axum::http::{HeaderMap, Method, header};
use engine::http::caller::{IDEMPOTENCY_KEY, bearer};
use engine::service::auth::unverified_origin;
use tower_http::cors::{AllowOrigin, CorsLayer};

/// For so long a browser need not ask again before it sends a request.
const PREFLIGHT_MAX_AGE: Duration = Duration::from_secs(3600);

/// Whose pages may speak with this node.
#[derive(Clone)]
pub struct AllowedOrigins {
    /// As the configuration has them; `*` for any.
    allowed: Arc<[String]>,
    /// Where the nodes of the cluster are reached.
    nodes: Arc<dyn Fn() -> Vec<String> + Send + Sync>,
}

impl AllowedOrigins {
    /// Those of `allowed`, and the pages of all `nodes`: one whose node has died must reach another.
    pub fn new(allowed: &[String], nodes: impl Fn() -> Vec<String> + Send + Sync + 'static) -> Self {
        Self {
            allowed: allowed.into(),
            nodes: Arc::new(nodes),
        }
    }

    /// Whether the request comes from a page that may, or from no page.
    pub fn allow(&self, headers: &HeaderMap) -> bool {
        let Some(origin) = headers.get(header::ORIGIN) else {
            return true;
        };
        let Ok(origin) = origin.to_str() else { return false };
        let own = headers.get(header::HOST).and_then(|host| host.to_str().ok());
        let rest = origin.split_once("://").map(|(_, rest)| rest);
        let is_origin = |known: &String| known == "*" || known.eq_ignore_ascii_case(origin);
        rest.zip(own)
            .is_some_and(|(rest, host)| rest.eq_ignore_ascii_case(host))
            || self.allowed.iter().any(is_origin)
            || (self.nodes)().iter().any(|node| node.eq_ignore_ascii_case(origin))
    }

    /// Lets pages of these origins call what is under it, and read the answers; and other pages, with a token that names them. Which one they
    /// will send is not known when a browser asks before, and nothing here is done for a cookie: so everybody may ask. Widgets know themselves
    /// whose pages they are on.
    pub fn layer(&self) -> CorsLayer {
        let origins = self.clone();
        CorsLayer::new()
            .allow_origin(AllowOrigin::predicate(move |origin, request| {
                let named = || bearer(&request.headers).and_then(unverified_origin);
                request.method == Method::OPTIONS
                    || request.uri.path().starts_with("/v1/widgets/")
                    || origins.allow(&request.headers)
                    || named().is_some_and(|named| named.as_bytes() == origin.as_bytes())
            }))
            .allow_methods([Method::GET, Method::POST, Method::PUT, Method::PATCH, Method::DELETE])
            .allow_headers([header::AUTHORIZATION, header::CONTENT_TYPE, IDEMPOTENCY_KEY])
            .expose_headers([header::RETRY_AFTER])
            .max_age(PREFLIGHT_MAX_AGE)
    }
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::body::Body;
    use axum::http::{Request, StatusCode};
    use axum::response::Response;
    use axum::routing::post;
    use tower::ServiceExt;

    use super::*;

    async fn ask(method: Method, origin: &str) -> Response {
        // What a token of `https://named.example` says; nobody checks it here.
        let claims = "eyJvcmlnaW4iOiJodHRwczovL25hbWVkLmV4YW1wbGUifQ";
        let allowed = ["https://shop.example".to_owned()];
        let origins = AllowedOrigins::new(&allowed, || vec!["http://node-2.example:80".to_owned()]);
        let routes = Router::new().route("/", post(|| async { StatusCode::UNAUTHORIZED }));
        let request = Request::builder()
            .method(method)
            .header("host", "node-1.example:80")
            .header("origin", origin)
            .header("authorization", format!("Bearer head.{claims}.signature"))
            .header("access-control-request-method", "POST")
            .header("access-control-request-headers", "authorization,content-type");
        let request = request.body(Body::empty()).expect("a request");
        routes.layer(origins.layer()).oneshot(request).await.expect("an answer")
    }

    #[tokio::test]
    async fn pages_of_allowed_origins_may_call_and_read_errors_too() {
        let may = |answer: &Response, origin: &str| {
            answer
                .headers()
                .get("access-control-allow-origin")
                .map(|value| value == origin)
        };
        for (origin, allowed) in [
            ("https://shop.example", Some(true)),
            ("https://named.example", Some(true)),
            ("http://node-1.example:80", Some(true)),
            ("http://node-2.example:80", Some(true)),
            ("http://node-2.example:81", None),
            ("https://evil.example", None),
            ("null", None),
        ] {
            let before = ask(Method::OPTIONS, origin).await;
            assert_eq!(
                (before.status(), may(&before, origin)),
                (StatusCode::OK, Some(true)),
                "{origin}"
            );
            let answer = ask(Method::POST, origin).await;
            assert_eq!(
                (answer.status(), may(&answer, origin)),
                (StatusCode::UNAUTHORIZED, allowed),
                "{origin}"
            );
        }
        let before = ask(Method::OPTIONS, "https://shop.example").await;
        let headers = before.headers()["access-control-allow-headers"]
            .to_str()
            .expect("a text");
        assert_eq!(headers, "authorization,content-type,idempotency-key");
    }
}
