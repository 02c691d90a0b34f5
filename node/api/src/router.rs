//! Combines the routes of all features into two HTTP routers, one for the public API and one for the admin API.

use std::sync::Arc;
use std::time::Instant;

use axum::extract::{DefaultBodyLimit, MatchedPath, Request};
use axum::http::{Method, StatusCode, Uri, header};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Router};
use engine::{AppState, Feature};
use runtime::limits::REQUEST_MAX_BYTES;
use runtime::metrics;
use runtime::problem::Problem;
use utoipa_axum::router::OpenApiRouter;

use crate::openapi::OpenApiSpec;

/// The REST routers of a node.
pub struct Routers {
    /// The router for the public API. Callers authenticate with a token, which also identifies their tenant.
    pub public: Router,
    /// The router for the admin API. Callers authenticate with an API key.
    pub admin: Router,
}

impl Routers {
    /// Builds the public and admin routers from the routes of `features`.
    pub fn new(features: &[Arc<dyn Feature>], state: &AppState) -> Self {
        let description = Arc::new(OpenApiSpec::new(features.to_vec()));
        let router = |routes_of: fn(&dyn Feature) -> OpenApiRouter<AppState>, is_public: bool| {
            let routes = features.iter().map(|feature| routes_of(&**feature));
            let routes = routes.fold(OpenApiRouter::new(), OpenApiRouter::merge);
            Router::from(routes)
                .fallback(move |uri: Uri| no_such_route(uri, is_public))
                .method_not_allowed_fallback(no_such_method)
                .layer(Extension(Arc::clone(&description)))
                .layer(DefaultBodyLimit::max(REQUEST_MAX_BYTES))
                .layer(from_fn(record_metrics))
                .with_state(state.clone())
        };
        Self {
            public: router(|feature| feature.public_routes(), true),
            admin: router(|feature| feature.admin_routes(), false),
        }
    }
}

async fn no_such_route(uri: Uri, is_public: bool) -> Problem {
    let path: String = uri.path().chars().take(200).collect();
    let hint = if is_public && path.starts_with("/v1/admin/") {
        "admin paths are served by the admin listener (`node.admin_listen`)"
    } else {
        "see /openapi.json"
    };
    Problem::not_found("unknown_route", format!("no route matches {path}; {hint}"))
}

async fn no_such_method(Extension(description): Extension<Arc<OpenApiSpec>>, method: Method, uri: Uri) -> Response {
    let allowed = description.methods_of(uri.path());
    let detail = format!("this route does not support {method}; allowed methods: {allowed}");
    let mut response = Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method_not_allowed", detail).into_response();
    if let Ok(allowed) = allowed.parse() {
        response.headers_mut().insert(header::ALLOW, allowed);
    }
    response
}

/// Middleware that records each request's status and duration in the HTTP metrics. Requests are labeled by route
/// pattern, because raw paths would create an unbounded number of time series.
async fn record_metrics(request: Request, next: Next) -> Response {
    let started = Instant::now();
    let route = request.extensions().get::<MatchedPath>().cloned();
    let method = request.method().clone();
    let response = next.run(request).await;
    let route = route.as_ref().map_or("none", MatchedPath::as_str);
    metrics::http_request(&method, route, response.status(), started.elapsed());
    response
}
