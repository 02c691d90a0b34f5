//! Outbound delivery as a sink. Each channel account follows the feed with the checkpoint, retry schedule and dead letters of
//! [`webhooks`], and each attempt runs in the actor of its conversation.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use engine::actors::effect::Effects;
use engine::actors::sink::{PerTenant, Sink, Subscription};
use policy::resources::{ChannelAccount, Resource, Secret};
use webhooks::pages::FeedCache;
use webhooks::{DeliveryOutcome, Destination, OutboundEvent, deliver};

use crate::outbound::ChannelSender;

/// Sends messages through channel accounts.
pub struct OutboundChannels {
    /// The feed cache, shared with webhooks.
    pub pages: Arc<PerTenant<FeedCache>>,
}

#[async_trait]
impl Sink for OutboundChannels {
    fn kind(&self) -> &'static str {
        ChannelAccount::KIND
    }

    fn depends_on(&self) -> &'static [&'static str] {
        // Other accounts decide which one continues web chats.
        &[Secret::KIND, ChannelAccount::KIND]
    }

    async fn run(&self, subscription: &mut Subscription) -> anyhow::Result<()> {
        let (leader, tenant) = (subscription.leader.clone(), subscription.tenant);
        let pages = self.pages.get_or_create(tenant, || FeedCache::new(&leader, tenant));
        let name = &subscription.resource.name;
        let Some(account) = pages
            .resource::<ChannelAccount>(name)?
            .filter(|account| !account.paused)
        else {
            return Ok(());
        };
        let destination = AccountDestination {
            sender: Arc::new(ChannelSender::new(leader, pages.clone(), tenant, name, account)?),
            effects: subscription.effects.clone(),
        };
        deliver(subscription, &pages, &destination).await
    }
}

struct AccountDestination {
    sender: Arc<ChannelSender>,
    effects: Effects,
}

#[async_trait]
impl Destination for AccountDestination {
    fn wants(&self, event: &OutboundEvent) -> bool {
        !self.sender.outbound_messages(event).is_empty()
    }

    fn wants_if_customer_leaves(&self, event: &OutboundEvent) -> bool {
        self.sender.wants_if_customer_leaves(event)
    }

    fn is_idempotent(&self) -> bool {
        self.sender.is_idempotent()
    }

    async fn send(&self, event: Arc<OutboundEvent>, may_have_left: bool) -> DeliveryOutcome {
        let Ok(conversation) = event.subject.parse() else {
            return DeliveryOutcome::Rejected("the event belongs to no conversation".to_owned());
        };
        let (sender, started) = (self.sender.clone(), AtomicBool::new(may_have_left));
        let attempt = move || {
            let (sender, event) = (sender.clone(), event.clone());
            // A second call follows a panic, which may have come after the provider accepted the message.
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
        // A refusal delays only this conversation.
        result.unwrap_or_else(|error| DeliveryOutcome::Rejected(error.to_string()))
    }
}
