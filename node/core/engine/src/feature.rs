//! The interface through which a feature crate plugs into a node.

use std::any::Any;
use std::sync::Arc;

use axum::Router;
use axum::http::Extensions;
use runtime::workers::Workers;
use utoipa_axum::router::OpenApiRouter;

use crate::actors::sink::Sink;
use crate::engine::Engine;
pub use crate::feature_history::{Audience, EntryType, EventType, HistoryType};
use crate::feed::FeatureEventTypes;
use crate::service::AppState;
use crate::service::records::DerivedCollections;
use crate::service::subjects::{Inventory, StoredKind};
use crate::watch::{Topic, Watches};

/// A feature of the platform: its routes, its state and its background work.
///
/// The server calls [`install`](Self::install) on every feature, then mounts the routes, then calls [`start`](Self::start).
///
/// A feature's routes depend only on its type. Handlers get its configuration from the state that it installs.
pub trait Feature: Any + Send + Sync {
    /// Registers the feature's shared state and its implementations of the engine's hooks. The feature can later
    /// retrieve them with [`AppState::extension`].
    fn install(&self, _extensions: &mut Extensions) {}

    /// Returns the state types that this feature needs other features to install. The node does not start if one is
    /// missing.
    fn dependencies(&self) -> Vec<Dependency> {
        Vec::new()
    }

    /// Returns the HTTP routes that the feature serves on the public port. They appear in `/openapi.json`.
    fn public_routes(&self) -> OpenApiRouter<AppState> {
        OpenApiRouter::new()
    }

    /// Returns the HTTP routes that the feature serves on the admin port. Those under `/v1/admin/tenants/{tenant}` are
    /// also served on the public port, unless their `x-permission` is `operator`. They appear in `/openapi.json`.
    fn admin_routes(&self) -> OpenApiRouter<AppState> {
        OpenApiRouter::new()
    }

    /// Returns public routes that follow another protocol, such as SCIM. They get no OpenAPI entry, CORS headers or problem responses.
    /// Each declares its audit action with [`crate::http::audit::audited`].
    fn protocol_routes(&self, _state: &AppState) -> Router {
        Router::new()
    }

    /// Returns the feature's event handlers (sinks). They run on the leader of each tenant's shard.
    fn sinks(&self, _state: &AppState) -> Vec<Arc<dyn Sink>> {
        Vec::new()
    }

    /// Returns the topics that staff can watch, instead of polling the feature's routes.
    fn topics(&self) -> Vec<Topic> {
        Vec::new()
    }

    /// Returns every kind of item that the feature stores, and whom it is about. Erasure and exports work from this
    /// list, and a test refuses a kind that is missing.
    fn stored_kinds(&self) -> Vec<StoredKind> {
        Vec::new()
    }

    /// Returns the kinds of transcript entries and the types of events that the feature writes. They appear in
    /// `/openapi.json` and `/asyncapi.json`.
    fn history_types(&self) -> Vec<HistoryType> {
        Vec::new()
    }

    /// Starts the feature's workers on `workers`. Called once.
    ///
    /// Unlike those of [`Engine::workers`], they wait until a restored node has
    /// [repeated the erasures](crate::repeated_erasures::pending), so no removal may depend on them.
    fn start(&self, _engine: &Engine, _state: &AppState, _workers: &Workers) {}
}

/// A feature's requirement that another feature install shared state of a given type.
pub struct Dependency {
    name: &'static str,
    is_installed: fn(&Extensions) -> bool,
}

impl Dependency {
    /// Returns a dependency on the extension of type `T`.
    pub fn on<T: Send + Sync + 'static>() -> Self {
        Self {
            name: std::any::type_name::<T>(),
            is_installed: |extensions| extensions.get::<T>().is_some(),
        }
    }
}

/// Installs `features` and returns their state, without checking their dependencies.
pub fn install_unchecked(features: &[Arc<dyn Feature>]) -> Extensions {
    let mut extensions = Extensions::new();
    let kinds = features.iter().flat_map(|feature| feature.stored_kinds());
    let inventory = Inventory(kinds.collect());
    extensions.insert(DerivedCollections(Arc::new(inventory.derived_collections())));
    extensions.insert(inventory);
    let history = features.iter().flat_map(|feature| feature.history_types());
    extensions.insert(FeatureEventTypes(history.map(|it| it.event_type()).collect()));
    extensions.insert(Watches::new(features.iter().flat_map(|feature| feature.topics())));
    for feature in features {
        feature.install(&mut extensions);
    }
    extensions
}

/// Installs `features` and returns their state.
///
/// # Errors
/// Returns an error if a feature has a [`Dependency`] that none of the features installs.
pub fn install_all(features: &[Arc<dyn Feature>]) -> anyhow::Result<Extensions> {
    let extensions = install_unchecked(features);
    for Dependency { name, is_installed } in features.iter().flat_map(|feature| feature.dependencies()) {
        anyhow::ensure!(is_installed(&extensions), "no feature installs {name}");
    }
    Ok(extensions)
}
