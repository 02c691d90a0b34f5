//! The interface through which a feature crate plugs into a node.

use std::sync::Arc;

use axum::Router;
use axum::http::Extensions;
use utoipa_axum::router::OpenApiRouter;

use crate::actors::sink::Sink;
use crate::engine::Engine;
use crate::service::AppState;

/// A feature of the platform: its routes, its state and its background work.
///
/// The server calls [`install`](Self::install) on every feature, then mounts the routes, then calls [`start`](Self::start).
pub trait Feature: Send + Sync + 'static {
    /// Adds the feature's state, which its code reads with [`AppState::extension`], and its implementations of the engine's hooks.
    fn install(&self, _extensions: &mut Extensions) {}

    /// Returns the routes of the public listener. They appear in `/openapi.json`.
    fn public_routes(&self) -> OpenApiRouter<AppState> {
        OpenApiRouter::new()
    }

    /// Returns the routes of the admin listener. They appear in `/openapi.json`.
    fn admin_routes(&self) -> OpenApiRouter<AppState> {
        OpenApiRouter::new()
    }

    /// Returns public routes that follow another protocol, such as SCIM. They get no OpenAPI entry, CORS headers or problem responses.
    fn protocol_routes(&self, _state: &AppState) -> Router {
        Router::new()
    }

    /// Returns the sinks that react to a tenant's events on the leader of its shard.
    fn sinks(&self, _state: &AppState) -> Vec<Arc<dyn Sink>> {
        Vec::new()
    }

    /// Starts the feature's workers on [`Engine::workers`]. Called once.
    fn start(&self, _engine: &Engine, _state: &AppState) {}
}
