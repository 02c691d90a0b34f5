//! The [`Feature`] implementation that installs this crate on a node.

use std::sync::Arc;

use axum::http::Extensions;
use engine::actors::sink::Sink;
use engine::feature::{Dependency, EntryType, HistoryType};
use engine::service::addresses::ChannelDrivers;
use engine::service::profiles::SIGNATURES;
use engine::service::subjects::{About, Export, Retention, Store, StoredKind};
use engine::watch::Topic;
use engine::{AppState, Engine, Feature};
use files::FileService;
use runtime::workers::Workers;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use utoipa_axum::router::OpenApiRouter;
use webhooks::pages::FeedCaches;

use crate::customer_change::{self, CustomerChanged, UndoExpiry};
use crate::delivery::OutboundChannels;
use crate::email::mailboxes::MailboxCache;
use crate::email::monitor::MailboxMonitor;
use crate::email::{lmtp, setup};
use crate::inbound::NameCache;
use crate::media::MediaDownloads;
use crate::messaging::health::RecentObservations;
use crate::messaging::templates::{self, TemplateCache};
use crate::recipient::RegisteredDrivers;
use crate::scheduled::sender::ScheduledReplies;
use crate::scheduled::{self, ScheduledReplyChanged};
use crate::widget::{self, TeamCache, WidgetCache};
use crate::{ChannelCache, continuation, routes};

/// The node feature that provides email, SMS, messaging apps, push and the chat widget's API. It requires the files
/// and webhooks features.
#[derive(Default)]
pub struct ChannelsFeature {
    /// The listener for inbound email, or `None` if the node does not accept LMTP.
    pub lmtp: Option<Lmtp>,
}

/// A listener that accepts inbound email over LMTP.
pub struct Lmtp {
    /// The listening socket.
    pub listener: Arc<TcpListener>,
    /// The Tokio runtime that serves the LMTP connections.
    pub runtime: Handle,
}

impl Feature for ChannelsFeature {
    fn install(&self, extensions: &mut Extensions) {
        extensions.insert(ChannelCache::default());
        extensions.insert(NameCache::default());
        extensions.insert(setup::AcceptsLmtp(self.lmtp.is_some()));
        extensions.insert(RecentObservations::default());
        extensions.insert(TemplateCache::default());
        extensions.insert(WidgetCache::default());
        extensions.insert(TeamCache::default());
        extensions.insert::<Arc<dyn ChannelDrivers>>(Arc::new(RegisteredDrivers));
    }

    fn dependencies(&self) -> Vec<Dependency> {
        vec![Dependency::on::<Arc<FileService>>(), Dependency::on::<FeedCaches>()]
    }

    fn stored_kinds(&self) -> Vec<StoredKind> {
        let about = About::Conversation(Export::Included);
        let mut kinds = Vec::from(scheduled::stored_kinds());
        kinds.push(widget::visit::STORED_KIND);
        kinds.push(customer_change::stored_kind());
        kinds.push(StoredKind::records(SIGNATURES.name(), About::Staff).kept_for(Retention::UNTIL_DELETED));
        kinds.push(StoredKind::new(Store::History, CustomerChanged::KIND, about));
        kinds
    }

    fn history_types(&self) -> Vec<HistoryType> {
        vec![
            HistoryType::entry::<ScheduledReplyChanged>(),
            HistoryType::entry::<CustomerChanged>(),
        ]
    }

    fn public_routes(&self) -> OpenApiRouter<AppState> {
        routes::routes()
            .merge(widget::routes())
            .merge(crate::push::router())
            .merge(continuation::routes())
            .merge(customer_change::routes())
            .merge(scheduled::routes::routes())
            .merge(crate::grants::routes())
            .merge(templates::routes())
            .merge(crate::email::routes::routes())
            .merge(setup::sign_in::public_routes())
    }

    fn admin_routes(&self) -> OpenApiRouter<AppState> {
        setup::admin_routes()
            .merge(crate::messaging::setup::admin_routes())
            .merge(crate::translations::admin_routes())
            .merge(widget::admin_routes())
    }

    fn topics(&self) -> Vec<Topic> {
        vec![widget::visit::TOPIC]
    }

    fn sinks(&self, state: &AppState) -> Vec<Arc<dyn Sink>> {
        vec![
            Arc::new(OutboundChannels {
                state: state.clone(),
                pages: state.extension::<FeedCaches>().clone(),
            }),
            Arc::new(ScheduledReplies(state.clone())),
            Arc::new(UndoExpiry(state.clone())),
            Arc::new(MailboxMonitor(state.clone())),
            Arc::new(MediaDownloads::new(state.clone())),
        ]
    }

    fn start(&self, _: &Engine, state: &AppState, workers: &Workers) {
        if let Some(Lmtp { listener, runtime }) = &self.lmtp {
            // A worker runs on the runtime that starts it.
            let _runtime = runtime.enter();
            let arguments = (Arc::clone(listener), state.clone(), Arc::new(MailboxCache::default()));
            workers.spawn_with("lmtp", arguments, |(listener, state, mailboxes)| {
                lmtp::serve(listener, state, mailboxes)
            });
        }
    }
}
