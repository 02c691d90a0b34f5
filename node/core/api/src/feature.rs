//! Registers this crate's routes and shared state with a node.

use std::sync::Arc;

use axum::http::Extensions;
use engine::actors::sink::Sink;
use engine::feature::Dependency;
use engine::service::addresses::ChannelDrivers;
use engine::service::subjects::StoredKind;
use engine::watch::Topic;
use engine::{AppState, Engine, Feature, routes};
use runtime::workers::Workers;
use utoipa_axum::router::OpenApiRouter;

use crate::grant_expiry::GrantExpiry;
use crate::health::{self, NodeControl};
use crate::idempotency::ResponseExpiry;
use crate::{
    admin, bulk, changes, companies, contact_blocking, contact_csv, contact_export, contact_import, conversation_list,
    conversations, customers, directory, erasure, handling, holds, me, mentions, messages, openapi, participants,
    policy_versions, resources, saved_pages, search, snooze, tags, triage, views,
};

/// The node feature that provides the core REST API.
pub struct ApiFeature {
    /// The callbacks that the health and admin routes use to inspect and control this node.
    pub node: NodeControl,
}

/// Returns the routes that both ports serve without a credential. The router adds them to the admin port, because it
/// mounts `admin_routes` on the public port too, where they would be duplicates.
pub(crate) fn on_both_listeners() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(health::livez))
        .routes(routes!(health::readyz))
        .routes(routes!(health::readyz_active))
        .routes(routes!(openapi::document_json))
}

impl Feature for ApiFeature {
    fn install(&self, extensions: &mut Extensions) {
        extensions.insert(self.node.clone());
        extensions.insert(directory::NamesCache::default());
        extensions.insert(directory::PresenceCache::default());
    }

    fn topics(&self) -> Vec<Topic> {
        vec![
            views::TOPIC,
            conversation_list::TOPIC,
            directory::PRESENCE_TOPIC,
            directory::SETTINGS_TOPIC,
        ]
    }

    fn stored_kinds(&self) -> Vec<StoredKind> {
        crate::stored_kinds::all()
    }

    fn dependencies(&self) -> Vec<Dependency> {
        vec![Dependency::on::<Arc<dyn ChannelDrivers>>()]
    }

    fn sinks(&self, state: &AppState) -> Vec<Arc<dyn Sink>> {
        vec![
            Arc::new(ResponseExpiry(state.clone())),
            Arc::new(GrantExpiry(state.clone())),
            Arc::new(erasure::RepeatedErasure(state.clone())),
            Arc::new(crate::retention::RetentionSink(state.clone())),
        ]
    }

    fn start(&self, engine: &Engine, state: &AppState, workers: &Workers) {
        workers.spawn_with("privacy", (engine.clone(), state.clone()), |(engine, state)| {
            erasure::upkeep::run(engine, state)
        });
    }

    fn public_routes(&self) -> OpenApiRouter<AppState> {
        conversations::routes()
            .merge(messages::routes())
            .merge(saved_pages::routes())
            .merge(tags::routes())
            .merge(triage::routes())
            .merge(handling::routes())
            .merge(participants::routes())
            .merge(snooze::routes())
            .merge(me::routes())
            .merge(mentions::routes())
            .merge(search::routes())
            .merge(views::routes())
            .merge(bulk::routes())
            .merge(crate::supervision::routes())
            .merge(changes::routes())
            .merge(directory::routes())
            .merge(resources::routes())
            .merge(customers::routes())
            .merge(companies::routes())
            .merge(contact_blocking::routes())
            .merge(contact_csv::routes())
            .merge(contact_import::routes())
            .merge(erasure::routes())
            .merge(holds::routes())
            .merge(contact_export::routes())
            .merge(policy_versions::routes())
            .routes(routes!(openapi::asyncapi_json))
            .merge(on_both_listeners())
    }

    fn admin_routes(&self) -> OpenApiRouter<AppState> {
        admin::routes().routes(routes!(health::metrics))
    }
}
