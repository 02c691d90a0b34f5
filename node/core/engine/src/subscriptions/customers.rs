//! Tells a customer's sockets about the chats that staff start for that customer.
//!
//! A socket lists its customer's conversations only when it connects. The local replica announces later ones, which
//! needs no registration with the leader. A node without a replica announces nothing.

use std::sync::Arc;

use foldhash::HashMap;
use routing::command::Author;
use routing::event::{EntryKind, Event, Phase, TenantEvent};
use routing::ids::{ConversationId, CustomerId, TenantId};

use super::inbox::Inbox;
use super::{Push, Subscriptions};

type Key = (TenantId, CustomerId);

/// The inboxes of this node's customers, each with its subscription number.
#[derive(Default)]
pub(super) struct Sockets(HashMap<Key, Vec<(u64, Inbox)>>);

impl Sockets {
    /// Announces each open chat that staff have just begun, or whose customer counts as absent.
    pub(super) fn announce(&self, events: &[TenantEvent]) {
        if self.0.is_empty() {
            return;
        }
        let begun: Vec<ConversationId> = events.iter().filter_map(begun_by_staff).collect();
        for one in events {
            if let Event::Conversation(view) = &one.event
                && (!view.customer_present || begun.contains(&view.conversation))
                && view.live
                && view.customer_phase != Phase::Closed
                && !view.channel.is_spoken()
                && let Some(sockets) = self.0.get(&(one.tenant, view.customer.clone()))
            {
                let push = Push::OwnChat(Arc::from(view.clone()));
                for (_, to) in sockets {
                    to.put(push.clone());
                }
            }
        }
    }
}

fn begun_by_staff(one: &TenantEvent) -> Option<ConversationId> {
    let Event::Entry(entry) = &one.event else { return None };
    let EntryKind::Message { author, .. } = &entry.kind else {
        return None;
    };
    (entry.seq == 1 && matches!(author, Author::Agent { .. } | Author::Supervisor(_))).then_some(entry.conversation)
}

/// A subscription to a customer's chats. Dropping it ends the subscription.
pub struct FollowingCustomer {
    subscriptions: Subscriptions,
    key: Key,
    number: u64,
}

impl Drop for FollowingCustomer {
    fn drop(&mut self) {
        let mut followers = self.subscriptions.inner.followers.lock();
        if let Some(sockets) = followers.customers.0.get_mut(&self.key) {
            sockets.retain(|(number, _)| *number != self.number);
            if sockets.is_empty() {
                followers.customers.0.remove(&self.key);
            }
        }
    }
}

impl Subscriptions {
    /// Subscribes the inbox `to` to [`Push::OwnChat`]. The socket must check that its customer may see each chat.
    pub fn follow_customer(&self, tenant: TenantId, customer: CustomerId, to: Inbox) -> FollowingCustomer {
        let (key, number) = ((tenant, customer), self.next_number());
        let mut followers = self.inner.followers.lock();
        followers.customers.0.entry(key.clone()).or_default().push((number, to));
        FollowingCustomer {
            subscriptions: self.clone(),
            key,
            number,
        }
    }
}
