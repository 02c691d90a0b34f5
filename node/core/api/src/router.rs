//! Combines the routes of all features into two HTTP routers, one for the public API and one for the admin API.

use std::sync::Arc;
use std::time::Instant;

use axum::extract::{DefaultBodyLimit, MatchedPath, Request};
use axum::http::Uri;
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::Response;
use axum::{Extension, Router};
use engine::http::client::scope_client;
use engine::{AppState, Feature};
use runtime::limits::REQUEST_MAX_BYTES;
use runtime::metrics;
use utoipa_axum::router::OpenApiRouter;

use crate::access::{AccessRules, Port, administers_workspace, enforce, unknown_route};
use crate::feature::on_both_listeners;
use crate::idempotency::{Modes, deduplicate};
use crate::openapi::OpenApiSpec;

/// The REST routers of a node.
pub struct Routers {
    /// The router for the public API and workspace administration. A caller's session, token or API key also identifies
    /// their tenant.
    pub public: Router,
    /// The router for the admin API. Callers authenticate with the operator's admin key.
    pub admin: Router,
}

impl Routers {
    /// Builds the public and admin routers from the routes of `features`.
    pub fn new(features: &[Arc<dyn Feature>], state: &AppState) -> Self {
        RouteTable::new(features).routers(state)
    }
}

/// The routes of a set of features, with their access rules and API descriptions.
///
/// Collecting them takes most of the time of building the routers. They do not depend on a node's state, so tests share
/// one table between their nodes.
pub struct RouteTable {
    public: PortRoutes,
    admin: PortRoutes,
    modes: Arc<Modes>,
}

struct PortRoutes {
    routes: Router<AppState>,
    rules: Arc<AccessRules>,
    description: Arc<OpenApiSpec>,
}

impl RouteTable {
    /// Collects the routes of `features`.
    pub fn new(features: &[Arc<dyn Feature>]) -> Self {
        let merged = |routes_of: fn(&dyn Feature) -> OpenApiRouter<AppState>| {
            let routes = features.iter().map(|feature| routes_of(&**feature));
            routes
                .fold(OpenApiRouter::new(), OpenApiRouter::merge)
                .split_for_parts()
        };
        let (public, mut public_api) = merged(|feature| feature.public_routes());
        let (admin, mut admin_api) = merged(|feature| feature.admin_routes());
        let (shared, shared_api) = on_both_listeners().split_for_parts();
        let modes = Arc::new(Modes::new([&mut public_api, &mut admin_api]));
        let public_rules = AccessRules::new(Port::Public)
            .with(public_api, |_, _| true)
            .with(admin_api.clone(), administers_workspace);
        let admin_rules = AccessRules::new(Port::Admin)
            .with(admin_api, |_, _| true)
            .with(shared_api, |_, _| true);
        let on_port = |port: Port, routes: Router<AppState>, rules: AccessRules| PortRoutes {
            routes: routes.fallback(move |uri: Uri| async move { unknown_route(uri.path(), port) }),
            rules: Arc::new(rules),
            description: Arc::new(OpenApiSpec::for_port(features.to_vec(), port)),
        };
        Self {
            public: on_port(Port::Public, public.merge(admin.clone()), public_rules),
            admin: on_port(Port::Admin, admin.merge(shared), admin_rules),
            modes,
        }
    }

    /// Returns the routers of the node that has `state`.
    pub fn routers(&self, state: &AppState) -> Routers {
        let router = |port: &PortRoutes| -> Router {
            // Outermost first. Each call of `layer` would rebuild every route.
            let middleware = (
                from_fn(record_metrics),
                from_fn_with_state(state.budgets.clone(), scope_client),
                DefaultBodyLimit::max(REQUEST_MAX_BYTES),
                Extension(port.description.clone()),
                from_fn_with_state((port.rules.clone(), state.clone()), enforce),
                from_fn_with_state((self.modes.clone(), state.clone()), deduplicate),
            );
            port.routes.clone().layer(middleware).with_state(state.clone())
        };
        Routers {
            public: router(&self.public),
            admin: router(&self.admin),
        }
    }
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
