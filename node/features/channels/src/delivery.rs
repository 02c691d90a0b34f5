//! The event consumer that sends outbound messages to messaging providers.
//!
//! Each channel account reads the tenant's event feed, reusing the checkpoints, retry schedule and dead-lettering of
//! [`webhooks`]. Each send attempt runs in its conversation's actor (the task that serializes its work).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use engine::AppState;
use engine::actors::effect::Effects;
use engine::actors::sink::{PerTenant, Sink, Subscription};
use engine::service::workspace;
use futures::future::BoxFuture;
use policy::resources::{ChannelAccount, Resource, Secret};
use webhooks::pages::FeedCache;
use webhooks::{DeliveryOutcome, Destination, OutboundEvent, deliver};

use crate::connection::AccountMonitor;
use crate::outbound::ChannelSender;

/// The event consumer that sends outbound messages to messaging providers. It reads the tenant's event feed separately
/// for each channel account.
pub struct OutboundChannels {
    /// The node's shared services.
    pub state: AppState,
    /// The per-tenant cache of event feed pages, shared with webhook delivery.
    pub pages: Arc<PerTenant<FeedCache>>,
}

impl Sink for OutboundChannels {
    fn kind(&self) -> &'static str {
        ChannelAccount::KIND
    }

    fn depends_on(&self) -> &'static [&'static str] {
        // Only one account provides email continuity, so a change to another account can affect this one.
        &[Secret::KIND, ChannelAccount::KIND]
    }

    fn finishes_work(&self) -> bool {
        true
    }

    fn run<'a>(&'a self, subscription: &'a mut Subscription) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let (leader, tenant) = (subscription.leader.clone(), subscription.tenant);
            let pages = self.pages.get_or_create(tenant, || FeedCache::new(&leader, tenant));
            let name = &subscription.resource.name;
            let Some(account) = pages.resource::<ChannelAccount>(name)? else {
                return Ok(());
            };
            let (is_mailbox, is_paused) = (account.email.is_some(), account.paused);
            if is_mailbox && is_paused {
                return Ok(());
            }
            let is_new = workspace::is_new(&self.state, tenant).await;
            let is_new = is_new.map_err(|problem| anyhow::anyhow!("{}", problem.detail))?;
            let state = self.state.clone();
            let sender = ChannelSender::new(state, leader.clone(), pages.clone(), tenant, name, account, is_new)?;
            let destination = AccountDestination {
                is_mailbox,
                sender: Arc::new(sender),
                effects: subscription.effects.clone(),
            };
            let monitor = AccountMonitor::new(&self.state, &leader, &destination.sender.store);
            let delivery = async {
                if is_paused {
                    subscription.stopped().await;
                    return Ok(());
                }
                deliver(subscription, &pages, &destination).await
            };
            tokio::select! {
                result = delivery => result,
                // A mailbox has its own monitor.
                () = monitor.run(&destination.sender.active), if !is_mailbox => Ok(()),
            }
        })
    }
}

struct AccountDestination {
    is_mailbox: bool,
    sender: Arc<ChannelSender>,
    effects: Effects,
}

impl Destination for AccountDestination {
    fn wants(&self, event: &OutboundEvent) -> bool {
        self.sender.wants(event)
    }

    fn holds(&self, event: &OutboundEvent) -> bool {
        self.sender.holds(event)
    }

    fn still_holds<'a>(&'a self, event: &'a OutboundEvent) -> BoxFuture<'a, anyhow::Result<bool>> {
        Box::pin(async move {
            let waits = self.sender.still_holds(event).await;
            waits.map_err(|problem| anyhow::anyhow!("{}", problem.detail))
        })
    }

    fn release(&self, held: &mut Vec<Arc<OutboundEvent>>) -> Vec<Arc<OutboundEvent>> {
        self.sender.release(held)
    }

    fn resumes_when_reconfigured(&self) -> bool {
        // A password can expire over a long weekend, and entering the new one must be enough.
        self.is_mailbox
    }

    fn is_idempotent(&self) -> bool {
        self.sender.is_idempotent()
    }

    fn send(&self, event: Arc<OutboundEvent>, may_have_left: bool) -> BoxFuture<'_, DeliveryOutcome> {
        Box::pin(async move {
            let Ok(conversation) = event.subject.parse() else {
                return DeliveryOutcome::Rejected(
                    "cannot send the message: its event has no valid conversation ID".to_owned(),
                );
            };
            let (sender, started) = (self.sender.clone(), AtomicBool::new(may_have_left));
            let attempt = move || {
                let (sender, event) = (sender.clone(), event.clone());
                // The closure runs again only after a panic, which may have occurred after the provider accepted the
                // message.
                let is_uncertain = started.swap(true, Ordering::Relaxed) && !sender.is_idempotent();
                async move {
                    if is_uncertain {
                        sender.record_unknown_outcome(&event).await;
                        return DeliveryOutcome::Delivered;
                    }
                    sender.send(event).await
                }
            };
            let result = self.effects.perform(conversation, attempt).await;
            // Unlike `Unavailable`, `Rejected` delays only this conversation.
            result.unwrap_or_else(|error| DeliveryOutcome::Rejected(error.to_string()))
        })
    }
}
