//! Registers this crate's shared state, HTTP routes and event sinks with a node.

use std::sync::Arc;

use axum::http::Extensions;
use engine::actors::sink::Sink;
use engine::service::classify::Labeler;
use engine::service::subjects::{About, Export, Retention, StoredKind};
use engine::{AppState, Feature};
use utoipa::OpenApi;
use utoipa_axum::router::OpenApiRouter;

use crate::bots::{BotSink, recordings};
use crate::llm::labels::LlmLabeler;
use crate::llm::watch::AssistantSink;
use crate::{admin_routes, routes, rules};

/// The node feature that provides automation rules, bots and language model assistance.
pub struct AutomationFeature;

impl Feature for AutomationFeature {
    fn install(&self, extensions: &mut Extensions) {
        extensions.insert::<Arc<dyn Labeler>>(Arc::new(LlmLabeler));
    }

    fn public_routes(&self) -> OpenApiRouter<AppState> {
        routes::routes()
            .merge(rules::public_routes())
            .merge(crate::bots::ai_agent::public_routes())
    }

    fn admin_routes(&self) -> OpenApiRouter<AppState> {
        admin_routes::routes()
            .merge(rules::admin_routes())
            .merge(recordings::routes())
            .merge(OpenApiRouter::with_openapi(crate::bots::webhook::Schemas::openapi()))
            .merge(crate::bots::ai_agent::admin_routes())
    }

    fn stored_kinds(&self) -> Vec<StoredKind> {
        let traces = About::Conversation(Export::Derived(crate::bots::ai_agent::export_traces));
        vec![
            StoredKind::records(crate::bots::builder::drafts::DRAFTS.name(), About::Staff)
                .kept_for(Retention::UNTIL_DELETED),
            StoredKind::records(recordings::RECORDINGS.name(), About::Nobody),
            StoredKind::records(recordings::AUDIO.name(), About::Nobody),
            // A stored trace can still have text that was redacted.
            StoredKind::internal_records("ai_agent.traces", traces),
        ]
    }

    fn sinks(&self, state: &AppState) -> Vec<Arc<dyn Sink>> {
        vec![
            Arc::new(BotSink::new(state.clone())),
            Arc::new(rules::RuleSink { state: state.clone() }),
            Arc::new(AssistantSink { state: state.clone() }),
        ]
    }
}
