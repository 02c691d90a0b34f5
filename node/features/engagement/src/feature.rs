//! Registers this crate's state, routes and event consumers with a node.

use std::sync::Arc;

use axum::http::Extensions;
use channels::inbound::redaction::SplitRedactor;
use engine::actors::sink::Sink;
use engine::feature::{Dependency, EntryType, HistoryType};
use engine::service::addresses::ChannelDrivers;
use engine::service::privacy::EntryRedactor;
use engine::service::profiles::PERSONAL_RESPONSES;
use engine::service::subjects::{About, Export, Retention, Store, StoredKind};
use engine::{AppState, Feature};
use files::routes::CopyFinder;
use utoipa_axum::router::OpenApiRouter;

use crate::canned_responses::{self, attachments};
use crate::integrations::Integrations;
use crate::pins::{self, EntryPinned};
use crate::reactions::{self, CustomerReaction, NoteReaction};
use crate::redact::third_party;
use crate::revisions::EntryRevised;
use crate::split::{self, ConversationSplit};
use crate::surveys::scheduler::DelayedSurveys;
use crate::transcript::TranscriptEmailed;
use crate::{campaigns, conversions, export, redact, revisions, sidebar, surveys, transcript};

/// The node feature that provides campaigns, surveys, conversion tracking, integrations and transcript export. It
/// requires the channels feature.
pub struct EngagementFeature;

impl Feature for EngagementFeature {
    fn install(&self, extensions: &mut Extensions) {
        extensions.insert(Integrations::default());
        extensions.insert(EntryRedactor(redact::redact_whole));
        extensions.insert(SplitRedactor(redact::redact_moved_whole));
        extensions.insert(CopyFinder(split::copies_of_file));
    }

    fn dependencies(&self) -> Vec<Dependency> {
        // The channels feature installs the drivers, and delivers the messages that this feature sends.
        vec![Dependency::on::<Arc<dyn ChannelDrivers>>()]
    }

    fn stored_kinds(&self) -> Vec<StoredKind> {
        let requests = About::Conversation(Export::Withheld("only a count of the emailed transcripts"));
        let messages = About::Mentioned(third_party::erase, Export::Records(third_party::export));
        let versions = About::Conversation(Export::Withheld(
            "earlier versions of what staff wrote are for auditors",
        ));
        vec![
            StoredKind::new(Store::History, EntryRevised::KIND, versions),
            StoredKind::new(
                Store::History,
                ConversationSplit::KIND,
                About::Conversation(Export::Included),
            ),
            StoredKind::new(
                Store::History,
                TranscriptEmailed::KIND,
                About::Conversation(Export::Included),
            ),
            StoredKind::new(
                Store::History,
                NoteReaction::KIND,
                About::Conversation(Export::Included),
            ),
            StoredKind::new(Store::History, EntryPinned::KIND, About::Conversation(Export::Included)),
            StoredKind::new(
                Store::History,
                CustomerReaction::KIND,
                About::Conversation(Export::Included),
            ),
            StoredKind::internal_records("transcripts.requests", requests),
            StoredKind::records(PERSONAL_RESPONSES.name(), About::Staff).kept_for(Retention::UNTIL_DELETED),
            StoredKind::records(attachments::FILES.name(), About::Staff)
                .kept_for(Retention::Other("Seven days after its last use")),
            StoredKind::internal_records(attachments::UNUSED.name(), About::Nobody),
            StoredKind::new(Store::Part, third_party::MESSAGES, messages).kept_for(Retention::Conversation),
        ]
    }

    fn history_types(&self) -> Vec<HistoryType> {
        vec![
            HistoryType::entry::<EntryRevised>(),
            HistoryType::entry::<ConversationSplit>(),
            HistoryType::entry::<TranscriptEmailed>(),
            HistoryType::entry::<NoteReaction>(),
            HistoryType::entry::<CustomerReaction>(),
            HistoryType::entry::<EntryPinned>(),
        ]
    }

    fn public_routes(&self) -> OpenApiRouter<AppState> {
        export::routes()
            .merge(transcript::routes())
            .merge(reactions::routes())
            .merge(pins::routes())
            .merge(redact::routes())
            .merge(revisions::routes())
            .merge(split::routes())
            .merge(surveys::routes())
            .merge(conversions::routes())
            .merge(sidebar::routes())
            .merge(canned_responses::routes())
    }

    fn admin_routes(&self) -> OpenApiRouter<AppState> {
        campaigns::routes().merge(conversions::admin_routes())
    }

    fn sinks(&self, state: &AppState) -> Vec<Arc<dyn Sink>> {
        vec![
            Arc::new(attachments::UnusedFiles(state.clone())),
            Arc::new(DelayedSurveys { state: state.clone() }),
            Arc::new(redact::repeat::RepeatedRedaction(state.clone())),
        ]
    }
}
